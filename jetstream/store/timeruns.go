package store

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"
	"time"
)

// maxSetbacks limits TimeRuns. Beyond it the smallest setback is forgotten, and the messages around it are found and
// expire as if they were in order.
const maxSetbacks = 64

// TimeRuns divides a stream's messages into runs, within which timestamps never decrease. There is only one run, unless
// a clock was set back, or a leader's clock was behind its predecessor's. Each run is searched and expires by itself,
// so that a timestamp from the future holds up no later message. [J-171]
type TimeRuns struct {
	setbacks []setback // in the order of their sequences; each begins a run
}

// setback is a sequence whose timestamp is below the previous one.
type setback struct {
	seq         uint64
	nanos       uint64 // by how much
	ageScanFrom uint64 // where the search for the run's messages that are older than max_age begins
}

// TimeFinder returns the first message from the sequence from to just before end whose timestamp is at or after
// unixNano, or end if there is none. Those sequences are one run.
type TimeFinder func(from, end uint64, unixNano int64) uint64

// Add records that the timestamps go from previous to next at the sequence seq. firstSeq is the stream's first
// sequence.
func (t *TimeRuns) Add(seq uint64, previous, next int64, firstSeq uint64) {
	if next < previous {
		t.addSetback(setback{seq, uint64(previous - next), seq}, firstSeq)
	}
}

func (t *TimeRuns) addSetback(b setback, firstSeq uint64) {
	if n := len(t.setbacks); n > 0 && t.setbacks[n-1].seq >= b.seq {
		return
	}
	t.setbacks = append(t.setbacks, b)
	t.DropBelow(firstSeq)
	if len(t.setbacks) > maxSetbacks {
		smallest := slices.MinFunc(t.setbacks, func(a, b setback) int { return cmp.Compare(a.nanos, b.nanos) })
		t.setbacks = slices.DeleteFunc(t.setbacks, func(b setback) bool { return b == smallest })
	}
}

// DropBelow forgets the runs that end before the stream's first sequence.
func (t *TimeRuns) DropBelow(firstSeq uint64) {
	t.setbacks = slices.DeleteFunc(t.setbacks, func(b setback) bool { return b.seq <= firstSeq })
}

// IsOrdered reports whether there is only one run.
func (t *TimeRuns) IsOrdered() bool { return len(t.setbacks) == 0 }

// bounds returns the first sequence of the ith run and the one after its last. nextSeq is the stream's next sequence.
func (t *TimeRuns) bounds(i int, nextSeq uint64) (from, end uint64) {
	if i > 0 {
		from = t.setbacks[i-1].seq
	}
	if i < len(t.setbacks) {
		return from, t.setbacks[i].seq
	}
	return from, nextSeq
}

// SeqByTime implements Stream.SeqByTime.
func (t *TimeRuns) SeqByTime(unixNano int64, nextSeq uint64, find TimeFinder) uint64 {
	for i := range len(t.setbacks) + 1 {
		from, end := t.bounds(i, nextSeq)
		if seq := find(from, end, unixNano); seq < end {
			return seq
		}
	}
	return nextSeq
}

// SeqAfterTime implements TimedStream.SeqAfterTime.
func (t *TimeRuns) SeqAfterTime(unixNano int64, nextSeq uint64, find TimeFinder) uint64 {
	for i := len(t.setbacks); ; i-- {
		from, end := t.bounds(i, nextSeq)
		seq := find(from, end, unixNano)
		if i == 0 || find(from, end, math.MinInt64) < seq {
			return seq
		}
	}
}

// AppendExpiredByMaxAge calls the function of that name for each run. The argument from is that of the first run.
func (t *TimeRuns) AppendExpiredByMaxAge(
	now int64, maxAge time.Duration, from *uint64, read func(seq uint64) (MessageExpiryInfo, bool), limit int, seqs []uint64, soonest int64,
) (aged []uint64, next int64) {
	for i := range len(t.setbacks) + 1 {
		if i > 0 {
			from = &t.setbacks[i-1].ageScanFrom
		}
		_, end := t.bounds(i, math.MaxUint64)
		seqs, soonest = AppendExpiredByMaxAge(now, maxAge, from, func(seq uint64) (MessageExpiryInfo, bool) {
			m, ok := read(seq)
			return m, ok && m.Seq < end
		}, limit, seqs, soonest)
	}
	return seqs, soonest
}

// AppendTo appends the encoding of the runs to b: the number of setbacks, and the sequence and size of each, as
// uvarints.
func (t *TimeRuns) AppendTo(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(t.setbacks)))
	for _, x := range t.setbacks {
		b = binary.AppendUvarint(binary.AppendUvarint(b, x.seq), x.nanos)
	}
	return b
}

// Decode reads what AppendTo has written. It sets v.Bad if that is malformed.
func (t *TimeRuns) Decode(v *Varints) {
	*t = TimeRuns{}
	for range v.Count(2) {
		seq := v.Uint()
		t.addSetback(setback{seq, v.Uint(), seq}, 0)
	}
}
