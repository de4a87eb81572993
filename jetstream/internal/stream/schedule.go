package stream

import (
	"cmp"
	"container/heap"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/store"
)

// scheduler runs a leader's schedules, and passes the messages that they produce to the ingester. [J-100]
type scheduler struct {
	stream          *Stream
	bySubject       map[string]*schedule
	queue           scheduleQueue
	timer           clock.Timer // fires the first schedule of queue
	reloadTimer     clock.Timer // retries loading the schedules after a read error
	hasChanged      bool        // schedules were added or stopped since the last commit
	replaced        []uint64    // see rememberReplaced
	numReplacedKept int         // length of replaced after the last pruning
}

// schedule is a message schedule: a stored message that makes the stream produce other messages at set times. [J-100]
// [jetstream-api.md 8.10]
type schedule struct {
	subject  string
	seq      uint64 // sequence of the message that defines the schedule
	spec     headers.Schedule
	storedAt time.Time      // timestamp of that message
	firesAt  time.Time      // when the schedule fires next
	deadline int64          // the same in Unix nanoseconds, but later if the schedule has to wait
	queuePos int            // index in scheduler.queue + 1, or 0
	state    store.Consumer // internal consumer that stores the next firing time; nil if that is not stored
}

// A recurring schedule stores its next firing time as the state of an internal consumer. The name of that consumer is
// scheduleStatePrefix followed by the sequence of the schedule's message.
const scheduleStatePrefix = "$schedule "

// minScheduleDelay is the minimum delay before a schedule fires.
const minScheduleDelay = 250 * time.Millisecond

// update updates the schedules for a newly stored message. The message replaces any schedule on its own
// subject, unless another schedule has produced it, and may define a new one.
func (sr *scheduler) update(r *store.Record, from origin) {
	if old := sr.bySubject[string(r.Subject)]; old != nil && from != fromDelay && from != fromSchedule {
		sr.stop(old)
		sr.rememberReplaced(old.seq)
	}
	if len(r.Header) == 0 {
		return
	}
	var h headers.Publish
	h.Parse(r.Header)
	if h.Schedule != nil {
		sr.stream.scheduleIndex.add(r)
		sr.stream.maintainScheduleIndex(0)
		sr.add(string(r.Subject), r.Seq, clock.UnixTime(r.Time), &h)
	}
}

// end removes the schedule on a subject, which the message at endSeq has ended. A later schedule on the subject
// stays. The caller notifies the consumers of the removal.
func (sr *scheduler) end(subj string, endSeq uint64, from origin) {
	s, cause := sr.stream, store.CausePurge
	if sc := sr.bySubject[subj]; sc != nil {
		if from == fromDelay || from == fromSchedule {
			cause = store.CauseFired
			sr.reportFiring(sc, endSeq)
		}
		if cause == store.CauseFired && s.Messages.SubjectState(subj).First < sc.seq { // replaced ones, which have not fired
			_, _ = s.remover.storeForRemoval(store.CausePurge).Purge(store.Purge{Filter: subj, Seq: sc.seq})
		}
		sr.stop(sc)
	}
	_, _ = s.remover.storeForRemoval(cause).Purge(store.Purge{Filter: subj, Seq: endSeq}) // the commit reports any error
}

// reportFiring precedes the removal of a schedule that has produced its last message, at firedSeq.
func (sr *scheduler) reportFiring(sc *schedule, firedSeq uint64) {
	sr.stream.remover.history.firedSeq = firedSeq
	sr.stream.Observe(nil, event.Event{Kind: event.Fired, Seq: sc.seq})
}

// firesOnce reports whether the message at seq is a schedule that has yet to fire, and does so once.
func (sr *scheduler) firesOnce(subj string, seq uint64) (isOnce bool) {
	if sc := sr.bySubject[subj]; sc != nil && sc.seq == seq {
		_, isOnce = sc.spec.(headers.OnceSchedule)
	}
	return isOnce
}

// stop stops a schedule, and removes its stored firing time. It does not remove the schedule's message.
func (sr *scheduler) stop(sc *schedule) {
	heap.Remove(&sr.queue, sc.queuePos-1)
	sr.resetTimer()
	delete(sr.bySubject, sc.subject)
	sr.hasChanged = true
	if sc.state != nil {
		sr.stream.removeStoredState(sc.state.Name())
	}
}

// add registers the schedule that a stored message defines, and sets its timer. If the firing time has
// already passed, the schedule fires at once.
func (sr *scheduler) add(subj string, seq uint64, from time.Time, h *headers.Publish) {
	s := sr.stream
	when, err := headers.ParseSchedule(string(h.Schedule), h.ScheduleZone)
	if err != nil {
		// Ignore the schedule: it was stored by a server that supports more schedule patterns.
		return
	}
	if !subject.ValidLiteral(h.ScheduleTarget) || len(h.ScheduleTarget) > s.Env.Broker.MaxSubjectLen() {
		// Ignore the schedule. Its target was never validated, because the message was restored from a backup or
		// stored before the stream allowed schedules.
		return
	}
	sc := &schedule{subject: subj, seq: seq, spec: when, storedAt: from}
	if sr.bySubject == nil {
		sr.bySubject = make(map[string]*schedule)
	}
	sr.bySubject[subj] = sc
	sr.hasChanged = true
	if s.clock.IsFuture(store.Nanos(from)) {
		from = clock.UnixTime(s.clock.Now())
	}
	at := when.Next(from)
	if at.IsZero() {
		at = from
	}
	if _, once := when.(headers.OnceSchedule); !once {
		at = sr.findNextFireTime(sc, at, h)
	}
	sr.resume(sc, at)
}

// resume sets a schedule to a firing time that may be from a clock that was ahead of this one. A recurring schedule
// does not wait for such a time. A cron schedule skips its next occurrence only if that is the one for which it has
// last fired. [J-171]
func (sr *scheduler) resume(sc *schedule, at time.Time) {
	s := sr.stream
	next := sc.spec.Next(clock.UnixTime(s.clock.Now()))
	switch sc.spec.(type) {
	case headers.OnceSchedule:
		if !next.IsZero() {
			at = next
		} else if store.Nanos(at) > s.clock.Now() {
			at = clock.UnixTime(s.clock.Now())
		}
	case headers.IntervalSchedule:
		if at.Sub(next) > clock.Tolerance {
			at = next
		}
	default:
		hasFired := next.After(sc.storedAt) && sc.spec.Next(next).Equal(at)
		if !next.IsZero() && next.Before(at) && !hasFired {
			at = next
		}
	}
	if sc.state != nil && sc.state.State().Delivered.Consumer != uint64(store.Nanos(at)) {
		sr.storeNextFireTime(sc, at)
	}
	sr.setFireTime(sc, at)
}

// findNextFireTime returns the next firing time of a recurring schedule. It uses the first of these that applies:
//
//   - the stored firing time (schedules that are in memory, mirrored or migrated from nats-server have none)
//   - the time given as the at argument, unless it has passed
//   - the time announced in the last message that the schedule produced
//   - a time computed from the current time
func (sr *scheduler) findNextFireTime(sc *schedule, at time.Time, h *headers.Publish) time.Time {
	s := sr.stream
	if s.Dir != "" {
		var err error
		sc.state, err = s.Messages.Consumer(scheduleStatePrefix + strconv.FormatUint(sc.seq, 10))
		if err != nil {
			s.Env.Log.Warnf("JetStream stream '%s > %s' cannot store the next time of the schedule in message %d: %v",
				s.Env.Account.Name(), s.Name, sc.seq, err)
		} else if kept := sc.state.State().Delivered.Consumer; kept != 0 {
			return clock.UnixTime(int64(kept))
		}
	}
	if store.Nanos(at) < s.clock.Now() {
		at = sc.spec.Next(s.clock.WallTime())
		if s.Messages.LastFor(string(s.ingester.transformSubject(h.ScheduleTarget)), 0, &s.scratch) == nil {
			var made headers.Publish
			made.Parse(s.scratch.Header)
			if next, err := time.Parse(time.RFC3339Nano, string(made.ScheduleNext)); err == nil && string(made.Scheduler) == sc.subject {
				at = next
			}
		}
	}
	return at
}

// storeNextFireTime stores the next firing time of a recurring schedule.
func (sr *scheduler) storeNextFireTime(sc *schedule, at time.Time) {
	if sc.state != nil {
		sr.stream.Propose(sc.state, consumer.StateChange{Kind: consumer.Deliver, Flag: true, Delivery: store.Delivery{
			ConsumerSeq: uint64(store.Nanos(at)), StreamSeq: sc.seq, Time: sr.stream.clock.Now(), Count: 1,
		}})
	}
}

// reload forgets the schedules, and loads them from the store.
func (sr *scheduler) reload() {
	sr.bySubject, sr.queue = nil, nil
	sr.resetTimer()
	sr.load()
}

// runsSchedules reports whether the schedules of a stream with the configuration c fire.
func runsSchedules(c *api.StreamConfig) bool { return c.AllowMsgSchedules && !c.Sealed }

// reconfigure stops the schedules of a stream that was sealed, and starts those of a stream that has begun to
// allow them. Such a stream has copied its schedules from another one, where some may have ended since.
func (sr *scheduler) reconfigure(old *api.StreamConfig) {
	s := sr.stream
	if runsSchedules(old) == runsSchedules(s.Config()) {
		return
	}
	sr.reload()
	if len(sr.bySubject) > 0 || sr.reloadTimer.IsSet() {
		s.remover.startRemoval(&longRemoval{kind: removeEnded, filter: ">", endSeq: s.lastSeq + 1})
	}
}

// removeEnded runs a step of the removal r, which reads the stream's messages in order and removes the
// schedules that they have ended. It reports whether that was the last step.
func (sr *scheduler) removeEnded(r *longRemoval) (done bool) {
	s := sr.stream
	return s.remover.readNextStep(r, func(m *store.Record) {
		var h headers.Publish
		h.Parse(m.Header)
		if !h.EndsSchedule() {
			return
		}
		sc := cmp.Or(sr.bySubject[string(h.Scheduler)], sr.bySubject[string(s.ingester.transformSubject(h.Scheduler))])
		if sc != nil && sc.seq < m.Seq {
			sr.end(sc.subject, m.Seq, fromPublish)
		}
	})
}

// followClockStep follows a step of the wall clock. [J-170]
func (sr *scheduler) followClockStep(step time.Duration) {
	for _, sc := range sr.bySubject {
		at := sc.firesAt
		if _, isInterval := sc.spec.(headers.IntervalSchedule); isInterval {
			at = at.Add(step)
		}
		sr.resume(sc, at)
	}
}

// load loads the schedules from the store. A schedule that has missed several firing times fires only
// once.
func (sr *scheduler) load() {
	s := sr.stream
	if !runsSchedules(s.Config()) {
		return
	}
	kept := s.Messages.Consumers()
	sr.loadReplaced(kept)
	for _, seq := range s.listScheduleCandidates() {
		if s.retryIfUnreadable(&sr.reloadTimer, sr.loadCandidate(seq)) {
			// Skip the cleanup below: until all schedules are loaded, it is not known which stored firing times are
			// obsolete.
			return
		}
	}
	// Remove the stored firing times of schedules whose messages were removed.
	inUse := make(map[string]bool)
	for _, sc := range sr.bySubject {
		if sc.state != nil {
			inUse[sc.state.Name()] = true
		}
	}
	for _, name := range kept {
		if strings.HasPrefix(name, scheduleStatePrefix) && !inUse[name] {
			s.removeStoredState(name)
		}
	}
}

// loadCandidate adds the schedule that the message at seq leads to, if there is one that no message has replaced.
func (sr *scheduler) loadCandidate(seq uint64) error {
	s := sr.stream
	if err := s.loadPossibleSchedule(seq); err != nil || !definesSchedule(&s.scratch) {
		return err
	}
	subj, seq := string(s.scratch.Subject), s.scratch.Seq
	if _, isReplaced := slices.BinarySearch(sr.replaced, seq); isReplaced || sr.bySubject[subj] != nil {
		return nil
	}
	if last := s.Messages.SubjectState(subj).Last; last != seq {
		var later store.Record
		for filter := store.NewFilter(subj); later.Seq < last; {
			if _, err := s.Messages.Next(filter, max(seq, later.Seq)+1, &later); err != nil || !isProducedBySchedule(&later) {
				return err
			}
		}
	}
	var h headers.Publish
	h.Parse(s.scratch.Header)
	sr.add(subj, seq, clock.UnixTime(s.scratch.Time), &h)
	return nil
}
