package drain

import (
	"maps"
	"slices"
	"sync"

	"github.com/midge-nats/midge/internal/core"
)

const (
	// maxInboxes and maxKeptResponses limit what is kept for one client.
	maxInboxes       = 1024
	maxKeptResponses = 8192
)

// inboxes are the subscriptions on which a client awaits responses. Once they are diverted, the responses go to the
// keepers of the other servers, until the client has subscribed on one of them.
type inboxes struct {
	// Immutable after construction.
	drainer *Drainer
	conn    *core.Conn

	mu       sync.Mutex                  // guards the fields below, and orders what is sent to the keepers
	used     map[*core.Subscription]bool // by the requests since Conn.Intercept; nil after divert
	diverted map[*core.Subscription]*divertedInbox
	numKept  int
	isClosed bool
}

type divertedInbox struct {
	id          core.InboxID
	isExpecting bool // a response may come at any time
	isKept      bool // the keepers have a response
	isBack      bool // the client was seen to subscribe on another server
}

func newInboxes(d *Drainer, c *core.Conn) *inboxes {
	return &inboxes{
		drainer: d, conn: c, used: make(map[*core.Subscription]bool), diverted: make(map[*core.Subscription]*divertedInbox),
	}
}

// noteRequest is called before a request of the client is published.
func (x *inboxes) noteRequest(reply []byte) {
	s := x.conn.FindInbox(reply)
	if s == nil {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.used == nil {
		x.divertLocked(s)
		return
	}
	if len(x.used) == maxInboxes { // a client may use each inbox only once
		maps.DeleteFunc(x.used, func(s *core.Subscription, _ bool) bool { return s.IsClosed() })
	}
	if len(x.used) < maxInboxes {
		x.used[s] = true
	}
}

// divert diverts the inboxes of the requests so far, and of all later ones.
func (x *inboxes) divert() {
	expecting := slices.DeleteFunc(x.conn.Subscriptions(), func(s *core.Subscription) bool { return !s.ExpectsResponse() })
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, s := range expecting {
		x.divertLocked(s)
		if in := x.diverted[s]; in != nil {
			in.isExpecting = true
		}
	}
	for s := range x.used {
		x.divertLocked(s)
	}
	x.used = nil
}

func (x *inboxes) divertLocked(s *core.Subscription) {
	d := x.drainer
	hasRoom := !x.isClosed && len(x.diverted) < maxInboxes
	if !hasRoom || x.diverted[s] != nil || !d.HasClusterPeer() {
		return
	}
	// A consumer's inbox is not diverted, because the consumer must notice that it is gone. Nor is one whose subject
	// has another subscriber, which could be mistaken for the client after its reconnect.
	if s.HasConsumer() || s.HasPulls() || d.hasOtherSubscriber(s) {
		return
	}
	if s.Divert() {
		x.diverted[s] = &divertedInbox{id: s.InboxID()}
	}
}

// keep sends a message for the diverted inbox s to the keepers.
func (x *inboxes) keep(p *core.Publisher, s *core.Subscription, m *core.Msg) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.numKept == maxKeptResponses {
		return
	}
	in := x.diverted[s]
	in.isKept = !in.isBack
	x.numKept++
	p.SendToKeep(x.drainer.opt.RoutesFor(s.Account()), in.id, m, in.isBack)
}

// update clears the keepers of each inbox that has appeared on another server. It reports whether any has, and whether
// one that has not is worth waiting for.
func (x *inboxes) update() (isAnyBack, isAnyAwaited bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for s, in := range x.diverted {
		if !in.isBack && x.drainer.isOnOtherServer(s) {
			x.forgetLocked(s, in)
		}
		if in.isBack {
			isAnyBack = true
		} else if in.isKept || in.isExpecting {
			isAnyAwaited = true
		}
	}
	return isAnyBack, isAnyAwaited
}

// canKeep reports whether a response that arrives now may still reach the client.
func (x *inboxes) canKeep() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(x.diverted) > 0 && x.drainer.HasClusterPeer()
}

// forgetLocked clears the keepers. The client could otherwise get its responses again at its next reconnect.
func (x *inboxes) forgetLocked(s *core.Subscription, in *divertedInbox) {
	if in.isKept {
		b := x.drainer.opt.Broker
		p := b.BorrowPublisher()
		defer b.ReturnPublisher(p)
		p.SendToForget(x.drainer.opt.RoutesFor(s.Account()), in.id, s.Account())
	}
	in.isKept = false
	in.isBack = true
}

// close removes the diverted inboxes, and drops what is still kept.
func (x *inboxes) close() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.isClosed = true
	for s, in := range x.diverted {
		x.forgetLocked(s, in)
		s.RemoveDiverted()
	}
}

// isSubscribed looks for a subscription with exactly the subject of s. Any in another cluster will do. The others must
// satisfy counts.
func (d *Drainer) isSubscribed(s *core.Subscription, counts func(*core.Subscription) bool) bool {
	pattern := []byte(s.Subject())
	if g := d.opt.Gateways; g != nil && g.HasSubscription(s.Account(), pattern, "") {
		return true
	}
	return slices.ContainsFunc(s.Account().Sublist().MatchUncounted(pattern).Plain, func(other *core.Subscription) bool {
		return other.Subject() == s.Subject() && other.Conn() != nil && counts(other)
	})
}

func (d *Drainer) hasOtherSubscriber(s *core.Subscription) bool {
	return d.isSubscribed(s, func(other *core.Subscription) bool { return other != s })
}

func (d *Drainer) isOnOtherServer(s *core.Subscription) bool { return d.isSubscribed(s, isLink) }
