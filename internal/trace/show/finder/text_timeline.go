package finder

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/judge/timeline"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/trace"
)

// maxTimelines is the number of found messages up to which each is drawn. A longer result is a list.
const maxTimelines = 3

// writeTimelines draws the found messages that have consumers. Those of a trace id share a picture. [D-44]
func (t *resultText) writeTimelines() {
	messages := buildTimelines(t.result.Messages, t.now)
	var pictures [][]*timeline.Message
	switch {
	case (t.query.TraceID != "" || len(t.result.TraceIDs) == 1) && len(messages) <= timeline.MaxMessages:
		slices.SortStableFunc(messages, func(a, b *timeline.Message) int { return a.Published.Compare(b.Published) })
		pictures = append(pictures, messages)
	case len(messages) <= maxTimelines:
		pictures = slices.Collect(slices.Chunk(messages, 1))
	}
	for _, picture := range pictures {
		if h := timeline.Summarize(picture); h.Consumers > 0 {
			t.WriteString("\n")
			_ = timeline.WriteText(t, picture, "") // a strings.Builder does not fail
		} else if h.Status != outcome.Done {
			t.WriteString("\n" + wording.Escape(h.Text.String()) + "\n")
		}
	}
	if len(pictures) == 0 && len(messages) > 0 {
		t.WriteString("\n" + countStatuses(messages) + "\n")
	}
}

// countStatuses returns a sentence that counts the messages by their status, the worst first.
func countStatuses(messages []*timeline.Message) string {
	counts := make(map[outcome.Status]int)
	for _, m := range messages {
		counts[m.Headline().Status]++
	}
	var parts []string
	for _, status := range []outcome.Status{outcome.Failed, outcome.UnderWay, outcome.Unknown, outcome.Done} {
		if counts[status] > 0 {
			parts = append(parts, wording.Thousands(counts[status])+" "+status.Label())
		}
	}
	return "Of the messages in streams: " + strings.Join(parts, ", ") + "."
}

// buildTimelines returns a timeline for each original. Each of the found messages must be followed by its copies.
func buildTimelines(found []*Message, now time.Time) (messages []*timeline.Message) {
	byPlace := make(map[position]*timeline.Stored)
	for _, m := range found {
		s := m.buildStored()
		if o := m.CopyOf; o != nil && !o.External && byPlace[position{o.Stream, o.Seq}] != nil {
			s.CopiedBy = trace.LifeSource
			origin := byPlace[position{o.Stream, o.Seq}]
			origin.Copies = append(origin.Copies, s)
		} else {
			built := &timeline.Message{Subject: m.Subject, ID: m.ID, Published: m.Time, Age: m.measureAge(now), Stored: []*timeline.Stored{s}}
			built.Context, _ = trace.ParseTraceparent(m.Traceparent)
			messages = append(messages, built)
		}
		byPlace[position{m.Stream, m.Seq}] = s
	}
	for _, m := range found {
		m.addMissingCopies(byPlace[position{m.Stream, m.Seq}])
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

// addMissingCopies adds to s the copies of m that were not found, unless their streams do not want them.
func (m *Message) addMissingCopies(s *timeline.Stored) {
	if m.CopiedElsewhere {
		s.Copies = append(s.Copies, &timeline.Stored{CopiedBy: trace.LifeCopy, Missing: outcome.CopyElsewhere})
	}
	if m.facts == nil {
		return
	}
	for _, stream := range m.facts.copiedTo {
		if m.isCopyFrom(stream) || slices.ContainsFunc(s.Copies, func(c *timeline.Stored) bool { return c.Stream == stream }) {
			continue
		}
		copied := &timeline.Stored{Stream: stream, CopiedBy: trace.LifeCopy, Missing: outcome.CopyUnknown}
		if i := slices.IndexFunc(m.MissingCopies, func(c outcome.MissingCopy) bool { return c.Stream == stream }); i >= 0 {
			copied.Missing = m.MissingCopies[i].Judge()
			if d := m.MissingCopies[i].Discarded; d != nil {
				copied.DiscardedBy = d.Reason
			}
		}
		if copied.Missing != 0 {
			s.Copies = append(s.Copies, copied)
		}
	}
}

func (m *Message) buildStored() *timeline.Stored {
	s := &timeline.Stored{
		Stream: m.Stream, Seq: m.Seq, Time: m.Time, HasTimeOfOrigin: m.CopyOf != nil && m.CopyOf.Mirror,
		ListsConsumers: m.ListsAllConsumers() && !m.MayBeAbandoned() && !m.Abandoned,
		IsWorkQueue:    m.IsWorkQueue, IsDamaged: m.Damaged, IsSchedule: m.Schedule, HasEffect: m.hasEffect,
	}
	for i := range m.Consumers {
		if state := m.JudgeConsumer(&m.Consumers[i]); state != 0 {
			s.Consumers = append(s.Consumers, buildConsumer(&m.Consumers[i], state))
		}
	}
	switch {
	case m.Removal == nil:
	case m.HasFired():
		s.Marks = []timeline.Mark{{Type: trace.LifeFire, Time: m.RemovedAt}}
	case m.RemovedBy == api.RemovedByUnknown:
		s.Marks = []timeline.Mark{{Type: trace.LifeRemove}}
	default:
		s.Marks = []timeline.Mark{{Type: trace.LifeRemove, Time: m.RemovedAt, Detail: string(m.RemovedBy)}}
	}
	return s
}

func buildConsumer(c *api.ConsumerMessageState, state outcome.Code) *timeline.Consumer {
	built := &timeline.Consumer{Name: c.Name, State: state}
	if c.Time != nil && c.State != api.StateUnacknowledged {
		built.Settled = *c.Time
	}
	for _, a := range c.Attempts {
		attempt := timeline.Attempt{Number: a.Delivery, Start: a.Start, End: outcome.JudgeAttempt(&a, c), IsAckDenied: a.AckDenied}
		if a.Client != nil {
			attempt.Client = timeline.Client(*a.Client)
		}
		if !a.Start.IsZero() && a.Duration > 0 && a.End != api.AttemptOpen {
			attempt.Ended = a.Start.Add(a.Duration)
		}
		if a.AcknowledgedAfter > 0 && !a.Start.IsZero() {
			attempt.LateEnd, attempt.LateEnded = outcome.Acknowledged, a.Start.Add(a.AcknowledgedAfter)
			built.Settled = cmp.Or(built.Settled, attempt.LateEnded)
		}
		built.Attempts = append(built.Attempts, attempt)
	}
	return built
}
