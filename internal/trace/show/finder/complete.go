package finder

// This file has the rule for doubts about a trace: they need a record of a loss that could concern it. [I-20] [I-25]

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// checkTraces adds an Unknown if a message with one of the trace ids may be lost without a record.
func (s *Search) checkTraces(ctx context.Context) {
	r := &s.result
	if r.IsEmpty() || (len(r.TraceIDs) == 0 && s.query.TraceID == "") {
		return
	}
	since := findBeginning(r.Messages, r.Drops)
	q := drops.Query{Reason: drops.Unlisted.String()}
	if len(r.TraceIDs) == 0 {
		q.Stream = s.query.Stream
	}
	if !since.IsZero() {
		q.Since = since.Add(-drops.MaxSpan)
	}
	answer := s.askForReason(ctx, q)
	for _, d := range answer.Drops {
		if err := s.checkUnlisted(&d, since, drops.Combine(answer.Searched, "").Restarted); err != nil {
			s.addUnknown(Unknown{What: UnknownTraces, Err: err})
		}
	}
}

// checkUnlisted returns why d may stand for messages from after the time since that are out of reach, or nil. restarted
// is when a server has last started.
func (s *Search) checkUnlisted(d *drops.Entry, since, restarted time.Time) error {
	facts := s.streams[d.Stream]
	isSameStream := facts != nil && !facts.created.After(since) && !facts.isInOtherDomain(d)
	switch {
	case d.Time.Add(d.LostIf.Span()).Before(since):
	case d.Stream == "":
		return errors.New("too many messages with headers have since been dropped for each to have a record")
	case d.LostIf == drops.IfRemoved:
		if !isSameStream || !facts.removedUpTo.Before(since) {
			return fmt.Errorf("stream %s may have since removed messages whose acknowledgements were only implied", d.Stream)
		}
	case d.LostIf == drops.IfRestarted:
		if (!isSameStream && restarted.After(since)) || (isSameStream && facts.mayHaveLostMemory(since)) {
			return fmt.Errorf("stream %s was in memory, and a server has since restarted", d.Stream)
		}
	default:
		return fmt.Errorf("stream %s has since lost unhandled messages whose ids have no record", d.Stream)
	}
	return nil
}

// mayHaveLostMemory reports whether a restart may have taken messages from after the given time out of the stream.
func (f *streamFacts) mayHaveLostMemory(since time.Time) bool {
	return f.memorySince.After(since) && (!f.isReplicated || !f.removedUpTo.Before(since))
}

// findBeginning returns the time of the oldest thing found, or zero if no time is known.
func findBeginning(messages []*Message, records []drops.Entry) time.Time {
	var times []time.Time
	for _, m := range messages {
		t := m.knownTime()
		if t.IsZero() && m.facts != nil {
			t = m.facts.created
		}
		times = append(times, t)
	}
	for _, d := range records {
		times = append(times, d.Time)
	}
	times = slices.DeleteFunc(times, time.Time.IsZero)
	if len(times) == 0 {
		return time.Time{}
	}
	return slices.MinFunc(times, time.Time.Compare)
}
