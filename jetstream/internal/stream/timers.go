package stream

// This file lets a test server run a stream's timers after it has moved the stream's clock forward.

import (
	"context"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
)

// TimerState is the state of a replica that has run its due timers.
type TimerState struct {
	// Leader is set if the replica leads the stream. Only a leader has timers.
	Leader bool
	// Next is when the earliest timer fires, by the stream's clock, or zero if no timer is set.
	Next time.Time
	// Consumers holds the acknowledgements and pull requests that each consumer is waiting for.
	Consumers []consumer.Outstanding
	// Applied is the log index of the latest changes in the replica's store.
	Applied uint64

	expiring   bool // expired messages remain to be removed; see maxExpiredPerTurn
	delivering bool // consumers may have messages to deliver
}

// maxDeliveryTurns limits how many rounds of processing RunDueTimers waits for consumers to finish delivering. On a
// busy stream they would never finish.
const maxDeliveryTurns = 64

// RunDueTimers fires the timers that are due, and waits until their changes are committed and the resulting deliveries
// are sent. If confirmLeader is set, a leader also has its Raft group confirm the leadership. RunDueTimers returns
// false if the stream stops or ctx ends first.
func (s *Stream) RunDueTimers(ctx context.Context, confirmLeader bool) (TimerState, bool) {
	finished := make(chan TimerState, 1)
	for turn := 0; s.inbox.push(inboxItem{kind: itemCall, call: func() { s.fireTimersAndReport(confirmLeader, finished) }}); turn++ {
		select {
		case state := <-finished:
			if !state.expiring && (!state.delivering || turn >= maxDeliveryTurns) {
				return state, true
			}
		case <-s.done:
			return TimerState{}, false
		case <-ctx.Done():
			return TimerState{}, false
		}
	}
	return TimerState{}, false
}

// fireTimersAndReport fires the due timers. Once their changes are committed, it sends a TimerState on the finished
// channel. It runs on the stream's goroutine.
func (s *Stream) fireTimersAndReport(confirmLeader bool, finished chan<- TimerState) {
	if !s.IsLeader() {
		finished <- TimerState{Applied: s.Messages.State().Applied}
		return
	}
	// Fire the expiry timer now. A message may have expired although the timer is not due, because expiry checks are at
	// least minExpiryInterval apart.
	if s.expirer.timer.IsSet() {
		s.clock.SetTimerIfEarlier(&s.expirer.timer, s.clock.Now())
	}
	s.clock.FireDueTimers()
	s.mustCommit = s.mustCommit || s.hasStagedChanges
	s.needsLeaderCheck = s.needsLeaderCheck || confirmLeader
	state := TimerState{Leader: true, delivering: len(s.runnable) > 0}
	if at := s.clock.NextDeadline(); at != 0 {
		state.Next, state.expiring = clock.UnixTime(at), at == s.clock.Now()+1
	}
	for _, c := range s.consumers {
		state.Consumers = append(state.Consumers, c.Outstanding())
	}
	s.AfterTurn(func(err error) {
		if err != nil {
			// The replica has lost its leadership or cannot write. Report no deadline, so that the test server can
			// advance its clock without waiting for this replica's timers.
			state = TimerState{Leader: !s.isReplicated()}
		}
		state.Applied = s.Messages.State().Applied
		finished <- state
	})
}
