package stream

import (
	"bytes"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
)

// schedule is a message schedule: a stored message that makes the stream produce other messages at set times. [J-100]
// [jetstream-api.md 8.10]
type schedule struct {
	subject  string
	seq      uint64 // sequence of the message that defines the schedule
	spec     headers.Schedule
	storedAt time.Time // timestamp of that message
	firesAt  time.Time // when the schedule fires next
	timer    clock.Timer
	state    store.Consumer // internal consumer that stores the next firing time; nil if that is not stored
}

// A recurring schedule stores its next firing time as the state of an internal consumer. The name of that consumer is
// scheduleStatePrefix followed by the sequence of the schedule's message.
const scheduleStatePrefix = "$schedule "

// minScheduleDelay is the minimum delay before a schedule fires.
const minScheduleDelay = 250 * time.Millisecond

// checkSchedule validates the headers of a message that defines or cancels a schedule.
func (s *Stream) checkSchedule(p *incomingMessage, c *api.StreamConfig) *api.Error {
	h := &p.headers
	if !c.AllowMsgSchedules {
		return api.ErrMessageSchedulesDisabled
	}
	if h.Schedule == nil {
		return s.checkScheduleCancel(p)
	}
	switch _, err := headers.ParseSchedule(string(h.Schedule), h.ScheduleZone); {
	case errors.Is(err, headers.ErrTimeZone):
		return api.ErrMessageSchedulesTimeZoneInvalid
	case err != nil:
		return api.ErrMessageSchedulesPatternInvalid
	}
	if h.ScheduleTTL != nil {
		if _, ok := s.parseTTL(h.ScheduleTTL); !ok {
			return api.ErrMessageSchedulesTTLInvalid
		}
	}
	if h.ScheduleRollup != nil && !bytes.EqualFold(h.ScheduleRollup, rollupSub) {
		return api.ErrMessageSchedulesRollupInvalid
	}
	if h.ScheduleTTL != nil && !c.AllowMsgTTL {
		return api.ErrMessageTTLDisabled
	}
	if err := s.checkScheduleSubjects(string(p.subject), h); err != nil {
		return err
	}
	if h.Rollup != nil && !bytes.EqualFold(h.Rollup, rollupSub) {
		return api.ErrMessageSchedulesRollupInvalid
	}
	if h.Rollup == nil {
		p.header = protocol.AppendWithHeader(nil, p.header, "Nats-Rollup", "sub")
		p.headers.Rollup = rollupSub
	}
	return nil
}

// checkScheduleSubjects checks a schedule's target and source subjects: first that each is valid, then that each
// belongs to the stream. schedSubj is the subject of the schedule itself. [J-100]
func (s *Stream) checkScheduleSubjects(schedSubj string, h *headers.Publish) *api.Error {
	target, source := string(h.ScheduleTarget), string(h.ScheduleSource)
	hasSource := h.ScheduleSource != nil
	switch {
	case !subject.ValidLiteral(target) || target == schedSubj || len(target) > s.Env.Broker.MaxSubjectLen():
		return api.ErrMessageSchedulesTargetInvalid
	case hasSource && (!subject.ValidLiteral(source) || source == target || source == schedSubj || len(source) > s.Env.Broker.MaxSubjectLen()):
		return api.ErrMessageSchedulesSourceInvalid
	case !s.hasSubject(target):
		return api.ErrMessageSchedulesTargetInvalid
	case hasSource && !s.hasSubject(source):
		return api.ErrMessageSchedulesSourceInvalid
	}
	return nil
}

// hasSubject reports whether a literal subject matches one of the stream's subjects.
func (s *Stream) hasSubject(subj string) bool {
	return slices.ContainsFunc(s.Config().Subjects, func(own string) bool { return subject.Matches(subj, own) })
}

// checkScheduleCancel validates the headers of a published message that cancels a schedule.
func (s *Stream) checkScheduleCancel(p *incomingMessage) *api.Error {
	h := &p.headers
	name := string(h.Scheduler)
	if h.Scheduler == nil || string(h.ScheduleNext) != "purge" || name == string(p.subject) || !subject.ValidLiteral(name) {
		return api.ErrMessageSchedulesSchedulerInvalid
	}
	s.appendAcceptedMessages()
	if s.Messages.LastFor(name, 0, &s.scratch) == nil && protocol.HeaderValue(s.scratch.Header, "Nats-Schedule") == nil {
		return api.ErrMessageSchedulesSchedulerInvalid
	}
	return nil
}

// updateSchedules updates the schedules for a newly stored message. The message replaces any schedule on its own
// subject. It may also define a new schedule, or end the schedule on another subject.
func (s *Stream) updateSchedules(r *store.Record) {
	subj := string(r.Subject)
	s.stopSchedule(subj)
	if len(r.Header) == 0 {
		return
	}
	var h headers.Publish
	h.Parse(r.Header)
	if h.Schedule != nil {
		s.scheduleIndex.add(r)
		s.maintainScheduleIndex(0)
		s.addSchedule(subj, r.Seq, clock.UnixTime(r.Time), &h)
		return
	}
	if string(h.ScheduleNext) == "purge" && h.Scheduler != nil {
		s.endSchedule(string(h.Scheduler))
	}
}

// endSchedule removes a schedule after its last firing, or when a client cancels it. It runs as part of an append,
// which then notifies the consumers of the removal.
func (s *Stream) endSchedule(subj string) {
	s.stopSchedule(subj)
	_, _ = s.storeForRemoval(store.CausePurge).Purge(store.Purge{Filter: subj}) // the commit reports any error
}

// stopSchedule stops the schedule on a subject, if there is one, and removes its stored firing time. It does not
// remove the schedule's message.
func (s *Stream) stopSchedule(subj string) {
	old := s.schedules[subj]
	if old == nil {
		return
	}
	s.clock.StopTimer(&old.timer)
	delete(s.schedules, subj)
	s.schedulesChanged = true
	if old.state != nil {
		s.removeStoredState(old.state.Name())
	}
}

// addSchedule registers the schedule that a stored message defines, and sets its timer. If the firing time has
// already passed, the schedule fires at once.
func (s *Stream) addSchedule(subj string, seq uint64, from time.Time, h *headers.Publish) {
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
	sc.timer.Fire = func(int64) { s.fireSchedule(sc) }
	if s.schedules == nil {
		s.schedules = make(map[string]*schedule)
	}
	s.schedules[subj] = sc
	s.schedulesChanged = true
	if s.clock.IsFuture(from.UnixNano()) {
		from = clock.UnixTime(s.clock.Now())
	}
	at := when.Next(from)
	if at.IsZero() {
		at = from
	}
	if _, once := when.(headers.OnceSchedule); !once && s.Dir != "" {
		at = s.findNextFireTime(sc, at, h)
	}
	s.resumeSchedule(sc, at)
}

// resumeSchedule sets a schedule to a firing time that may be from a clock that was ahead of this one. A recurring schedule does not
// wait for such a time. A cron schedule skips its next occurrence only if that is the one for which it has last fired. [J-171]
func (s *Stream) resumeSchedule(sc *schedule, at time.Time) {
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
	if sc.state != nil && sc.state.State().Delivered.Consumer != uint64(at.UnixNano()) {
		s.storeNextFireTime(sc, at)
	}
	s.setScheduleTimer(sc, at)
}

// findNextFireTime returns the next firing time of a recurring schedule. It uses the first of these that applies:
//
//   - the stored firing time (schedules migrated from nats-server have none)
//   - the time given as the at argument, unless it has passed
//   - the time announced in the last message that the schedule produced
//   - a time computed from the current time
func (s *Stream) findNextFireTime(sc *schedule, at time.Time, h *headers.Publish) time.Time {
	var err error
	if sc.state, err = s.Messages.Consumer(scheduleStatePrefix + strconv.FormatUint(sc.seq, 10)); err != nil {
		s.Env.Log.Warnf("JetStream stream '%s > %s' cannot store the next time of schedule %q: %v", s.Env.Account.Name(), s.Name, sc.subject, err)
		return at
	}
	if kept := sc.state.State().Delivered.Consumer; kept != 0 {
		return clock.UnixTime(int64(kept))
	}
	if store.Nanos(at) < s.clock.Now() {
		at = sc.spec.Next(s.clock.WallTime())
		if s.Messages.LastFor(string(h.ScheduleTarget), 0, &s.scratch) == nil {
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
func (s *Stream) storeNextFireTime(sc *schedule, at time.Time) {
	if sc.state != nil {
		s.Propose(sc.state, consumer.StateChange{Kind: consumer.Deliver, Flag: true, Delivery: store.Delivery{
			ConsumerSeq: uint64(at.UnixNano()), StreamSeq: sc.seq, Time: s.clock.Now(), Count: 1,
		}})
	}
}

// setScheduleTimer arms a schedule's timer for a wall-clock time.
func (s *Stream) setScheduleTimer(sc *schedule, at time.Time) {
	sc.firesAt = at
	s.clock.SetTimer(&sc.timer, max(store.Nanos(at), s.clock.Now()+int64(minScheduleDelay)))
}

// fireSchedule stores the message that a schedule produces.
func (s *Stream) fireSchedule(sc *schedule) {
	s.appendAcceptedMessages() // they may replace or cancel the schedule
	if s.schedules[sc.subject] != sc {
		return
	}
	s.settleSubject(sc.subject)
	if err := s.Messages.Load(sc.seq, &s.scratch); s.retryIfUnreadable(&sc.timer, err) {
		return
	} else if err != nil {
		s.stopSchedule(sc.subject)
		return
	}
	var h headers.Publish
	header, payload := bytes.Clone(s.scratch.Header), bytes.Clone(s.scratch.Payload)
	h.Parse(header)
	next := time.Time{}
	if _, once := sc.spec.(headers.OnceSchedule); !once {
		next = sc.spec.Next(clock.UnixTime(s.clock.Now()))
	}
	if h.ScheduleSource != nil {
		s.settleSubject(string(h.ScheduleSource))
		if err := s.Messages.LastFor(string(h.ScheduleSource), 0, &s.scratch); s.retryIfUnreadable(&sc.timer, err) {
			return
		} else if err == nil {
			header, payload = bytes.Clone(s.scratch.Header), bytes.Clone(s.scratch.Payload)
		}
	}
	p := incomingMessage{subject: bytes.Clone(h.ScheduleTarget), payload: payload}
	p.header = headers.BuildScheduledHeader(header, sc.subject, next, &h)
	p.headers.Parse(p.header)
	if ttl, ok := headers.ParseTTL(h.ScheduleTTL); ok && h.ScheduleTTL != nil {
		p.ttl = ttl
	}
	if h.ScheduleRollup != nil {
		p.rollup = store.RollupSubject
	}
	// The message of a one-time schedule without a source takes the place of the schedule, so it needs no further space.
	var why *api.Error
	if !next.IsZero() || h.ScheduleSource != nil {
		why = s.checkSpace(&p)
	}
	s.advanceSchedule(sc, next, why == nil)
	if why == nil {
		s.acceptPublish(&p)
		s.appendAcceptedMessages()
	} else if !next.IsZero() {
		s.countRefused(&p, &publishRefusal{err: why})
	}
}

// advanceSchedule sets a schedule that was due to its next time, which is zero for a one-time schedule. If the schedule's
// message did not fit within the storage limits, a recurring schedule misses that occurrence, and a one-time schedule
// tries again in a second. [J-25]
func (s *Stream) advanceSchedule(sc *schedule, next time.Time, fits bool) {
	switch {
	case !next.IsZero():
		s.storeNextFireTime(sc, next)
		s.setScheduleTimer(sc, next)
	case fits:
		s.stopSchedule(sc.subject)
	default:
		s.clock.SetTimer(&sc.timer, s.clock.Now()+int64(time.Second))
	}
}

// retryIfUnreadable reports whether err is a temporary read failure. If so, it sets the given timer to fire in one
// second.
func (s *Stream) retryIfUnreadable(retry *clock.Timer, err error) bool {
	unreadable := errors.Is(store.ReadFailure(err), store.ErrUnreadable)
	if unreadable {
		s.clock.SetTimer(retry, s.clock.Now()+int64(time.Second))
	}
	return unreadable
}

// reloadSchedules reloads the schedules from the store after a commit was rolled back.
func (s *Stream) reloadSchedules() {
	if !s.schedulesChanged {
		return
	}
	for _, sc := range s.schedules {
		s.clock.StopTimer(&sc.timer)
	}
	s.schedules = nil
	s.recoverSchedules()
}

// recoverSchedules loads the schedules from the store. A schedule that has missed several firing times fires only
// once.
func (s *Stream) recoverSchedules() {
	if !s.Config().AllowMsgSchedules {
		return
	}
	kept := s.Messages.Consumers()
	for _, seq := range s.listScheduleCandidates() {
		if err := s.Messages.Load(seq, &s.scratch); s.retryIfUnreadable(&s.scheduleReloadTimer, err) {
			// Skip the cleanup below: until all schedules are loaded, it is not known which stored firing times are
			// obsolete.
			return
		} else if err != nil || len(s.scratch.Header) == 0 {
			continue
		}
		var h headers.Publish
		h.Parse(s.scratch.Header)
		if h.Schedule == nil {
			continue
		}
		if subj := string(s.scratch.Subject); s.Messages.SubjectState(subj).Last == seq {
			s.addSchedule(subj, seq, clock.UnixTime(s.scratch.Time), &h)
		}
	}
	// Remove the stored firing times of schedules whose messages were removed.
	inUse := make(map[string]bool)
	for _, sc := range s.schedules {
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
