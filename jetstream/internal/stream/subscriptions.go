package stream

import (
	"errors"
	"slices"
	"sync/atomic"

	"github.com/midge-nats/midge/internal/core"
)

// entrance is where a stream's subscriptions deliver. It outlives a Stream that is suspended, so that the successor
// takes over the subscriptions and their fences as they are.
type entrance struct {
	stream atomic.Pointer[Stream]
	intake core.Intake // refuses late copies of messages; see fence.go
	// consumerIntake takes a message once that matches both a consumer's subject and one of SubscribeForConsumers. It
	// is separate from intake, because a stream may store such a message too.
	consumerIntake core.Intake
}

// admitPublish is on the hot path of message handling.
func (e *entrance) admitPublish(p *core.Publisher, sub *core.Subscription, m *core.Msg) bool {
	return e.intake.Admit(p, m) && e.stream.Load().receivePublish(p, sub, m)
}

// Subscribe subscribes the stream's inbox to a subject.
func (s *Stream) Subscribe(subj string) (*core.Subscription, error) {
	return s.Env.Account.AddStreamHandler(s.Name, subj, s.entrance.admitPublish)
}

// Serve makes the stream's subscriptions match its configuration: one for each subject, and those for direct gets. It
// keeps the ones that it has or that are in existing, so that no message is missed or stored twice, and ends those that
// it does not need.
func (s *Stream) Serve(existing ...*core.Subscription) (err error) {
	existing = slices.Concat(s.suspension.takeSubjectSubs(), existing)
	s.subsMu.Lock()
	defer s.subsMu.Unlock()
	c, spare := s.Config(), append(s.subs, existing...)
	s.subs = nil
	keep := func(matches func(*core.Subscription) bool) bool {
		i := slices.IndexFunc(spare, matches)
		if i >= 0 {
			s.subs, spare = append(s.subs, spare[i]), slices.Delete(spare, i, i+1)
		}
		return i >= 0
	}
	for _, subj := range c.Subjects {
		if keep(func(sub *core.Subscription) bool { return isForPublishes(sub) && sub.Subject() == subj }) {
			continue
		}
		sub, failed := s.Subscribe(subj)
		if failed == nil {
			s.subs = append(s.subs, sub)
		}
		err = errors.Join(err, failed)
	}
	hasDirectGets := false
	for c.AllowDirect && keep(isForDirectGets) {
		hasDirectGets = true
	}
	if c.AllowDirect && !hasDirectGets {
		subs, failed := s.Env.Host.SubscribeDirectGets(s)
		s.subs, err = append(s.subs, subs...), errors.Join(err, failed)
	}
	s.removeHandlers(spare)
	return err
}

// Resubscribe is like Serve, after the configuration has changed. It does nothing on a follower. For a replicated
// stream, call it on the stream's goroutine.
func (s *Stream) Resubscribe() error {
	if s.isReplicated() && !s.IsLeader() {
		return nil
	}
	inherited := s.suspension.takeSubjectSubs()
	s.subsMu.Lock()
	old := slices.Concat(s.subs, inherited)
	s.subsMu.Unlock()
	gained, err := s.subscribeToGainedSubjects(old)
	return errors.Join(err, s.Serve(append(gained, inherited...)...))
}

// StopServing marks the stream as stopping and ends its subscriptions.
func (s *Stream) StopServing() {
	s.stopping.Store(true)
	s.unsubscribe()
}

func (s *Stream) unsubscribe() {
	s.removeHandlers(s.takeSubscriptions(func(*core.Subscription) bool { return true }))
}

func (s *Stream) removeHandlers(subs []*core.Subscription) {
	for _, sub := range subs {
		s.Env.Account.RemoveHandler(sub)
	}
}

func isForDirectGets(sub *core.Subscription) bool { return sub.Queue() == DirectQueueGroup }

func isForPublishes(sub *core.Subscription) bool { return !isForDirectGets(sub) }

// takeSubscriptions removes the matching subscriptions from the stream and returns them. They are still active, and the
// caller must end them.
func (s *Stream) takeSubscriptions(matches func(*core.Subscription) bool) (subs []*core.Subscription) {
	s.subsMu.Lock()
	defer s.subsMu.Unlock()
	s.subs = slices.DeleteFunc(s.subs, func(sub *core.Subscription) bool {
		if matches(sub) {
			subs = append(subs, sub)
		}
		return matches(sub)
	})
	return subs
}

// WithdrawDirectGets makes the other servers stop sending direct gets to a replica that is about to be removed, and
// reports whether it has served any. Those that still arrive are passed to another replica.
func (s *Stream) WithdrawDirectGets() (hasServed bool) {
	s.isRelocated.Store(true)
	s.subsMu.Lock()
	defer s.subsMu.Unlock()
	for _, sub := range s.subs {
		if isForDirectGets(sub) {
			sub.Withdraw()
			hasServed = true
		}
	}
	return hasServed
}
