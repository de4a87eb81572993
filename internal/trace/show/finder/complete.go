package finder

// This file has the rule for what the absence of a record proves: nothing, unless the history covers the time in which
// it would have been made. [I-20] [I-25]

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/trace/record/drops"
)

var errShortHistory = errors.New("the history, which knows of lost messages and deleted consumers, does not reach back that far")

// checkReach returns why the servers may have lost records of the streams from after the time since, or nil. Each
// server counts, because a stream may have been led by any, and a message may be dropped on any.
func (s *Search) checkReach(histories []drops.Coverage, since time.Time, streams ...string) error {
	for _, stream := range streams {
		if facts := s.streams[stream]; facts != nil && facts.memorySince.After(since) {
			return fmt.Errorf("stream %s is in memory, and its server has since restarted", stream)
		}
	}
	if slices.ContainsFunc(histories, func(c drops.Coverage) bool { return c.IsCut && c.Since.After(since) }) {
		return errShortHistory
	}
	return nil
}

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
	doubts := []error{s.checkReach(answer.Searched, since, slices.Sorted(maps.Keys(s.streams))...)}
	for _, d := range answer.Drops {
		doubts = append(doubts, s.checkUnlisted(&d, since, drops.Combine(answer.Searched, "").Restarted))
	}
	for _, err := range doubts {
		if err != nil {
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
		if !isSameStream && restarted.After(since) {
			return fmt.Errorf("stream %s was in memory, and a server has since restarted", d.Stream)
		}
	default:
		return fmt.Errorf("stream %s has since lost unhandled messages whose ids have no record", d.Stream)
	}
	return nil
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
