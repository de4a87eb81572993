package stream

import (
	"bytes"
	"errors"
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/protocol"
)

// checkSchedule validates the headers of a message that defines or cancels a schedule.
func (in *ingester) checkSchedule(p *incomingMessage, c *api.StreamConfig) *api.Error {
	h := &p.headers
	if !c.AllowMsgSchedules {
		return api.ErrMessageSchedulesDisabled
	}
	if h.Schedule == nil {
		return checkScheduleCancel(p)
	}
	switch _, err := headers.ParseSchedule(string(h.Schedule), h.ScheduleZone); {
	case errors.Is(err, headers.ErrTimeZone):
		return api.ErrMessageSchedulesTimeZoneInvalid
	case err != nil:
		return api.ErrMessageSchedulesPatternInvalid
	}
	if h.ScheduleTTL != nil {
		if _, ok := in.parseTTL(h.ScheduleTTL); !ok {
			return api.ErrMessageSchedulesTTLInvalid
		}
	}
	if h.ScheduleRollup != nil && !bytes.EqualFold(h.ScheduleRollup, rollupSub) {
		return api.ErrMessageSchedulesRollupInvalid
	}
	if h.ScheduleTTL != nil && !c.AllowMsgTTL {
		return api.ErrMessageTTLDisabled
	}
	if err := in.checkScheduleSubjects(string(p.subject), h); err != nil {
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
func (in *ingester) checkScheduleSubjects(schedSubj string, h *headers.Publish) *api.Error {
	s := in.stream
	target, source := string(h.ScheduleTarget), string(h.ScheduleSource)
	hasSource := h.ScheduleSource != nil
	isValid := func(subj string) bool {
		return subject.ValidLiteral(subj) && subj != schedSubj && len(subj) <= s.Env.Broker.MaxSubjectLen()
	}
	switch {
	case !isValid(target):
		return api.ErrMessageSchedulesTargetInvalid
	case hasSource && (!isValid(source) || source == target):
		return api.ErrMessageSchedulesSourceInvalid
	case !in.hasSubject(target) || string(in.transformSubject(h.ScheduleTarget)) == schedSubj:
		return api.ErrMessageSchedulesTargetInvalid
	case hasSource && !in.hasSubject(source):
		return api.ErrMessageSchedulesSourceInvalid
	}
	return nil
}

// hasSubject reports whether a literal subject matches one of the stream's subjects.
func (in *ingester) hasSubject(subj string) bool {
	return slices.ContainsFunc(in.stream.Config().Subjects, func(own string) bool { return subject.Matches(subj, own) })
}

// checkScheduleCancel validates the headers of a published message that cancels a schedule.
func checkScheduleCancel(p *incomingMessage) *api.Error {
	h := &p.headers
	if !h.EndsSchedule() || bytes.Equal(h.Scheduler, p.subject) || !subject.ValidLiteral(h.Scheduler) {
		return api.ErrMessageSchedulesSchedulerInvalid
	}
	return nil
}

// checkScheduleEnd sets p.endedSchedule for a message that ends a schedule. It returns an error if the subject that the
// message names has another kind of message. A mirror or source removes the schedule only if it applies rollups.
func (in *ingester) checkScheduleEnd(p *incomingMessage, c *api.StreamConfig) *api.Error {
	name := p.headers.Scheduler
	if p.copyOf.Source != nil {
		if !c.AllowRollup || c.DenyPurge {
			return nil
		}
		name, _ = p.copyOf.Source.MapSubject(name) // nil if the schedule was not copied
	}
	if !subject.ValidLiteral(name) {
		return nil
	}
	in.appendAccepted()
	subj := in.findStoredSubject(name)
	switch {
	case !in.hasMessages(subj):
		return nil
	case !in.endsWithSchedule(subj), subj == string(p.subject) && p.takes(stepValidate):
		return api.ErrMessageSchedulesSchedulerInvalid
	}
	p.endedSchedule = subj
	if subj != string(name) && p.takes(stepValidate) { // mirrors and sources know only the stored subject
		p.header = protocol.AppendWithHeader(nil, p.header, "Nats-Scheduler", subj)
	}
	return nil
}

// findStoredSubject returns the subject that a header of a schedule means. That is the named one if it has messages.
// Otherwise it is the one under which the stream stores what is published to the named one.
func (in *ingester) findStoredSubject(name []byte) string {
	if in.stream.transform == nil || in.hasMessages(string(name)) {
		return string(name)
	}
	return string(in.transformSubject(name))
}

// hasMessages reports whether the store, or the atomic batch being checked, has a message on a literal subject.
func (in *ingester) hasMessages(subj string) bool {
	return (in.staging != nil && in.staging.subjects[subj]) || in.lastSeqFor([]byte(subj)) > 0
}

// endsWithSchedule reports whether the last message on a subject defines a schedule.
func (in *ingester) endsWithSchedule(subj string) bool {
	s := in.stream
	if in.staging != nil && in.staging.subjects[subj] {
		return in.staging.schedules[subj]
	}
	return s.scheduler.bySubject[subj] != nil || (s.Messages.LastFor(subj, 0, &s.scratch) == nil && definesSchedule(&s.scratch))
}
