package stream

// This file counts the publishes that a stream has not stored, for the notes about it. The history of drops cannot,
// because it leaves records out. [I-15]

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
)

// maxRefusalKinds is for how many different reasons a stream counts refusals.
const maxRefusalKinds = 6

// tallyRefusal counts n messages that were dropped for a reason, with the error, which may be nil, that the publisher
// gets. It returns their entry, or nil if the reason is no refusal.
func (s *Stream) tallyRefusal(reason drops.Reason, err *api.Error, n int64) *diagnosis.PublishRefusal {
	if reason != drops.Duplicate && reason != drops.StreamLimits && reason != drops.StreamRefused && reason != drops.StreamNoInterest {
		return nil
	}
	now := clock.UnixTime(s.clock.Now())
	r := s.findRefusal(reason, err)
	if r.Count == 0 || now.Unix()-r.Last.Unix() >= int64(diagnosis.RoutineMemory/time.Second) {
		*r = diagnosis.PublishRefusal{Reason: reason, First: now}
	}
	r.Error = err
	r.Count = r.Count + uint64(n)
	r.Last = now
	r.LastSeq = s.lastSeq
	if reason == drops.StreamLimits { // lastSeq may include messages that the store refuses too
		r.LastSeq = s.Messages.State().LastSeq
	}
	return r
}

// isSameRefusal tells the store's errors apart, which share one code.
func isSameRefusal(a, b *api.Error) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.ErrCode == b.ErrCode && (a.ErrCode != api.ErrStreamStoreFailed.ErrCode || a.Description == b.Description)
}

// findRefusal returns the entry for a reason, or else an empty one, which may replace the one that has been quiet for
// longest.
func (s *Stream) findRefusal(reason drops.Reason, err *api.Error) *diagnosis.PublishRefusal {
	oldest := 0
	for i := range s.refusals {
		if r := &s.refusals[i]; r.Reason == reason && isSameRefusal(r.Error, err) {
			return r
		} else if r.Last.Before(s.refusals[oldest].Last) {
			oldest = i
		}
	}
	if len(s.refusals) == maxRefusalKinds {
		s.refusals = slices.Delete(s.refusals, oldest, oldest+1)
	}
	s.refusals = append(s.refusals, diagnosis.PublishRefusal{})
	return &s.refusals[len(s.refusals)-1]
}

// shiftRefusals keeps the ages of the refusals right after a step of the clock.
func (s *Stream) shiftRefusals(step time.Duration) {
	for i := range s.refusals {
		r := &s.refusals[i]
		clock.Shift(&r.First, step)
		clock.Shift(&r.Last, step)
		clock.Shift(&r.LastLost, step)
	}
}

// keepExample makes x the example of r, which may be nil. A retry does not displace a duplicate that was another
// message.
func keepExample(r *diagnosis.PublishRefusal, x *drops.Record) {
	if r != nil && x.IsOtherMessage() {
		r.Lost, r.LastLost = r.Lost+1, r.Last
	}
	if r != nil && (x.IsOtherMessage() || !r.Example.IsOtherMessage()) {
		r.Example = drops.Record{Detail: x.Detail, Comparison: x.Comparison, ErrorKind: x.ErrorKind, LastID: x.LastID}
		if x.From != nil {
			r.Example.From = new(*x.From) // the history changes its own
		}
	}
}

// selectNotedRefusals returns those of the refusals that a note can be about. One by a clock that was ahead would not
// age.
func (s *Stream) selectNotedRefusals(all []diagnosis.PublishRefusal) []diagnosis.PublishRefusal {
	if s.isForMQTT() {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(all), func(r diagnosis.PublishRefusal) bool {
		last := r.Last.UnixNano()
		return s.clock.IsFuture(last) || time.Duration(s.clock.Now()-last) >= diagnosis.RoutineMemory
	})
}
