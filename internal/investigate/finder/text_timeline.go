package finder

import (
	"cmp"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/trace/timeline"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/trace"
)

// maxTimelines is the number of found messages up to which each is drawn. A longer result is a list.
const maxTimelines = 3

var attemptEnds = map[api.AttemptEnd]timeline.End{
	api.AttemptOpen: timeline.NoAnswerYet, api.AttemptAcknowledged: timeline.Acknowledged, api.AttemptRefused: timeline.Refused,
	api.AttemptTimedOut: timeline.TimedOut, api.AttemptTerminated: timeline.Termination,
}

var failureEnds = map[string]timeline.End{api.FailedByNak: timeline.Refused, api.FailedByTimeout: timeline.TimedOut}

// writeTimelines draws the found messages that have consumers. Those of a trace id share a picture. [D-44]
func (t *resultText) writeTimelines() {
	messages := buildTimelines(t.result.Messages, t.now)
	var pictures [][]*timeline.Message
	switch {
	case t.query.TraceID != "" && len(messages) <= timeline.MaxMessages:
		slices.SortStableFunc(messages, func(a, b *timeline.Message) int { return a.Published.Compare(b.Published) })
		pictures = append(pictures, messages)
	case len(messages) <= maxTimelines:
		pictures = slices.Collect(slices.Chunk(messages, 1))
	}
	for _, picture := range pictures {
		if timeline.Summarize(picture).Consumers > 0 {
			t.WriteString("\n")
			_ = timeline.WriteText(t, picture, "") // a strings.Builder does not fail
		}
	}
}

// buildTimelines returns a timeline for each original. Each of the found messages must be followed by its copies.
func buildTimelines(found []*Message, now time.Time) (messages []*timeline.Message) {
	type place struct {
		stream string
		seq    uint64
	}
	byPlace := make(map[place]*timeline.Stored)
	for _, m := range found {
		s := m.buildStored()
		if o := m.CopyOf; o != nil && !o.External && byPlace[place{o.Stream, o.Seq}] != nil {
			s.CopiedBy, s.CopyState = trace.LifeSource, timeline.Handled
			origin := byPlace[place{o.Stream, o.Seq}]
			origin.Copies = append(origin.Copies, s)
		} else {
			messages = append(messages, &timeline.Message{Subject: m.Subject, Published: m.Time, Age: m.measureAge(now), Stored: []*timeline.Stored{s}})
		}
		byPlace[place{m.Stream, m.Seq}] = s
	}
	return messages
}

// measureAge returns the time since m was stored, by the stream's clock if its server tells that.
func (m *Message) measureAge(now time.Time) time.Duration {
	if m.Time.IsZero() {
		return 0
	}
	return cmp.Or(m.now, now).Sub(m.Time)
}

func (m *Message) buildStored() *timeline.Stored {
	s := &timeline.Stored{Stream: m.Stream, Seq: m.Seq, Time: m.Time, ListsConsumers: m.listsAllConsumers()}
	s.HasTimeOfOrigin = m.CopyOf != nil && m.CopyOf.Mirror
	for i := range m.Consumers {
		c := &m.Consumers[i]
		if state, matches := m.judgeConsumer(c); matches {
			s.Consumers = append(s.Consumers, buildConsumer(c, state))
		}
	}
	for _, c := range m.MissingCopies {
		if len(c.Filters) == 0 && !c.BeforeStart {
			s.Copies = append(s.Copies, &timeline.Stored{Stream: c.Stream, CopiedBy: trace.LifeCopy, CopyState: timeline.Untold})
		}
	}
	if m.Removal != nil {
		mark := timeline.Mark{Type: trace.LifeRemove, Time: m.RemovedAt}
		if m.RemovedBy != api.RemovedByUnknown {
			mark.Detail = string(m.RemovedBy)
		}
		s.Marks = append(s.Marks, mark)
	}
	return s
}

// judgeConsumer returns how far c has come with m, and reports whether c was to get it.
func (m *Message) judgeConsumer(c *api.ConsumerMessageState) (state timeline.State, matches bool) {
	isGone := m.Removal != nil || m.Damaged
	switch c.State {
	case api.StateFiltered, api.StateBeforeStart:
		return 0, false
	case api.StateAcknowledged:
		return timeline.Handled, true
	case api.StateTerminated:
		return timeline.Terminated, true
	case api.StateMaxDeliveries:
		return timeline.GivenUp, true
	case api.StateWaiting:
		switch {
		case !isGone:
			return timeline.Waiting, true
		case !c.Uncertain && !m.Damaged:
			return timeline.Lost, c.Missed // otherwise a newer value has replaced it, as configured
		}
	case api.StateUnacknowledged:
		switch n := len(c.Attempts); {
		case isGone:
		case n > 0 && c.Attempts[n-1].End != api.AttemptOpen:
			return timeline.Waiting, true
		default:
			return timeline.Working, true
		}
	}
	return timeline.Untold, true
}

func buildConsumer(c *api.ConsumerMessageState, state timeline.State) *timeline.Consumer {
	built := &timeline.Consumer{Name: c.Name, IsPush: c.Push, State: state}
	built.IsHeldBack = c.State == api.StateWaiting && c.Detail != ""
	if c.Time != nil && c.State != api.StateUnacknowledged {
		built.Settled = *c.Time
	}
	for _, a := range c.Attempts {
		attempt := timeline.Attempt{Number: a.Delivery, Start: a.Start, End: timeline.EndUnknown, IsAckDenied: a.AckDenied}
		if end, ok := attemptEnds[a.End]; ok {
			attempt.End = end
		} else if end, ok := failureEnds[c.LastFailure]; ok && a.End == api.AttemptGivenUp {
			attempt.End = end
		}
		if a.Client != nil {
			attempt.Client = timeline.Client{Name: a.Client.Name, User: a.Client.User, Server: a.Client.Server}
		}
		if !a.Start.IsZero() && a.Duration > 0 && a.End != api.AttemptOpen {
			attempt.Ended = a.Start.Add(a.Duration)
		}
		if a.AcknowledgedAfter > 0 && !a.Start.IsZero() {
			attempt.LateEnd, attempt.LateEnded = timeline.Acknowledged, a.Start.Add(a.AcknowledgedAfter)
			built.Settled = cmp.Or(built.Settled, attempt.LateEnded)
		}
		built.Attempts = append(built.Attempts, attempt)
	}
	return built
}
