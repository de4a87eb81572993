package stream

import (
	"bytes"
	"cmp"
	"container/heap"
	"errors"
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/store"
)

// scheduleRetryDelay is how long a schedule waits if it cannot fire and must not miss its turn.
const scheduleRetryDelay = time.Second

// scheduleQueue is a heap of schedules in the order in which they fire. Those that have waited for the same deadline
// fire in the order in which they were due, and then in the order in which they were stored. [J-100]
type scheduleQueue []*schedule

// Len implements heap.Interface.
func (q scheduleQueue) Len() int { return len(q) }

// Less implements heap.Interface.
func (q scheduleQueue) Less(i, j int) bool {
	a, b := q[i], q[j]
	return cmp.Or(cmp.Compare(a.deadline, b.deadline), a.firesAt.Compare(b.firesAt), cmp.Compare(a.seq, b.seq)) < 0
}

// Swap implements heap.Interface.
func (q scheduleQueue) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].queuePos, q[j].queuePos = i+1, j+1
}

// Push implements heap.Interface.
func (q *scheduleQueue) Push(x any) {
	sc := x.(*schedule)
	*q = append(*q, sc)
	sc.queuePos = len(*q)
}

// Pop implements heap.Interface.
func (q *scheduleQueue) Pop() any {
	last := len(*q) - 1
	sc := (*q)[last]
	*q = slices.Delete(*q, last, last+1)
	sc.queuePos = 0
	return sc
}

// setFireTime makes a schedule fire at a wall-clock time.
func (sr *scheduler) setFireTime(sc *schedule, at time.Time) {
	sc.firesAt = at
	sr.setDeadline(sc, max(store.Nanos(at), sr.stream.clock.Now()+int64(minScheduleDelay)))
}

// retry makes a schedule that is due try again later.
func (sr *scheduler) retry(sc *schedule) {
	sr.setDeadline(sc, sr.stream.clock.Now()+int64(scheduleRetryDelay))
}

// setDeadline moves a schedule to its place in the queue.
func (sr *scheduler) setDeadline(sc *schedule, deadline int64) {
	sc.deadline = deadline
	if sc.queuePos == 0 {
		heap.Push(&sr.queue, sc)
	} else {
		heap.Fix(&sr.queue, sc.queuePos-1)
	}
	sr.resetTimer()
}

// resetTimer sets the timer for the first schedule of the queue.
func (sr *scheduler) resetTimer() {
	if len(sr.queue) == 0 {
		sr.stream.clock.StopTimer(&sr.timer)
	} else {
		sr.stream.clock.SetTimer(&sr.timer, sr.queue[0].deadline)
	}
}

// fireNext fires the first schedule of the queue if it is due.
func (sr *scheduler) fireNext(now int64) {
	s := sr.stream
	s.ingester.appendAccepted() // they may replace or cancel the schedule
	switch {
	case len(sr.queue) == 0 || sr.queue[0].deadline > now:
		sr.resetTimer()
	case s.remover.hasRemoval(removeEnded):
		s.clock.SetTimer(&sr.timer, now+int64(minScheduleDelay))
	default:
		sr.fire(sr.queue[0])
	}
}

// fire stores the message that a schedule produces. If that is refused, a recurring schedule misses the
// occurrence, and one that fires once tries again. [J-25]
func (sr *scheduler) fire(sc *schedule) {
	s := sr.stream
	var next time.Time
	if _, once := sc.spec.(headers.OnceSchedule); !once {
		next = sc.spec.Next(clock.UnixTime(s.clock.Now()))
	}
	p, err := sr.buildMessage(sc, next)
	switch {
	case errors.Is(store.ReadFailure(err), store.ErrUnreadable):
		sr.retry(sc)
	case err != nil: // the schedule's message is gone
		sr.stop(sc)
	case next.IsZero():
		sr.retry(sc)
		// Storing the message ends the schedule, unless the schedule's subject has wildcards and so cannot be purged.
		if s.ingester.admitNow(&p) == nil && sr.bySubject[sc.subject] == sc {
			sr.stop(sc)
			sr.reportFiring(sc, s.lastSeq)
			s.remover.removeMessage(sc.seq, store.CauseFired)
			s.remover.notifyRemoved()
		}
	default:
		sr.storeNextFireTime(sc, next)
		sr.setFireTime(sc, next)
		if why := s.ingester.admitNow(&p); why != nil {
			s.reportRefusal(&p, why)
		}
	}
}

// buildMessage returns the message that a schedule produces now. next is when the schedule fires again, or the
// zero time if it does not.
func (sr *scheduler) buildMessage(sc *schedule, next time.Time) (p incomingMessage, err error) {
	s := sr.stream
	s.remover.settleSubject(sc.subject)
	if err := s.Messages.Load(sc.seq, &s.scratch); err != nil {
		return p, err
	}
	var h headers.Publish
	header, payload := bytes.Clone(s.scratch.Header), bytes.Clone(s.scratch.Payload)
	h.Parse(header)
	p.origin = fromSchedule
	if h.ScheduleSource != nil {
		sampled := s.ingester.findStoredSubject(h.ScheduleSource)
		s.remover.settleSubject(sampled)
		err := s.Messages.LastFor(sampled, 0, &s.scratch)
		if errors.Is(store.ReadFailure(err), store.ErrUnreadable) {
			return p, err
		}
		if err == nil {
			header, payload = s.scratch.Header, bytes.Clone(s.scratch.Payload)
		}
	} else if next.IsZero() {
		p.origin = fromDelay
	}
	p.subject, p.payload = h.ScheduleTarget, payload
	p.header = headers.BuildScheduledHeader(header, sc.subject, next, &h)
	p.headers.Parse(p.header)
	return p, nil
}
