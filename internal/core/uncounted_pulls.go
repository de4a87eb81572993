package core

// A server cannot count the deliveries of some pulls, such as those to a queue group. If such a pull has passed a
// service import, it is lost at a stop, because only this server knows the import's reply subjects. This file remembers
// these pulls, so that the stopping server can end them with a status. [JC-161]

import (
	"slices"

	"github.com/midge-nats/midge/internal/base/recent"
	"github.com/midge-nats/midge/internal/pubsub/pullmsg"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// maxUncountedPulls limits the uncounted pulls that are remembered for a connection. More displace the oldest.
const maxUncountedPulls = 256

// UncountedPull stands for pull requests that have no Pull.
type UncountedPull struct {
	Subject, Reply string
	// Held is the size of a request that came too late to be published. It is zero for a published request.
	Held pullmsg.Size
}

// recordUncountedPull is called for a pull request that has got no Pull. inbox may be nil. It reports whether the
// request must not be published.
func (c *Conn) recordUncountedPull(r *connPulls, inbox *Subscription, subj, reply []byte, size pullmsg.Size) (isHeld bool) {
	imports := c.Account().ServiceImports()
	c.outbound.mu.Lock()
	defer c.outbound.mu.Unlock()
	if p := inbox.findPullLocked(reply); p != nil && !p.isShared {
		// A status does not name its consumer, so the earlier pulls with this reply subject cannot be counted any more
		// either.
		p.isShared = true
		if !p.isHeld {
			p.left = pullmsg.Size{}
		}
		r.addUncountedLocked(imports, p.subject, reply, pullmsg.Size{})
	}
	if !r.isLeaving {
		size = pullmsg.Size{}
	}
	isImported := r.addUncountedLocked(imports, subj, reply, size)
	return isImported && r.isLeaving
}

// addUncountedLocked remembers a pull if it passes one of the imports, and reports whether it does.
func (r *connPulls) addUncountedLocked(imports []*ServiceImport, subj, reply []byte, held pullmsg.Size) (isImported bool) {
	isImported = slices.ContainsFunc(imports, func(im *ServiceImport) bool {
		// Each account imports the API from the system account, but no pull goes there.
		return subject.Matches(subj, im.Local) && im.From != im.From.broker.SystemAccount()
	})
	isSame := func(u UncountedPull) bool { return u.Reply == string(reply) && u.Subject == string(subj) }
	if !isImported || (held.Msgs == 0 && slices.ContainsFunc(r.uncounted, isSame)) {
		return isImported
	}
	r.uncounted = recent.Append(r.uncounted, UncountedPull{string(subj), string(reply), held}, maxUncountedPulls)
	return true
}

// TakeUncountedPulls returns the client's uncounted pulls, and forgets them. Those that were published may have ended.
func (c *Conn) TakeUncountedPulls() []UncountedPull {
	r := &c.ensureOpenRequests().pulls
	c.outbound.mu.Lock()
	defer c.outbound.mu.Unlock()
	list := r.uncounted
	r.uncounted = nil
	return list
}
