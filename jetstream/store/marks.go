package store

import (
	"iter"
	"slices"
)

// Outcome says how a consumer has left a message behind without an acknowledgement. The values are stored.
type Outcome uint8

// The outcomes. The first two are failures: the message can be retried or dismissed.
const (
	OutcomeGivenUp        Outcome = 1 + iota // it has reached max_deliver
	OutcomeTerminated                        // a client has sent +TERM
	OutcomeDismissed                         // it had failed, and somebody has taken it off the list
	OutcomeRemovedPending                    // the stream removed it after its delivery
	OutcomeRemoved                           // the stream removed it before its delivery, unless a filter excluded it
	OutcomeSkipped                           // the consumer was moved past it
	OutcomeUnknown                           // it was left behind before the consumer had Marks

	numOutcomes
)

// IsFailure reports whether o is OutcomeGivenUp or OutcomeTerminated.
func (o Outcome) IsFailure() bool { return o == OutcomeGivenUp || o == OutcomeTerminated }

// The limits of Marks. Past them, the lowest ranges are forgotten. A range takes 24 bytes.
const (
	MaxFailedRanges = 1_000_000
	maxOtherRanges  = 250_000
	maxBriefRanges  = 1000

	maxFormerFilters      = 64
	maxFormerFiltersBytes = 64 << 10
)

// Mark gives a range of stream sequences one outcome. The zero value stands for no mark.
type Mark struct {
	First, Last uint64
	Deliveries  uint32 // of each message until it failed
	Outcome     Outcome
	IsRetried   bool // the failed messages are to be delivered again, or have been and are pending
}

// Len returns the number of sequences in m.
func (m Mark) Len() uint64 { return m.Last - m.First + 1 }

// Within returns the part of m from first to last, which must overlap it.
func (m Mark) Within(first, last uint64) Mark {
	m.First, m.Last = max(m.First, first), min(m.Last, last)
	return m
}

// FormerFilters are filter subjects that a consumer has had until an update.
type FormerFilters struct {
	Subjects []string
	Reached  uint64 // the consumer had passed this sequence by then
	LastSeq  uint64 // of the stream by then
}

// Marks has the messages that a consumer has left behind without an acknowledgement. So a message that is behind the
// consumer's position, was meant for it, and is neither pending nor marked, has been acknowledged. [J-183]
//
// Only Apply may change the Marks of a stored state. The zero value has none.
type Marks struct {
	// IsBrief is set if few ranges besides the failed ones are kept, because skipping messages is routine.
	IsBrief bool
	// HolesUpTo is the last sequence that may have been removed before the consumer was created.
	HolesUpTo uint64
	// Reached is the highest position that the consumer has had before a reset took it back.
	Reached uint64
	// MissedFrom is the first sequence ahead of the position whose message was meant for the consumer and is removed,
	// or 0. Such messages get their marks when the consumer passes them, so that a limit costs no change for each.
	MissedFrom uint64
	// GivenUpSince is when the consumer has last given up a message while it had no others, in Unix nanoseconds.
	GivenUpSince int64

	ForgottenUpTo uint64 // a message up to this sequence may have had a mark
	NumForgotten  uint64 // failed messages whose marks were forgotten

	FormerFilters []FormerFilters // the oldest first

	failed, others markList
	lastSeq        uint64 // no mark is above it
}

// Find returns the mark whose range has seq, or the zero value. It is on the hot path of acknowledgements.
func (m *Marks) Find(seq uint64) Mark {
	if seq > m.lastSeq {
		return Mark{}
	}
	return m.find(seq)
}

func (m *Marks) find(seq uint64) Mark {
	if x := m.failed.find(seq); x.Outcome != 0 {
		return x
	}
	return m.others.find(seq)
}

// Failed returns the parts of the failures from first to last, in order. The loop must not change m.
func (m *Marks) Failed(first, last uint64) iter.Seq[Mark] { return m.failed.within(first, last) }

// Others is like Failed, for the other outcomes.
func (m *Marks) Others(first, last uint64) iter.Seq[Mark] { return m.others.within(first, last) }

// Count returns the number of listed sequences with an outcome.
func (m *Marks) Count(o Outcome) uint64 { return m.failed.counts[o] + m.others.counts[o] }

// NumFailed returns the number of failed messages, with those that are no longer listed.
func (m *Marks) NumFailed() uint64 {
	return m.Count(OutcomeGivenUp) + m.Count(OutcomeTerminated) + m.NumForgotten
}

// NumRetried returns the number of messages whose mark has IsRetried set.
func (m *Marks) NumRetried() uint64 { return m.failed.numRetried }

// NumRanges returns the number of marks. m may be nil.
func (m *Marks) NumRanges() int {
	if m == nil {
		return 0
	}
	return m.failed.len + m.others.len
}

// Clone returns an independent copy. m may be nil.
func (m *Marks) Clone() *Marks {
	if m == nil {
		return nil
	}
	c := *m
	c.FormerFilters = slices.Clone(m.FormerFilters)
	c.failed, c.others = m.failed.clone(), m.others.clone()
	return &c
}

// MarkChange is one change to Marks.
type MarkChange struct {
	Kind    MarkChangeKind
	Mark    Mark
	Value   uint64
	Filters FormerFilters
	Marks   *Marks
}

// MarkChangeKind says what a MarkChange does. The values are stored.
type MarkChangeKind uint8

// The kinds of changes.
const (
	// SetMark replaces the marks in the range of Mark, or removes them if it has no Outcome.
	SetMark MarkChangeKind = 1 + iota
	// FillMark is SetMark for those sequences of the range that have no mark.
	FillMark
	// DropPending ends the wait for the pending messages up to the sequence Value, because the stream has removed them.
	DropPending
	// SkipPending is FillMark with OutcomeSkipped for each pending message.
	SkipPending
	// SetReached, SetMissedFrom, SetGivenUpSince and SetNumForgotten set that field to Value.
	SetReached
	SetMissedFrom
	SetGivenUpSince
	SetNumForgotten
	// AddFormerFilters adds Filters.
	AddFormerFilters
	// ReplaceMarks gives the state a copy of Marks. Until then it has none, and takes no other change.
	ReplaceMarks
)

// Apply applies a change of any kind but DropPending and ReplaceMarks. s is the state that m belongs to.
func (m *Marks) Apply(ch *MarkChange, s *ConsumerState) {
	switch ch.Kind {
	case SkipPending:
		for p := range s.EachPending {
			m.fill(Mark{First: p.StreamSeq, Last: p.StreamSeq, Outcome: OutcomeSkipped})
		}
	case SetMark:
		m.set(ch.Mark)
	case FillMark:
		m.fill(ch.Mark)
	case SetReached:
		m.Reached = ch.Value
	case SetMissedFrom:
		m.MissedFrom = ch.Value
	case SetGivenUpSince:
		m.GivenUpSince = int64(ch.Value)
	case SetNumForgotten:
		m.NumForgotten = ch.Value
	case AddFormerFilters:
		m.addFormerFilters(ch.Filters)
	}
}

// MarkRemoved returns the mark of a pending message that the stream has removed. One that had failed stays so.
func (m *Marks) MarkRemoved(seq uint64) Mark {
	if x := m.Find(seq); x.Outcome.IsFailure() {
		return Mark{First: seq, Last: seq, Deliveries: x.Deliveries, Outcome: x.Outcome}
	}
	return Mark{First: seq, Last: seq, Outcome: OutcomeRemovedPending}
}

func (m *Marks) set(x Mark) {
	m.failed.remove(x.First, x.Last)
	m.others.remove(x.First, x.Last)
	if x.Outcome == 0 {
		return
	}
	m.lastSeq = max(m.lastSeq, x.Last)
	if x.Outcome.IsFailure() {
		m.failed.insert(x)
	} else {
		m.others.insert(x)
	}
	m.applyLimits()
}

func (m *Marks) fill(x Mark) {
	taken := slices.AppendSeq(slices.Collect(m.Failed(x.First, x.Last)), m.Others(x.First, x.Last))
	slices.SortFunc(taken, compareMarks)
	next := x.First
	for _, t := range taken {
		if next < t.First {
			m.set(x.Within(next, t.First-1))
		}
		if t.Last == x.Last {
			return
		}
		next = t.Last + 1
	}
	m.set(x.Within(next, x.Last))
}

func (m *Marks) applyLimits() {
	for m.failed.len > MaxFailedRanges {
		m.NumForgotten += m.forgetFirst(&m.failed).Len()
	}
	for m.others.len > maxOtherRanges || (m.IsBrief && m.others.len > maxBriefRanges) {
		m.forgetFirst(&m.others)
	}
}

func (m *Marks) forgetFirst(l *markList) Mark {
	x := l.chunks[0][0]
	l.remove(x.First, x.Last)
	m.ForgottenUpTo = max(m.ForgottenUpTo, x.Last)
	return x
}

func (m *Marks) addFormerFilters(f FormerFilters) {
	m.FormerFilters = append(m.FormerFilters, f)
	size := 0
	for i, x := range slices.Backward(m.FormerFilters) {
		for _, s := range x.Subjects {
			size += len(s)
		}
		if size > maxFormerFiltersBytes || len(m.FormerFilters)-i > maxFormerFilters {
			m.ForgottenUpTo = max(m.ForgottenUpTo, x.LastSeq)
			m.FormerFilters = slices.Delete(m.FormerFilters, 0, i+1)
			return
		}
	}
}

// clamp forgets what is about the sequences above lastSeq, which other messages will get.
func (m *Marks) clamp(lastSeq uint64) {
	m.set(Mark{First: lastSeq + 1, Last: max(m.lastSeq, lastSeq+1)})
	m.Reached, m.ForgottenUpTo = min(m.Reached, lastSeq), min(m.ForgottenUpTo, lastSeq)
	for i := range m.FormerFilters {
		f := &m.FormerFilters[i]
		f.Reached, f.LastSeq = min(f.Reached, lastSeq), min(f.LastSeq, lastSeq)
	}
}

// ChangeMarks applies a change; see MarkingConsumer.
func (s *ConsumerState) ChangeMarks(ch *MarkChange) {
	switch {
	case ch.Kind == ReplaceMarks:
		s.Marks = ch.Marks.Clone()
	case s.Marks == nil:
	case ch.Kind == DropPending:
		for seq := s.firstPending(); seq != 0 && seq <= ch.Value; seq = s.firstPending() {
			s.Marks.set(s.Marks.MarkRemoved(seq))
			s.Ack(seq, false)
		}
	default:
		s.Marks.Apply(ch, s)
	}
}

// firstPending returns 0 if no message is pending.
func (s *ConsumerState) firstPending() uint64 {
	for p := range s.EachPending {
		return p.StreamSeq
	}
	return 0
}

// MarkingConsumer is a Consumer whose state may have Marks. Those of the file and memory stores implement it. The
// method is not part of Consumer, which other programs may implement.
type MarkingConsumer interface {
	Consumer
	// ChangeMarks changes ConsumerState.Marks.
	ChangeMarks(ch MarkChange)
}
