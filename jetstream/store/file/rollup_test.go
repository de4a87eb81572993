package file

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// describeContents lists a store's totals, messages and subjects.
func describeContents(s *Store) string {
	st := s.State()
	text := fmt.Sprintln(st.Messages, st.Bytes, st.FirstSeq, st.LastSeq, st.Subjects)
	var rec store.Record
	for seq, err := s.Next(nil, 0, &rec); err == nil; seq, err = s.Next(nil, seq+1, &rec) {
		text += fmt.Sprintf("%d:%s ", seq, rec.Subject)
	}
	var names []string
	for sub := range s.Subjects(nil) {
		names = append(names, sub.Subject)
	}
	slices.Sort(names)
	for _, name := range names {
		text += fmt.Sprint(s.SubjectState(name)) // unlike Subjects, this rebuilds an index that a crash has damaged
	}
	return text
}

// rollupTrial applies the same operations to a store whose rollups go in tiny steps, and to one whose rollups do not.
type rollupTrial struct {
	t                          *testing.T
	rng                        *rand.Rand
	limits                     store.Limits
	disk                       *vfs.Mem
	stepped, follower, unsplit *Store
	index                      uint64
	filters                    []string // of the rollups that may be unfinished
	numUnfinished              int
	hasCrashed                 bool // which may have damaged an index
}

func (a *rollupTrial) must(err error) {
	a.t.Helper()
	if err != nil {
		a.t.Fatal(err)
	}
}

func (a *rollupTrial) open(disk *vfs.Mem) *Store {
	s, err := Open(Options{
		FS: disk, Dir: "s", Identity: 7, Limits: a.limits, SegmentBytes: 4096, TailBytes: 1024, CacheBytes: 1, CheckpointBytes: 2000,
	})
	a.must(err)
	return s
}

func (a *rollupTrial) openStepped() {
	a.stepped = a.open(a.disk)
	a.stepped.SetRollupSteps(RollupSteps{Messages: 2, Bytes: 1 << 20, OnUnfinished: func(filter string, _ uint64) {
		a.filters = append(a.filters, filter)
		a.numUnfinished++
	}})
}

func (a *rollupTrial) compare(what string, s *Store) {
	a.t.Helper()
	if got, want := describeContents(s), describeContents(a.unsplit); got != want {
		a.t.Fatalf("%s has\n%s\nwant\n%s", what, got, want)
	}
}

func (a *rollupTrial) append() {
	recs := make([]store.Record, 1+a.rng.IntN(6))
	for i := range recs {
		r := store.Record{Time: 1, Subject: fmt.Appendf(nil, "%d.%d", a.rng.IntN(2), a.rng.IntN(2)), Payload: make([]byte, a.rng.IntN(200))}
		switch k := a.rng.IntN(300); {
		case k < 10:
			r.Rollup = store.RollupSubject
		case k < 15:
			r.Subject, r.Rollup = []byte([]string{"0.*", "*.1", ">"}[k%3]), store.RollupMatching
		case k < 16:
			r.Rollup = store.RollupAll
		}
		recs[i] = r
	}
	want, atomic := slices.Clone(recs), a.rng.IntN(3) == 0
	_, wantErr := a.unsplit.Append(want, atomic)
	if _, err := a.stepped.Append(recs, atomic); !errors.Is(err, wantErr) {
		a.t.Fatalf("the append returns %v, want %v", err, wantErr)
	}
	for i, r := range recs {
		if w := want[i]; r.Seq != w.Seq || !errors.Is(r.Err, w.Err) || r.Evicted != w.Evicted {
			a.t.Fatalf("sequence %d, %v, %d evicted; want %d, %v, %d", r.Seq, r.Err, r.Evicted, w.Seq, w.Err, w.Evicted)
		}
	}
}

func (a *rollupTrial) commit() {
	a.index++
	a.must(errors.Join(a.unsplit.Commit(a.index), a.stepped.Begin()))
	changes, err := a.stepped.Changes(a.index)
	a.must(err)
	a.must(errors.Join(a.stepped.WriteCommitted(a.index), a.follower.Apply(a.index, changes, func(*store.Record) {})))
}

func (a *rollupTrial) step() {
	switch k := a.rng.IntN(40); {
	case k < 22:
		a.append()
	case k < 26:
		seq := a.unsplit.State().LastSeq - uint64(a.rng.IntN(30))
		_, err := a.unsplit.Remove(seq, false)
		_, steppedErr := a.stepped.Remove(seq, false)
		a.must(errors.Join(err, steppedErr))
	case k < 34 && len(a.filters) > 0:
		before := a.stepped.State().Messages
		i := a.rng.IntN(len(a.filters))
		done := a.stepped.ContinueRollup(a.filters[i])
		if done {
			a.filters = slices.Delete(a.filters, i, i+1)
		}
		mayRemoveRest := done && a.hasCrashed // the last step removes what a damaged index has hidden
		if n := before - a.stepped.State().Messages; n > 2 && !mayRemoveRest {
			a.t.Fatalf("a step has removed %d messages", n)
		}
	case k == 37:
		_, err := a.stepped.Maintain(0)
		a.must(err)
		_, err = a.stepped.SweepRemovedMessages(new(SweepProgress))
		if !errors.Is(err, store.ErrUncommitted) {
			a.must(err)
		}
	case k == 38:
		a.disk, a.hasCrashed = a.disk.Crash(a.rng), true
		a.openStepped()
	case k == 39:
		a.must(a.stepped.Close())
		a.openStepped()
	}
	a.commit()
	a.compare("the follower", a.follower)
	if !a.stepped.HasUnfinishedRollup() {
		a.compare("the store", a.stepped)
	}
}

// Steps change neither the decisions of the limits, nor what a follower has, nor what a restart finds.
func TestRollupInStepsEqualsRollupAtOnce(t *testing.T) {
	allLimits := []store.Limits{
		{}, {MaxMsgs: 30}, {MaxBytes: 4000}, {MaxMsgsPerSubject: 8}, {MaxMsgsPerSubject: 1},
		{MaxMsgs: 25, MaxMsgsPerSubject: 8, DiscardNew: true}, {MaxBytes: 4000, DiscardNew: true},
		{MaxMsgsPerSubject: 8, DiscardNew: true, DiscardNewPerSubject: true},
	}
	from, to := testutil.SeedRange(12)
	for seed := from; seed < to; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			a := &rollupTrial{t: t, rng: rand.New(rand.NewPCG(seed, 49)), disk: vfs.NewMem()}
			a.follower = a.open(vfs.NewMem())
			a.limits = allLimits[seed%uint64(len(allLimits))]
			a.unsplit = a.open(vfs.NewMem())
			a.openStepped()
			a.append()
			a.commit()
			for range 400 {
				a.step()
			}
			if a.numUnfinished == 0 && !a.limits.DiscardNew {
				t.Error("no rollup went in steps")
			}
			a.must(errors.Join(a.stepped.Close(), a.follower.Close(), a.unsplit.Close()))
		})
	}
}

// A rollup of a large stream reads no message and no index, on the leader or on a follower. A replay of either log has
// the same result.
func TestLargeRollupOfEverythingReadsNothing(t *testing.T) {
	a := &rollupTrial{t: t}
	var disks [2]*vfs.Faults
	var stores [2]*Store
	for i := range stores {
		disks[i] = &vfs.Faults{FS: vfs.NewMem()}
		s, err := Open(Options{FS: disks[i], Dir: "s", Identity: 7, SegmentBytes: 64 << 10, TailBytes: 1024})
		a.must(err)
		defer s.Close()
		putKeys(t, s, 2*minPurgeInOrder, func(i int) int { return i })
		a.must(errors.Join(s.Begin(), s.Commit(0))) // starts a new segment if one is due, which reads an index
		stores[i] = s
	}
	reads := 0
	for _, disk := range disks {
		disk.SetHook(func(_ int, op vfs.Op, _ string) error {
			if op == vfs.OpRead {
				reads++
			}
			return nil
		})
	}
	leader, follower := stores[0], stores[1]
	_, err := leader.Append([]store.Record{{Time: 1, Subject: keyName(5), Rollup: store.RollupAll}, {Time: 1, Subject: keyName(6)}}, false)
	a.must(err)
	changes, err := leader.Changes(1)
	a.must(errors.Join(err, leader.WriteCommitted(1), follower.Apply(1, changes, func(*store.Record) {})))
	if reads > 0 {
		t.Errorf("%d reads", reads)
	}
	if st := leader.State(); st.Messages != 2 || st.Subjects != 2 {
		t.Errorf("the state is %+v", st)
	}
	a.unsplit = leader
	a.compare("the follower", follower)
	for _, disk := range disks {
		replayed := a.open(disk.FS.(*vfs.Mem).Crash(rand.New(rand.NewPCG(1, 2))))
		a.compare("the replay", replayed)
		a.must(replayed.Close())
	}
}
