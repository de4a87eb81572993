package storetest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/midge-nats/midge/jetstream/store"
)

// Open opens a store for one test. The place argument identifies where the store keeps its data: a second call with the
// same place must reopen the same stream, unless Options.Volatile is set.
type Open func(t testing.TB, place string, limits store.Limits, first uint64) store.TimedStream

// Options describes the store under test.
type Options struct {
	Open Open
	// Size returns the number of bytes that the store counts for a message with parts of these lengths.
	Size     func(subject, header, payload int) uint64
	Volatile bool // the store keeps nothing after Close
}

// Run runs the whole suite.
func Run(t *testing.T, o Options) {
	t.Run("Random", func(t *testing.T) { testRandom(t, o) })
	t.Run("Views", func(t *testing.T) { testViews(t, o) })
	t.Run("Empty", func(t *testing.T) { testEmpty(t, o) })
	t.Run("Atomic", func(t *testing.T) { testAtomic(t, o) })
	t.Run("DiscardNew", func(t *testing.T) { testDiscardNew(t, o) })
	t.Run("DeferSubjectTrim", func(t *testing.T) { testDeferSubjectTrim(t, o) })
	t.Run("LargeRollup", func(t *testing.T) { testLargeRollup(t, o) })
	t.Run("Expired", func(t *testing.T) { testExpired(t, o) })
	t.Run("ExpiredInSteps", func(t *testing.T) { testExpiredInSteps(t, o) })
	t.Run("ReplacedTTLs", func(t *testing.T) { testReplacedTTLs(t, o) })
	t.Run("TimesOutOfOrder", func(t *testing.T) { testTimesOutOfOrder(t, o) })
	t.Run("ByTime", func(t *testing.T) { testSeqByTime(t, o) })
	t.Run("Errors", func(t *testing.T) { testReadErrors(t, o) })
	t.Run("Devices", func(t *testing.T) { testDevices(t, o) })
	t.Run("ManySubjects", func(t *testing.T) { testManySubjects(t, o) })
}

// testRandom compares a store with the model over random operations. [J-13]
// [J-14] [J-25] [J-28] [J-75]
func testRandom(t *testing.T, o Options) {
	seeds := 60
	if testing.Short() {
		seeds = 10
	}
	for seed := range uint64(seeds) {
		first := uint64(1)
		if seed%5 == 4 {
			first = 1000
		}
		place := fmt.Sprintf("random%d", seed)
		s := o.Open(t, place, store.Limits{}, first)
		r := NewRunner(seed, s, NewModel(first, o.Size))
		for step := range 300 {
			err := r.Step()
			if err == nil && r.Rand.IntN(3) == 0 {
				err = r.Commit()
			}
			if err == nil && r.Rand.IntN(40) == 0 {
				err = r.Commit()
				for more := true; more && err == nil; {
					more, err = s.Maintain(0)
				}
			}
			if err == nil && step%20 == 0 {
				err = r.Model.Check(s)
			}
			if err == nil && !o.Volatile && r.Rand.IntN(60) == 0 {
				err = r.Commit()
				if err == nil {
					err = s.Close()
				}
				if err == nil {
					s = o.Open(t, place, r.Model.Limits, first)
					r.Stream = s
					err = r.Model.Check(s)
				}
			}
			if err != nil {
				t.Fatalf("seed %d, step %d: %v", seed, step, err)
			}
		}
		if err := r.Model.Check(s); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		if err := s.Close(); err != nil {
			t.Fatalf("seed %d: close: %v", seed, err)
		}
	}
}

// msg returns a record with the given subject, payload and timestamp.
func msg(subject, payload string, time int64) store.Record {
	r := store.Record{Time: time}
	r.SetBody([]byte(subject), nil, []byte(payload))
	return r
}

func mustAppend(t testing.TB, s store.TimedStream, recs ...store.Record) {
	t.Helper()
	n, err := s.Append(recs, false)
	if err != nil || n != len(recs) {
		t.Fatalf("append stored %d of %d: %v", n, len(recs), err)
	}
	if err := s.Commit(0); err != nil {
		t.Fatalf("commit: %v", err)
	}
}

// testEmpty checks the state that a stream without messages reports. [J-13: A 6.1]
func testEmpty(t *testing.T, o Options) {
	s := o.Open(t, "never", store.Limits{}, 1)
	if st := s.State(); st.FirstSeq != 0 || st.LastSeq != 0 || !st.FirstTime.IsZero() || !st.LastTime.IsZero() {
		t.Errorf("never used: %+v", st)
	}
	mustAppend(t, s, msg("a", "1", 10), msg("a", "2", 20))
	if n, err := s.Purge(store.Purge{}); n != 2 || err != nil {
		t.Fatalf("purge: %d, %v", n, err)
	}
	if err := s.Commit(0); err != nil {
		t.Fatal(err)
	}
	if st := s.State(); st.FirstSeq != 3 || st.LastSeq != 2 || !st.FirstTime.IsZero() || st.LastTime.UnixNano() != 20 {
		t.Errorf("emptied: %+v", st)
	}
	closeStore(t, s)
	s = o.Open(t, "first", store.Limits{}, 100)
	if st := s.State(); st.FirstSeq != 100 || st.LastSeq != 99 {
		t.Errorf("first_seq 100: %+v", st)
	}
	closeStore(t, s)
}

func closeStore(t testing.TB, s store.TimedStream) {
	t.Helper()
	if err := s.Close(); err != nil {
		t.Fatalf("close: %v", err)
	}
}

// testAtomic checks that an atomic batch is stored either completely or not at all. [J-101]
func testAtomic(t *testing.T, o Options) {
	s := o.Open(t, "atomic", store.Limits{MaxMsgs: 3, DiscardNew: true}, 1)
	defer closeStore(t, s)
	mustAppend(t, s, msg("a", "1", 1), msg("a", "2", 2))
	two := []store.Record{msg("a", "3", 3), msg("a", "4", 4)}
	if n, err := s.Append(two, true); n != 0 || err == nil || two[0].Err == nil {
		t.Errorf("two into a place for one: %d, %v", n, err)
	}
	if st := s.State(); st.Messages != 2 || st.LastSeq != 2 {
		t.Errorf("a refused batch has left %+v", st)
	}
	if n, err := s.Append(two[:1], true); n != 1 || err != nil || two[0].Seq != 3 {
		t.Errorf("one into a place for one: %d, %v", n, err)
	}
}

// testDiscardNew checks that lowering the limits of a DiscardNew stream removes no messages. The stream is then over
// its limits, and must accept only rollups that replace existing messages. [J-12] [J-25] [J-28]
func testDiscardNew(t *testing.T, o Options) {
	s := o.Open(t, "full", store.Limits{DiscardNew: true}, 1)
	defer closeStore(t, s)
	mustAppend(t, s, msg("a", "1", 1), msg("b", "2", 2), msg("b", "3", 3), msg("c", "4", 4))
	lower := store.Limits{MaxMsgs: 2, MaxBytes: int64(s.State().Bytes / 2), DiscardNew: true}
	if err := s.SetLimits(lower); err != nil {
		t.Fatal(err)
	}
	if st := s.State(); st.Messages != 4 || st.FirstSeq != 1 {
		t.Errorf("lower limits leave %+v", st)
	}
	rollup := func(subj string, r store.Rollup) store.Record {
		m := msg(subj, "5", 5)
		m.Rollup = r
		return m
	}
	for _, step := range []struct {
		name string
		msg  store.Record
		left uint64 // messages in the stream afterwards, or 0 if msg is rejected
	}{
		{"one more", msg("b", "5", 5), 0},
		{"a rollup of nothing", rollup("d", store.RollupSubject), 0},
		{"a rollup of one message", rollup("a", store.RollupSubject), 4},
		{"a rollup of two messages", rollup("b", store.RollupSubject), 3},
		{"a rollup of everything", rollup("d", store.RollupAll), 1},
		{"one more when there is space", msg("b", "5", 5), 2},
	} {
		recs := []store.Record{step.msg}
		if _, err := s.Append(recs, false); err != nil {
			t.Fatal(err)
		}
		if stored := recs[0].Err == nil; stored != (step.left > 0) || (stored && s.State().Messages != step.left) {
			t.Errorf("%s: %v, and %d messages; want %d", step.name, recs[0].Err, s.State().Messages, step.left)
		}
	}
	lower.DiscardNew, lower.MaxMsgs = false, 1
	if err := s.SetLimits(lower); err != nil || s.State().Messages != 1 {
		t.Errorf("discarding old ones leaves %d messages, %v", s.State().Messages, err)
	}
}

// testLargeRollup checks a rollup of more messages than a store removes one by one.
func testLargeRollup(t *testing.T, o Options) {
	const n = 5000
	s := o.Open(t, "rollup", store.Limits{}, 1)
	defer closeStore(t, s)
	mustAppend(t, s, slices.Repeat([]store.Record{msg("a", "1", 1), msg("b", "1", 1)}, n/2)...)
	rollup := msg("b", "2", 2)
	rollup.Rollup = store.RollupAll
	mustAppend(t, s, rollup, msg("c", "3", 3))
	st, want := s.State(), store.SubjectState{Subject: "b", Messages: 1, First: n + 1, Last: n + 1}
	if st.Messages != 2 || st.Bytes != 2*o.Size(1, 0, 1) || st.FirstSeq != n+1 || st.Subjects != 2 || s.SubjectState("b") != want {
		t.Errorf("the rollup leaves %+v and %+v", st, s.SubjectState("b"))
	}
}

// testDeferSubjectTrim checks that a per-subject limit refuses messages while its removals are deferred, and that those
// are made up for.
func testDeferSubjectTrim(t *testing.T, o Options) {
	s := o.Open(t, "defer", store.Limits{}, 1)
	defer closeStore(t, s)
	mustAppend(t, s, slices.Repeat([]store.Record{msg("a", "x", 1)}, 5)...)
	for _, c := range []struct {
		isDeferred bool
		want       uint64
	}{{true, 5}, {false, 2}} {
		err := s.SetLimits(store.Limits{MaxMsgsPerSubject: 2, DiscardNew: true, DiscardNewPerSubject: true, DeferSubjectTrim: c.isDeferred})
		n, _ := s.Append([]store.Record{msg("a", "x", 2)}, false)
		if got := s.State().Messages; err != nil || n != 0 || got != c.want {
			t.Errorf("deferred %t: %d messages, %d of them new, %v; want %d old ones", c.isDeferred, got, n, err, c.want)
		}
	}
}

// testExpired checks that Expired returns the messages whose TTL or max_age has passed, and the time of the next
// expiry. [J-26] [J-97]
func testExpired(t *testing.T, o Options) {
	s := o.Open(t, "expired", store.Limits{MaxAge: 100}, 1)
	defer closeStore(t, s)
	never, short := msg("a", "never", 10), msg("a", "short", 30)
	never.TTL, short.TTL = store.TTLNever, 5
	mustAppend(t, s, never, msg("a", "2", 20), short, msg("a", "4", 40))
	for _, c := range []struct {
		now  int64
		due  []uint64
		next int64
	}{{34, nil, 35}, {35, []uint64{3}, 120}, {120, []uint64{3, 2}, 140}, {1000, []uint64{3, 2, 4}, 0}} {
		due, next := s.Expired(c.now, 10, nil)
		if fmt.Sprint(due) != fmt.Sprint(c.due) || next != c.next {
			t.Errorf("at %d: due %v, next %d; want %v, %d", c.now, due, next, c.due, c.next)
		}
	}
	if _, err := s.Remove(3, false); err != nil {
		t.Fatal(err)
	}
	if due, next := s.Expired(50, 10, nil); len(due) != 0 || next != 120 {
		t.Errorf("after removal: due %v, next %d", due, next)
	}
}

// testSeqByTime checks that SeqByTime finds the first message at or after a given time. [J-34]
func testSeqByTime(t *testing.T, o Options) {
	s := o.Open(t, "bytime", store.Limits{}, 1)
	defer closeStore(t, s)
	for i := range int64(200) {
		mustAppend(t, s, msg("a", fmt.Sprint(i), 1000+10*i))
	}
	for _, seq := range []uint64{1, 2, 50, 51} {
		if _, err := s.Remove(seq, false); err != nil {
			t.Fatal(err)
		}
	}
	// Remove every other message with secure erasure, which also erases its timestamp.
	for seq := uint64(60); seq < 190; seq += 2 {
		if _, err := s.Remove(seq, true); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Commit(0); err != nil {
		t.Fatal(err)
	}
	for at, want := range map[int64]uint64{0: 3, 1000: 3, 1025: 4, 1490: 52, 1520: 53, 1585: 61, 2000: 101, 2015: 103, 2990: 200, 2991: 201} {
		if got := s.SeqByTime(at); got != want {
			t.Errorf("at %d: %d, want %d", at, got, want)
		}
	}
}

// testTimesOutOfOrder checks that a timestamp from the future holds up neither the expiry of later messages nor a
// search for them, and that one from the past takes no earlier message with it. [J-171]
func testTimesOutOfOrder(t *testing.T, o Options) {
	s := o.Open(t, "disorder", store.Limits{MaxAge: 100}, 1)
	defer closeStore(t, s)
	for _, at := range []int64{1000, 9000, 1010, 1020, 1030, 5, 1040} {
		mustAppend(t, s, msg("a", "x", at))
	}
	for at, want := range map[int64]uint64{0: 1, 1005: 2, 9000: 2, 9001: 8} {
		if got := s.SeqByTime(at); got != want {
			t.Errorf("first at %d: %d, want %d", at, got, want)
		}
	}
	if due, next := s.Expired(1120, 10, nil); fmt.Sprint(due) != "[1 3 4 6]" || next != 1130 {
		t.Errorf("due %v, next %d; want [1 3 4 6], 1130", due, next)
	}
}

// testReadErrors checks that a failed read returns an error that tells why the message is unavailable. [J-66]
func testReadErrors(t *testing.T, o Options) {
	s := o.Open(t, "errors", store.Limits{}, 1)
	mustAppend(t, s, msg("a", "1", 1), msg("b", "2", 2), msg("c", "3", 3))
	if ok, err := s.Remove(2, false); !ok || err != nil {
		t.Fatalf("remove: %v, %v", ok, err)
	}
	var r store.Record
	for seq, want := range map[uint64]error{0: store.ErrNotFound, 2: store.ErrDeleted, 4: store.ErrNotFound} {
		if err := s.Load(seq, &r); err != want {
			t.Errorf("load %d: %v, want %v", seq, err, want)
		}
	}
	if err := s.LastFor("b", 0, &r); err != store.ErrNotFound {
		t.Errorf("last of an empty subject: %v", err)
	}
	if ok, err := s.Remove(2, false); ok || err != nil {
		t.Errorf("removed twice: %v, %v", ok, err)
	}
	old := msg("a", "x", 4)
	old.Seq = 2
	recs := []store.Record{old}
	if n, _ := s.Append(recs, false); n != 0 || recs[0].Err != store.ErrSequence {
		t.Errorf("old sequence: %v", recs[0].Err)
	}
	if err := s.Skip(2); err != store.ErrSequence {
		t.Errorf("skip to an old sequence: %v", err)
	}
	recs[0] = msg(strings.Repeat("a", 1<<16), "x", 4)
	if n, _ := s.Append(recs, false); n != 0 || recs[0].Err != store.ErrTooLarge {
		t.Errorf("subject of 64 KiB: %v", recs[0].Err)
	}
	closeStore(t, s)
	if err := s.Load(1, &r); err != store.ErrClosed {
		t.Errorf("load after close: %v", err)
	}
	if _, err := s.Append([]store.Record{msg("a", "", 1)}, false); err == nil {
		t.Error("append after close must fail")
	}
}

// testManySubjects checks reads with a filter that matches many subjects, before and after most subjects lose their
// messages. A store then drops those subjects from its table and renumbers the others, while the filter is in use.
// [J-75]
func testManySubjects(t *testing.T, o Options) {
	s := o.Open(t, "subjects", store.Limits{}, 1)
	defer closeStore(t, s)
	kinds := []string{"gone", "gone", "gone", "wanted", "gone", "other"}
	subjectOf := func(seq uint64) string { return fmt.Sprintf("%s.%d", kinds[seq%6], seq) }
	var last uint64
	var want []uint64
	fill := func(batches int) {
		for range batches {
			recs := make([]store.Record, 60)
			for i := range recs {
				last++
				recs[i] = msg(subjectOf(last), "", int64(last))
				if kinds[last%6] == "wanted" {
					want = append(want, last)
				}
			}
			mustAppend(t, s, recs...)
		}
	}
	f := store.NewFilter("wanted.*")
	check := func(when string) {
		var r store.Record
		var got []uint64
		seq, err := s.Next(f, 0, &r)
		for ; err == nil; seq, err = s.Next(f, seq+1, &r) {
			got = append(got, seq)
		}
		if n := s.NumPending(f, 0); err != store.ErrNotFound || !slices.Equal(got, want) || n != uint64(len(want)) {
			t.Fatalf("%s: read %v, then %v, with %d pending; want %v", when, got, err, n, want)
		}
		for _, seq := range want {
			if err := s.LastFor(subjectOf(seq), 0, &r); err != nil || r.Seq != seq {
				t.Fatalf("%s: the last message of %s is %d, %v", when, subjectOf(seq), r.Seq, err)
			}
		}
	}
	fill(20)
	check("at first")
	if n, err := s.Purge(store.Purge{Filter: "gone.*"}); n != 800 || err != nil {
		t.Fatalf("purge: %d, %v", n, err)
	}
	if err := s.Commit(0); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Maintain(0); err != nil {
		t.Fatal(err)
	}
	check("after the purge")
	fill(3)
	check("with new subjects")
	if n, err := s.Purge(store.Purge{Filter: "wanted.*"}); n != uint64(len(want)) || err != nil {
		t.Fatalf("second purge: %d, %v; want %d", n, err, len(want))
	}
	want = nil
	check("after the second purge")
}
