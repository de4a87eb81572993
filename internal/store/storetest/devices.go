package storetest

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/midge-nats/midge/internal/store/subjects"
	"github.com/midge-nats/midge/jetstream/store"
)

// testDevices compares reads with the model in a store in which filters match from a few to hundreds of subjects. The
// filters live as long as the store, like those of consumers, and are read from random sequences.
func testDevices(t *testing.T, o Options) {
	for seed := range uint64(3) {
		runDevices(t, o, seed)
	}
}

func runDevices(t *testing.T, o Options, seed uint64) {
	const devices, rounds, perRound = 500, 3, 500
	r := rand.New(rand.NewPCG(seed, 0))
	limits := store.Limits{MaxMsgsPerSubject: 1 + int64(seed)}
	s, m := o.Open(t, fmt.Sprint("devices", seed), limits, 1), NewModel(1, o.Size)
	m.SetLimits(limits)
	var filters []*store.Filter
	for _, f := range [][]string{{">"}, {"dev.>"}, {"dev.7.*"}, {"dev.7.*.*"}, {"*.7.>"}, {"dev.*.3.a"}, {"dev.*.*.a"}, {"dev.1.>", "dev.2.*.b", "dev.3.3.a"}} {
		filters = append(filters, store.NewFilter(f...))
	}
	write := func(n int) (err error) {
		for ; n > 0 && err == nil; n-- {
			device := r.IntN(devices)
			recs := []store.Record{{Time: 1, Subject: fmt.Appendf(nil, "dev.%d.%d.%c", device/12, device%12, 'a'+r.IntN(2))}}
			copied := recs[0]
			_, err = s.Append(recs, false)
			err = errors.Join(err, m.Append(&copied))
			if seq := 1 + r.Uint64N(m.Next); n%8 == 0 && err == nil && m.Remove(seq) {
				_, err = s.Remove(seq, false)
			}
			if n%50 == 1 && err == nil {
				err = s.Commit(0)
			}
		}
		for more := true; more && err == nil; {
			more, err = s.Maintain(0)
		}
		return err
	}
	for round := range rounds {
		err := write(perRound)
		for _, f := range filters {
			err = errors.Join(err, m.checkRandomReads(s, f, r))
		}
		// Messages are stored and removed between preparing the last sequences and using them.
		f, upTo := filters[r.IntN(len(filters))], m.Next-1
		s.Prepare(f, upTo)
		want := lastSeqsOf(m.Matching(f.Subjects()...))
		err = errors.Join(err, write(perRound/4))
		live := map[uint64]bool{}
		for _, x := range m.Msgs {
			live[x.Seq] = true
		}
		want = slices.DeleteFunc(want, func(seq uint64) bool { return !live[seq] })
		if got, _ := s.LastSeqs(f, upTo, math.MaxInt); !slices.Equal(got, want) {
			err = errors.Join(err, fmt.Errorf("the prepared last sequences of %q are %v, want %v", f.Subjects(), got, want))
		}
		if err != nil {
			t.Fatalf("seed %d, round %d: %v", seed, round, err)
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

// lastSeqsOf returns the last sequence of each subject in list, sorted.
func lastSeqsOf(list []Message) []uint64 {
	last := map[string]uint64{}
	for _, x := range list {
		last[x.Subject] = x.Seq
	}
	return slices.Sorted(maps.Values(last))
}

func (m *Model) checkRandomReads(s store.TimedStream, f *store.Filter, r *rand.Rand) error {
	list := m.Matching(f.Subjects()...)
	var rec store.Record
	for range 10 {
		from := r.Uint64N(m.Next + 2)
		rest := slices.DeleteFunc(slices.Clone(list), func(x Message) bool { return x.Seq < from })
		if n := s.NumPending(f, from); n != uint64(len(rest)) {
			return fmt.Errorf("%q: %d pending from %d, want %d", f.Subjects(), n, from, len(rest))
		}
		if from > 1 {
			got, _ := s.LastSeqs(f, from-1, math.MaxInt)
			if want := lastSeqsOf(list[:len(list)-len(rest)]); !slices.Equal(got, want) {
				return fmt.Errorf("%q: the last sequences before %d are %v, want %v", f.Subjects(), from, got, want)
			}
		}
		for i := range 20 {
			seq, err := s.Next(f, from, &rec)
			if i == len(rest) && errors.Is(err, store.ErrNotFound) {
				break
			}
			if err != nil || i == len(rest) || seq != rest[i].Seq {
				return fmt.Errorf("%q: next from %d is %d, %w; %d messages match", f.Subjects(), from, seq, err, len(rest)-i)
			}
			from = seq + 1
		}
	}
	if len(f.Subjects()) > 1 {
		return nil
	}
	page := subjects.NewPage(f.Subjects()[0], 0, math.MaxInt)
	want := map[string]uint64{}
	got := map[string]uint64{}
	for done := false; !done; {
		done = s.ReadSubjectPage(page)
	}
	for _, x := range list {
		want[x.Subject]++
	}
	for _, c := range page.Subjects {
		got[c.Subject] = c.Messages
	}
	if !maps.Equal(got, want) || page.Total != len(want) {
		return fmt.Errorf("%q: the subjects are %v, want %v", f.Subjects(), got, want)
	}
	return m.checkLast(s, f.Subjects()[0], list)
}
