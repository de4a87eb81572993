package event

// Before store format 10, a consumer's state had no marks, and only the saved outcomes told how it had left messages
// behind. They still have to while a cluster is being upgraded. This file converts between the two. [J-183]

import (
	"math"

	"github.com/midge-nats/midge/jetstream/store"
)

// savedMarks is what saved outcomes have in place of store.Marks, besides the endings.
type savedMarks struct {
	unknown   SeqRanges // what was finished in an unknown way
	abandoned SeqRanges // pending messages that a purge or reset has dropped

	skippedUpTo uint64 // up to here, a stored message may have been passed although it matches the filter
	missedUpTo  uint64 // up to here, a message may have been removed while it waited
}

// describeMarks returns what is to be saved of the consumer's marks, in at most limit ranges.
func (o *Observer) describeMarks(missedUpTo uint64, limit int) savedMarks {
	st, m := o.consumer.State(), o.consumer.Marks()
	s := savedMarks{missedUpTo: missedUpTo, unknown: SeqRanges{forgottenUpTo: m.ForgottenUpTo}}
	if st.Marks != nil { // nobody needs them
		s.unknown.forgottenUpTo = st.Delivered.Stream
		return s
	}
	for x := range m.Failed(1, math.MaxUint64) {
		s.unknown.add(x.First, x.Last, limit)
	}
	for x := range m.Others(1, math.MaxUint64) {
		s.unknown.add(x.First, x.Last, limit)
		if x.Outcome == store.OutcomeRemoved {
			s.missedUpTo = max(s.missedUpTo, x.Last)
		} else if x.Outcome == store.OutcomeSkipped {
			s.skippedUpTo = x.Last
		}
	}
	if n := len(m.FormerFilters); n > 0 {
		s.skippedUpTo = max(s.skippedUpTo, m.FormerFilters[n-1].Reached)
	}
	return s
}

// inferMarks adds to m what s and the state st know of the messages from startSeq on. s may be zero.
func (s *saved) inferMarks(m *store.Marks, st *store.ConsumerState, startSeq uint64) {
	change := func(kind store.MarkChangeKind, x store.Mark) {
		x.First, x.Last = max(x.First, startSeq, 1), min(x.Last, st.Delivered.Stream)
		if x.First <= x.Last {
			m.Apply(&store.MarkChange{Kind: kind, Mark: x}, st)
		}
	}
	fill := func(spans []store.SeqSpan, upTo uint64, o store.Outcome) {
		for _, span := range spans {
			for r := range span.Ranges {
				change(store.FillMark, store.Mark{First: r.First, Last: min(r.Last, upTo), Outcome: o})
			}
		}
	}
	fill(s.Passed.ranges, s.skippedUpTo, store.OutcomeSkipped)
	fill(s.Passed.ranges, s.missedUpTo, store.OutcomeRemoved)
	forgottenUpTo := max(s.unknown.forgottenUpTo, s.abandoned.forgottenUpTo, s.EndingsForgottenUpTo, min(s.Passed.forgottenUpTo, s.skippedUpTo))
	unknown := []store.SeqSpan{{First: 1, Last: forgottenUpTo}, {First: s.Delivered.Stream + 1, Last: st.Delivered.Stream}}
	for _, r := range s.pending {
		unknown = append(unknown, store.SeqSpan{First: r.First, Last: r.Last})
	}
	for _, spans := range [...][]store.SeqSpan{unknown, s.unknown.ranges, s.abandoned.ranges} {
		fill(spans, math.MaxUint64, store.OutcomeUnknown)
	}
	m.HolesUpTo = max(m.HolesUpTo, s.Passed.forgottenUpTo, s.missedUpTo)

	outcomes := map[End]store.Outcome{
		{}: store.OutcomeUnknown, {Kind: GivenUp}: store.OutcomeGivenUp,
		{Kind: Terminated}: store.OutcomeTerminated, {Kind: Removed}: store.OutcomeRemovedPending,
	}
	set := func(seq, deliveries uint64, o store.Outcome) {
		if !o.IsFailure() {
			deliveries = 0
		}
		change(store.SetMark, store.Mark{First: seq, Last: seq, Deliveries: uint32(min(deliveries, math.MaxUint32)), Outcome: o})
	}
	for _, e := range s.Endings {
		set(e.Seq, e.Deliveries, outcomes[e.End])
	}
	for seq, count := range st.Redelivered { // only giving up leaves the count of a message that is not pending
		set(seq, count, store.OutcomeGivenUp)
	}
	for p := range st.EachPending {
		set(p.StreamSeq, 0, 0)
	}
}
