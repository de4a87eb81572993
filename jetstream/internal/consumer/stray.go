package consumer

import (
	"bytes"
	"slices"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/store"
)

const (
	// strayTimeout is how long a stream waits for the inbox of a stray pull request. It covers several attempts to reconnect.
	strayTimeout = 10 * time.Second
	// strayInterval is how often it looks for those inboxes. It is also the time that a client has to pull again by itself.
	strayInterval = 100 * time.Millisecond
	// maxStrays limits the stray pull requests of one stream.
	maxStrays = 4096
	// numRecentPulls is the number of a stream's latest pull requests whose inboxes are watched after a server is lost, and
	// recentTimeout is for how long. Most of those inboxes are gone for good.
	numRecentPulls = 64
	recentTimeout  = 3 * time.Second
)

// StrayPulls has the reply subjects of a stream's pull requests that have ended while nobody subscribed to them. If a client's
// server has died, its inbox shows up on another, and the client goes on waiting. It is then told to pull again. [JC-145]
//
// The stream's goroutine owns it. Its methods do nothing for a nil StrayPulls.
type StrayPulls struct {
	env     *Env
	end     func(reply []byte)
	byReply map[string]strayPull
	timer   clock.Timer

	recent []recentPull // a ring
	next   int          // the oldest in recent, once that is full
}

type recentPull struct {
	reply     []byte
	arrivedAt time.Time
}

type strayPull struct {
	expires     int64     // on the timeline Real
	after       time.Time // if not zero, only a subscription that was made after this time counts
	hasReturned bool      // the inbox had a subscriber at the last look
}

// NewStrayPulls returns an empty set that calls end for each inbox that returns.
func NewStrayPulls(env *Env, end func(reply []byte)) *StrayPulls {
	s := &StrayPulls{env: env, end: end}
	s.timer.Fire = s.endReturned
	return s
}

// Add records the reply subject of a pull request that has ended without a status.
func (s *StrayPulls) Add(reply []byte) {
	if s != nil {
		s.watch(reply, time.Time{}, strayTimeout)
	}
}

// noteWaiting records an accepted pull request. It keeps reply.
func (s *StrayPulls) noteWaiting(reply []byte) {
	if s == nil {
		return
	}
	if len(s.recent) < numRecentPulls {
		s.recent = append(s.recent, recentPull{})
	}
	s.recent[s.next] = recentPull{reply, time.Now()}
	s.next = (s.next + 1) % numRecentPulls
}

// WatchRecent is called when a server is lost. Deliveries may have been lost with it, so a client may still wait for a request that is
// complete here. Such a client shows itself by subscribing to its inbox again.
func (s *StrayPulls) WatchRecent() {
	if s == nil {
		return
	}
	for _, p := range s.recent {
		known, ok := s.byReply[string(p.reply)]
		if p.reply != nil && (!ok || (!known.after.IsZero() && known.after.Before(p.arrivedAt))) {
			s.watch(p.reply, p.arrivedAt, recentTimeout)
		}
	}
}

func (s *StrayPulls) watch(reply []byte, after time.Time, timeout time.Duration) {
	if s.byReply == nil {
		s.byReply = make(map[string]strayPull)
	}
	now := s.env.Clock.Real.Now()
	if len(s.byReply) < maxStrays {
		s.byReply[string(reply)] = strayPull{expires: store.Later(now, timeout), after: after}
	}
	s.env.Clock.Real.SetTimerIfEarlier(&s.timer, store.Later(now, strayInterval))
}

// noteNewPull forgets an inbox whose client has pulled again after its reconnect. A client behind a leafnode has noticed nothing,
// and still counts on the old request.
func (s *StrayPulls) noteNewPull(reply []byte) {
	if s == nil || len(s.byReply) == 0 {
		return
	}
	reply = core.TrimGatewayPrefix(reply)
	p, ok := s.byReply[string(reply)]
	if !ok {
		return
	}
	if !p.after.IsZero() || !slices.ContainsFunc(s.env.Account.Sublist().MatchUncounted(reply).Plain, (*core.Subscription).IsBehindLeafnode) {
		delete(s.byReply, string(reply))
	}
}

func (s *StrayPulls) endReturned(now int64) {
	for reply, p := range s.byReply {
		switch {
		case now > p.expires:
			delete(s.byReply, reply)
		case !s.isSubscribed(reply, p.after):
		case p.hasReturned:
			delete(s.byReply, reply)
			s.end([]byte(reply))
		default:
			s.byReply[reply] = strayPull{p.expires, p.after, true}
		}
	}
	if len(s.byReply) == 0 {
		s.byReply = nil
		return
	}
	s.env.Clock.Real.SetTimer(&s.timer, store.Later(now, strayInterval))
}

func (s *StrayPulls) isSubscribed(reply string, after time.Time) bool {
	if after.IsZero() {
		return s.env.Account.HasInterest([]byte(reply))
	}
	return slices.ContainsFunc(s.env.Account.Sublist().MatchUncounted([]byte(reply)).Plain, func(sub *core.Subscription) bool {
		return sub.Subject() == reply && sub.CreatedAt().After(after)
	})
}

// DropPulls removes the waiting pull requests with the given reply subject.
func (c *Consumer) DropPulls(reply []byte) {
	for i := len(c.pulls.list) - 1; i >= 0; i-- {
		if bytes.Equal(c.pulls.list[i].reply, reply) {
			c.pulls.remove(i)
		}
	}
}

// removeUnreachable removes the pull at index i, whose reply subject has no subscriber.
func (q *pullQueue) removeUnreachable(c *Consumer, i int) {
	c.activity.hasAbandonedPull = true
	q.env.Strays.Add(core.TrimGatewayPrefix(q.list[i].reply))
	q.remove(i)
}

// removeEnded handles the notice that a client's own server has ended the pull requests with the given reply subject. They must be
// gone before the client subscribes again, and need no other status. Behind an import they have another reply subject. [JC-161]
func (q *pullQueue) removeEnded(c *Consumer, reply []byte) {
	q.removeAbandoned(c)
	if s := q.env.Strays; s != nil {
		delete(s.byReply, string(reply))
		for i := range s.recent {
			if bytes.Equal(s.recent[i].reply, reply) {
				s.recent[i] = recentPull{}
			}
		}
	}
}

// EachWaitingPull calls f with the reply subject of each waiting pull request, and the number of messages that it still asks for.
func (c *Consumer) EachWaitingPull(f func(reply []byte, msgsLeft int)) {
	for _, p := range c.pulls.list {
		f(p.reply, p.msgsLeft)
	}
}
