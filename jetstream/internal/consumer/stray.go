package consumer

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/pullmsg"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
)

const (
	// strayTimeout is how long a stream waits for the inbox of a stray pull request. It covers several attempts to
	// reconnect.
	strayTimeout = 10 * time.Second
	// keepTimeout is how long it waits at the request of a stopping server. Most libraries try to reconnect for as
	// long.
	keepTimeout = 2 * time.Minute
	// strayInterval is how often it looks for those inboxes.
	strayInterval = 100 * time.Millisecond
	// maxStrays limits the stray pull requests of one stream, beyond the most that have waited on it at once.
	maxStrays = 4096
	// numRecentPulls is the number of a stream's latest pull requests whose inboxes are watched after a server is lost,
	// and recentTimeout is for how long. Most of those inboxes are gone for good.
	numRecentPulls = 64
	recentTimeout  = 3 * time.Second
	// maxTransitTime is how long after the end of a pull request its last delivery or status may be lost with a server.
	maxTransitTime = 5 * time.Second
)

// StrayPulls remembers the pull requests of a stream whose inboxes have vanished. The client's server may have died.
// The client then subscribes on another server and goes on waiting, so that server is given the rest of the pull.
// [JC-145]
//
// The stream's goroutine owns it. Its methods do nothing for a nil StrayPulls.
type StrayPulls struct {
	env     *Env
	end     func(pullmsg.Rest)
	byReply map[string]strayPull
	timer   clock.Timer

	numWaiting, mostWaiting int // pull requests in the queues of the stream's consumers

	recent []recentPull // a ring
	next   int          // the oldest in recent, once that is full
}

type recentPull struct {
	*waitingPull // nil if it was forgotten
	consumer     *Consumer
	arrivedAt    time.Time
}

// isAcknowledged reports whether the pull is complete, and its client has shown that it has got the last message.
func (p recentPull) isAcknowledged() bool {
	c := p.consumer
	endsWithStatus := p.msgsLeft > 0 || p.bytesLeft > 0
	if endsWithStatus || c.closed || c.cfg.AckPolicy != api.AckExplicit {
		return false
	}
	_, isPending := c.state.State().GetPending(p.lastSeq)
	return !isPending
}

// isEndless reports whether the pull's client may wait for the rest of a batch without a time limit.
func (p recentPull) isEndless() bool {
	return p.waitingPull != nil && p.expires == 0 && !p.NoWait && p.Batch > 1
}

// mayBeIncomplete reports whether an endless pull is complete here, but its client may have missed deliveries.
func (p recentPull) mayBeIncomplete() bool {
	isComplete := p.isEndless() && p.msgsLeft == 0 && p.MaxBytes == 0
	return isComplete && !p.consumer.closed && p.consumer.state.State().NumPending() > 0
}

// isInbox reports whether a new subscription to subj shows that the pull's client has reconnected. A wildcard counts
// only for an endless pull with a rest. Without a rest, the client would get a status on which nats.c ends its worker.
func (p recentPull) isInbox(subj string) bool {
	hasRest := (p.isEndless() && p.endedAt == 0) || p.mayBeIncomplete()
	return subj == string(p.reply) || (hasRest && subj == pullmsg.WildcardInbox(p.reply))
}

type strayPull struct {
	rest    pullmsg.Rest // has only a reply subject if the pull was complete
	since   int64        // on the timeline Real
	timeout time.Duration
	recent  recentPull // if set, only a subscription that was made after its arrival counts
	sentAt  time.Time  // if set, the rest was sent then, and only a later subscription counts
}

// isNewInbox reports whether sub shows that the client has reconnected. Either recent or sentAt must be set.
func (p strayPull) isNewInbox(sub *core.Subscription) bool {
	if p.recent.waitingPull != nil {
		return p.recent.isInbox(sub.Subject()) && sub.CreatedAt().After(p.recent.arrivedAt)
	}
	isInbox := sub.Subject() == string(p.rest.Reply) || sub.Subject() == pullmsg.WildcardInbox(p.rest.Reply)
	return isInbox && sub.CreatedAt().After(p.sentAt)
}

// NewStrayPulls returns an empty set that calls end for each inbox that returns.
func NewStrayPulls(env *Env, end func(pullmsg.Rest)) *StrayPulls {
	s := &StrayPulls{env: env, end: end}
	s.timer.Fire = s.endReturned
	return s
}

// Add records the rest of a pull request that has ended without a status.
func (s *StrayPulls) Add(rest pullmsg.Rest) {
	if s == nil {
		return
	}
	known := s.byReply[string(rest.Reply)].rest
	s.watch(strayPull{rest: known.Join(rest), timeout: strayTimeout})
}

// AddSent records a rest that was sent to its inbox. The subscription may be that of a frozen server, so the rest is
// sent again if the client subscribes elsewhere. A live server prevents that by taking the pull back to renew it.
func (s *StrayPulls) AddSent(rest pullmsg.Rest) {
	if s == nil {
		return
	}
	s.watch(strayPull{rest: rest, timeout: strayTimeout, sentAt: time.Now()})
}

// keep records the rest in a keep request to the consumer c. [JC-161]
func (s *StrayPulls) keep(c *Consumer, rest pullmsg.Rest) {
	if s == nil {
		return
	}
	// Any client can send the request. It must not make another client pull from a different consumer.
	own := c.env.PullSubject(c.name)
	withDomain := strings.Replace(own, ".API.", "."+c.env.Domain+".API.", 1)
	if rest.Subject != withDomain {
		rest.Subject = own
	}
	s.watch(strayPull{rest: rest, timeout: keepTimeout})
}

func (p *waitingPull) rest(c *Consumer) pullmsg.Rest {
	r := p.pullRequest
	r.Batch, r.MaxBytes = p.msgsLeft, max(p.bytesLeft, 0)
	r.Expires = timeLeft(p.expires, c.env.Clock.ReadRealTime())
	return pullmsg.Rest{Subject: c.env.PullSubject(c.name), Reply: core.TrimGatewayPrefix(p.reply), Request: r, Window: p.Size()}
}

// restAfterDisconnect is like rest for a client that may have missed the last deliveries. If the pull has no expiry,
// the client would wait for those for ever. So the rest includes as many as may be unacknowledged. [JC-145]
func (p *waitingPull) restAfterDisconnect(c *Consumer) pullmsg.Rest {
	rest := p.rest(c)
	if p.expires == 0 {
		rest.Request.Batch += min(p.delivered, c.state.State().NumPending())
	}
	return rest
}

// noteWaiting records an accepted pull request.
func (s *StrayPulls) noteWaiting(c *Consumer, p *waitingPull) {
	if s == nil {
		return
	}
	p.followsStray = s.byReply[string(p.reply)].rest.Subject != ""
	if len(s.recent) < numRecentPulls {
		s.recent = append(s.recent, recentPull{})
	}
	s.recent[s.next] = recentPull{p, c, time.Now()}
	s.next = (s.next + 1) % numRecentPulls
}

// countWaiting records that a pull request has entered or left a queue.
func (s *StrayPulls) countWaiting(isNew bool) {
	switch {
	case s == nil:
	case isNew:
		s.numWaiting++
		s.mostWaiting = max(s.mostWaiting, s.numWaiting)
	case s.numWaiting > 0:
		s.numWaiting--
	}
}

// WatchRecent is called when a server is lost. Deliveries may have been lost with it, so a client may still wait for a
// request that is complete here. Such a client shows itself by subscribing to its inbox again.
func (s *StrayPulls) WatchRecent() {
	if s == nil {
		return
	}
	now := s.env.Clock.Real.Now()
	for _, p := range s.recent {
		if p.waitingPull == nil {
			continue
		}
		endedLongAgo := p.endedAt != 0 && time.Duration(now-p.endedAt) > maxTransitTime
		if endedLongAgo || p.isAcknowledged() {
			continue
		}
		known, ok := s.byReply[string(p.reply)]
		if !ok || (known.recent.waitingPull != nil && known.recent.arrivedAt.Before(p.arrivedAt)) {
			s.watch(strayPull{rest: pullmsg.Rest{Reply: p.reply}, timeout: recentTimeout, recent: p})
		}
	}
}

func (s *StrayPulls) watch(p strayPull) {
	if len(s.byReply) >= manyPulls && memlimit.IsFull(true) {
		return
	}
	if s.byReply == nil {
		s.byReply = make(map[string]strayPull)
	}
	p.since = s.env.Clock.Real.Now()
	if len(s.byReply) < maxStrays+s.mostWaiting {
		s.byReply[string(p.rest.Reply)] = p
	}
	s.env.Clock.Real.SetTimerIfEarlier(&s.timer, store.Later(p.since, strayInterval))
}

// forget is called when the client's server has taken its pulls back.
func (s *StrayPulls) forget(r pullmsg.EndRequest) {
	if s == nil {
		return
	}
	for _, inbox := range r.Inboxes {
		delete(s.byReply, inbox)
	}
	for i := range s.recent {
		if s.recent[i].waitingPull != nil && r.Covers(core.TrimGatewayPrefix(s.recent[i].reply)) {
			s.recent[i] = recentPull{}
		}
	}
}

func (s *StrayPulls) endReturned(now int64) {
	for reply, p := range s.byReply {
		waited := time.Duration(now - p.since)
		switch {
		case waited > p.timeout:
			delete(s.byReply, reply)
		case s.hasReturned(p):
			delete(s.byReply, reply)
			if r := p.recent; r.mayBeIncomplete() {
				p.rest = r.restAfterDisconnect(r.consumer)
			}
			p.rest.Request.Shorten(waited)
			s.end(p.rest)
		}
	}
	if len(s.byReply) == 0 {
		s.byReply = nil
		return
	}
	s.env.Clock.Real.SetTimer(&s.timer, store.Later(now, strayInterval))
}

// hasReturned reports whether the client of p has subscribed to its inbox again.
func (s *StrayPulls) hasReturned(p strayPull) bool {
	if p.recent.waitingPull == nil && p.sentAt.IsZero() {
		return s.env.Account.HasInterest(p.rest.Reply)
	}
	return slices.ContainsFunc(s.env.Account.Sublist().MatchUncounted(p.rest.Reply).Plain, p.isNewInbox)
}

// TakePulls removes the waiting pull requests that have the reply subject of rest. It adds those from the client's
// previous connection to rest. The client's new server has counted the others itself.
func (c *Consumer) TakePulls(rest pullmsg.Rest) pullmsg.Rest {
	if c.pulls.len() == 0 {
		return rest
	}
	for _, i := range c.pulls.findCovered(pullmsg.EndRequest{Inboxes: []string{string(core.TrimGatewayPrefix(rest.Reply))}}) {
		p := c.pulls.list[i]
		if !bytes.Equal(p.reply, rest.Reply) {
			continue
		}
		if !p.followsStray {
			rest = rest.Join(p.restAfterDisconnect(c))
		}
		c.pulls.remove(i)
	}
	return rest
}

// cutPull describes a pull whose reply subject has lost its subscriber after a delivery.
type cutPull struct {
	at int64 // Unix nanoseconds, 0 for never
	// mayBeByExport is set if it came through a service import, and has had a single delivery.
	mayBeByExport bool
}

// removeUnreachable removes the pull at index i, whose reply subject has no subscriber.
func (q *pullQueue) removeUnreachable(c *Consumer, i int) {
	p := q.list[i]
	if p.delivered > 0 {
		q.lastCut = cutPull{c.env.Clock.Now(), p.delivered == 1 && bytes.HasPrefix(p.reply, []byte(protocol.ServiceReplyPrefix))}
	}
	q.env.Strays.Add(p.restAfterDisconnect(c))
	q.remove(i)
}

// addCutPull adds the last pull that was cut short, and whether an export explains that.
func (q *pullQueue) addCutPull(c *Consumer, f *diagnosis.Facts) {
	f.LastCutPull = timeOrZero(q.lastCut.at)
	f.IsCutByExport = q.lastCut.mayBeByExport && slices.ContainsFunc(c.env.Account.Exports(), func(e *core.Export) bool {
		return e.IsService && e.Response == core.ResponseSingle && subject.Matches(pullmsg.Prefix+c.env.Stream+"."+c.name, e.Subject)
	})
}

// EachWaitingPull calls f with the reply subject of each waiting pull request, and the number of messages that it still
// asks for.
func (c *Consumer) EachWaitingPull(f func(reply []byte, msgsLeft int)) {
	for _, p := range c.pulls.list {
		f(p.reply, p.msgsLeft)
	}
}
