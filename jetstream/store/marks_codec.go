package store

import (
	"encoding/binary"
	"math"
)

// Marks and their changes are encoded with varints:
//
//	marks    | fields: n, value... | former filters: n, filters... | failed: n, mark... | others: n, mark... |
//	mark     | first, less the last of the mark before | last-first | outcome 1 | deliveries, for a failure |
//	filters  | reached | last sequence | subjects: n, (length, bytes)... |
//	change   | kind 1 | a mark, filters, marks or a value, as the kind says |
//
// A reader skips the fields that it does not know.

// retriedBit is set in the encoded outcome of a mark that has IsRetried set.
const retriedBit = 0x80

// AppendTo appends the encoding of m to b.
func (m *Marks) AppendTo(b []byte) []byte {
	isBrief := uint64(0)
	if m.IsBrief {
		isBrief = 1
	}
	fields := [...]uint64{isBrief, m.HolesUpTo, m.Reached, m.MissedFrom, uint64(m.GivenUpSince), m.ForgottenUpTo, m.NumForgotten}
	n := len(fields)
	for n > 0 && fields[n-1] == 0 {
		n--
	}
	b = binary.AppendUvarint(b, uint64(n))
	for _, x := range fields[:n] {
		b = binary.AppendUvarint(b, x)
	}
	b = binary.AppendUvarint(b, uint64(len(m.FormerFilters)))
	for _, f := range m.FormerFilters {
		b = appendFormerFilters(b, f)
	}
	for _, l := range [...]*markList{&m.failed, &m.others} {
		b = binary.AppendUvarint(b, uint64(l.len))
		last := uint64(0)
		for x := range l.within(0, math.MaxUint64) {
			b, last = appendMark(b, x, last), x.Last
		}
	}
	return b
}

// Marks reads what Marks.AppendTo has written.
func (v *Varints) Marks() *Marks {
	m := new(Marks)
	var isBrief, givenUpSince uint64
	fields := [...]*uint64{&isBrief, &m.HolesUpTo, &m.Reached, &m.MissedFrom, &givenUpSince, &m.ForgottenUpTo, &m.NumForgotten}
	for i := range v.Count(1) {
		x := v.Uint()
		if i < len(fields) {
			*fields[i] = x
		}
	}
	m.IsBrief, m.GivenUpSince = isBrief != 0, int64(givenUpSince)
	for range v.Count(3) {
		m.addFormerFilters(v.formerFilters())
	}
	for _, isFailure := range [...]bool{true, false} {
		last := uint64(0)
		for range v.Count(3) {
			x := v.mark(last)
			if v.Bad || x.Outcome == 0 || x.Outcome.IsFailure() != isFailure {
				v.fail()
				return m
			}
			m.set(x)
			last = x.Last
		}
	}
	return m
}

func appendMark(b []byte, x Mark, after uint64) []byte {
	b = binary.AppendUvarint(binary.AppendUvarint(b, x.First-after), x.Last-x.First)
	if !x.Outcome.IsFailure() {
		return append(b, byte(x.Outcome))
	}
	code := byte(x.Outcome)
	if x.IsRetried {
		code |= retriedBit
	}
	return binary.AppendUvarint(append(b, code), uint64(x.Deliveries))
}

func (v *Varints) mark(after uint64) (x Mark) {
	x.First = after + v.Uint()
	x.Last = x.First + v.Uint()
	code := v.Byte()
	x.Outcome = Outcome(code &^ retriedBit)
	if x.Outcome.IsFailure() {
		x.IsRetried, x.Deliveries = code&retriedBit != 0, uint32(v.Uint())
	}
	if x.First <= after || x.Last < x.First || x.Outcome >= numOutcomes {
		v.fail()
	}
	return x
}

func appendFormerFilters(b []byte, f FormerFilters) []byte {
	b = binary.AppendUvarint(binary.AppendUvarint(b, f.Reached), f.LastSeq)
	b = binary.AppendUvarint(b, uint64(len(f.Subjects)))
	for _, s := range f.Subjects {
		b = AppendText(b, s)
	}
	return b
}

func (v *Varints) formerFilters() FormerFilters {
	f := FormerFilters{Reached: v.Uint(), LastSeq: v.Uint()}
	for range v.Count(1) {
		f.Subjects = append(f.Subjects, v.Text())
	}
	return f
}

// AppendMarkChange applies a change to the Marks of s, and appends its encoding to b.
func (s *ConsumerState) AppendMarkChange(b []byte, ch *MarkChange) []byte {
	s.ChangeMarks(ch)
	b = append(b, byte(ConsumerMark), byte(ch.Kind))
	switch ch.Kind {
	case SetMark, FillMark:
		return appendMark(b, ch.Mark, 0)
	case AddFormerFilters:
		return appendFormerFilters(b, ch.Filters)
	case ReplaceMarks:
		return ch.Marks.AppendTo(b)
	}
	return binary.AppendUvarint(b, ch.Value)
}

func (v *Varints) markChange() (ch MarkChange) {
	ch.Kind = MarkChangeKind(v.Byte())
	switch ch.Kind {
	case SetMark, FillMark:
		ch.Mark = v.mark(0)
	case AddFormerFilters:
		ch.Filters = v.formerFilters()
	case ReplaceMarks:
		ch.Marks = v.Marks()
	case DropPending, SkipPending, SetReached, SetMissedFrom, SetGivenUpSince, SetNumForgotten:
		ch.Value = v.Uint()
	default:
		v.fail()
	}
	return ch
}
