package store

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

func newMarkedState() *ConsumerState { return &ConsumerState{Marks: new(Marks)} }

// Marks say the same as a table with an entry for each sequence, also after their changes are replayed or their state
// is decoded. [J-183]
func TestMarksMatchATable(t *testing.T) {
	const lastSeq = 5000 // enough for several chunks
	from, to := testutil.SeedRange(5)
	for seed := from; seed < to; seed++ {
		r := rand.New(rand.NewPCG(seed, 0))
		s, replayed := newMarkedState(), newMarkedState()
		var table [lastSeq + 1]Mark
		for step := range 20_000 {
			x := Mark{First: 1 + r.Uint64N(lastSeq), Outcome: Outcome(r.IntN(int(numOutcomes)))}
			x.Last = x.First
			if r.IntN(200) == 0 {
				x.Last = min(x.First+r.Uint64N(300), lastSeq)
			}
			if x.Outcome.IsFailure() {
				x.Deliveries, x.IsRetried = 1+r.Uint32N(2), r.IntN(4) == 0
			}
			ch := MarkChange{Kind: []MarkChangeKind{SetMark, SetMark, FillMark}[r.IntN(3)], Mark: x}
			testutil.Check(t, replayed.Replay(s.AppendMarkChange(nil, &ch)))
			for seq := x.First; seq <= x.Last; seq++ {
				if ch.Kind == SetMark || table[seq].Outcome == 0 {
					table[seq] = Mark{Deliveries: x.Deliveries, Outcome: x.Outcome, IsRetried: x.IsRetried}
				}
			}
			if step%2000 == 1999 {
				expectMarks(t, s.Marks, table[:])
			}
		}
		var decoded ConsumerState
		testutil.Must(decoded.Decode(s.AppendState(nil)))
		for _, m := range []*Marks{replayed.Marks, decoded.Marks, s.Marks.Clone()} {
			expectMarks(t, m, table[:])
		}
	}
}

func expectMarks(t *testing.T, m *Marks, table []Mark) {
	t.Helper()
	var numFailed, numRetried uint64
	numRanges := 0
	for seq := 1; seq < len(table); seq++ {
		got, want := m.Find(uint64(seq)), table[seq]
		got.First, got.Last = 0, 0
		if got != want {
			t.Fatalf("sequence %d has %+v, want %+v", seq, got, want)
		}
		if want.Outcome != 0 && want != table[seq-1] {
			numRanges++
		}
		if want.Outcome.IsFailure() {
			numFailed++
		}
		if want.IsRetried {
			numRetried++
		}
	}
	if m.NumFailed() != numFailed || m.NumRetried() != numRetried || m.NumRanges() != numRanges {
		t.Fatalf("%d failed and %d retried in %d ranges, want %d, %d and %d", m.NumFailed(), m.NumRetried(), m.NumRanges(), numFailed, numRetried, numRanges)
	}
}

// Past the limit, the oldest failed messages are counted but not listed. Other marks push out none of them. [J-183]
func TestOldestFailuresAreOnlyCounted(t *testing.T) {
	const numExtra = 10
	s := newMarkedState()
	for i := range uint64(MaxFailedRanges + numExtra) {
		s.ChangeMarks(&MarkChange{Kind: SetMark, Mark: Mark{First: 4*i + 1, Last: 4*i + 2, Deliveries: 1, Outcome: OutcomeGivenUp}})
		s.ChangeMarks(&MarkChange{Kind: SetMark, Mark: Mark{First: 4*i + 3, Last: 4*i + 3, Outcome: OutcomeRemoved}})
	}
	var decoded ConsumerState
	testutil.Must(decoded.Decode(s.AppendState(nil)))
	for _, m := range []*Marks{s.Marks, decoded.Marks} {
		listed := slices.Collect(m.Failed(1, math.MaxUint64))
		if len(listed) != MaxFailedRanges || listed[0].First != 4*numExtra+1 {
			t.Errorf("%d ranges are listed, from %+v on", len(listed), listed[0])
		}
		if m.NumFailed() != 2*(MaxFailedRanges+numExtra) || m.NumForgotten != 2*numExtra {
			t.Errorf("%d have failed, and %d of them are not listed", m.NumFailed(), m.NumForgotten)
		}
		for x := range m.Others(1, m.ForgottenUpTo) {
			t.Fatalf("%+v is kept, but all up to %d are called forgotten", x, m.ForgottenUpTo)
		}
	}
}

// A reset keeps the marks, and a failed message stays so when the stream removes it during its retry. [J-183]
func TestMarksOutlastResetAndRemoval(t *testing.T) {
	s := newMarkedState()
	s.Deliver(Delivery{ConsumerSeq: 1, StreamSeq: 1, Count: 1}, false)
	s.Deliver(Delivery{ConsumerSeq: 2, StreamSeq: 2, Count: 1}, false)
	s.ChangeMarks(&MarkChange{Kind: SetMark, Mark: Mark{First: 1, Last: 1, Deliveries: 3, Outcome: OutcomeGivenUp, IsRetried: true}})
	s.ChangeMarks(&MarkChange{Kind: DropPending, Value: 2})
	if s.NumPending() != 0 {
		t.Errorf("%d messages are pending", s.NumPending())
	}
	s.Reset(ConsumerState{})
	expectMarks(t, s.Marks, []Mark{{}, {Deliveries: 3, Outcome: OutcomeGivenUp}, {Outcome: OutcomeRemovedPending}, {}})
}
