package file

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// largeCheckpointKeys keys make a checkpoint of about 500 KB, or 15 segments of a largeCheckpointStore.
const largeCheckpointKeys = 20_000

// largeCheckpointStore counts the bytes of the checkpoints that it writes.
type largeCheckpointStore struct {
	*Store
	t            *testing.T
	disk         *vfs.Mem
	isFull       bool
	checkpointed int64
	numKeysPut   int
	hasNoSpace   bool // for a checkpoint
	numRefused   int  // checkpoints
}

func openLargeCheckpointStore(t *testing.T, limits store.Limits) *largeCheckpointStore {
	s := &largeCheckpointStore{t: t, disk: vfs.NewMem()}
	faults := &vfs.Faults{FS: s.disk, Hook: func(_ int, op vfs.Op, name string) error {
		if op == vfs.OpCreate && s.hasNoSpace && strings.Contains(name, format.CheckpointName) {
			s.numRefused++
			return vfs.ErrNoSpace
		}
		if op == vfs.OpRename && strings.Contains(name, format.CheckpointName) {
			s.checkpointed += int64(len(s.disk.Bytes("x/" + format.CheckpointName + format.TempSuffix)))
		}
		return nil
	}}
	var err error
	s.Store, err = Open(Options{
		FS: faults, Dir: "x", Sync: SyncInterval, SegmentBytes: 32 << 10, CheckpointBytes: 256 << 10, Limits: limits,
		DiskFull: func() bool { return s.isFull },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	s.putInTurn(largeCheckpointKeys)
	s.maintain()
	if s.checkpointed < 400<<10 {
		t.Fatalf("the checkpoint has %d bytes", s.checkpointed)
	}
	s.checkpointed = 0
	return s
}

func (s *largeCheckpointStore) putInTurn(n int) {
	putKeys(s.t, s.Store, n, func(i int) int { return (s.numKeysPut + i) % largeCheckpointKeys })
	s.numKeysPut += n
}

func (s *largeCheckpointStore) maintain() (more bool) {
	more, err := s.Maintain(16 << 10)
	if err != nil {
		s.t.Fatal(err)
	}
	return more
}

func (s *largeCheckpointStore) sumSegmentBytes() (n int) {
	for _, name := range s.disk.Files() {
		if strings.HasSuffix(name, format.SegmentSuffix) {
			n += len(s.disk.Bytes(name))
		}
	}
	return n
}

// However a stream with many subjects grows or loses messages, its checkpoints take no more than its messages, and the
// space is freed all the same. [J-74]
func TestCheckpointsOfManySubjectsAreRare(t *testing.T) {
	const calls, keysPerCall = 200, 200
	seed, _ := testutil.SeedRange(1)
	t.Logf("MIDGE_SEED=%d", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	overwrite := func(s *largeCheckpointStore) {
		putKeys(s.t, s.Store, keysPerCall, func(int) int { return rng.IntN(largeCheckpointKeys) })
	}
	add := func(s *largeCheckpointStore) { s.putInTurn(keysPerCall) }
	for name, x := range map[string]struct {
		limits    store.Limits
		put       func(*largeCheckpointStore)
		maxGrowth float64
	}{
		"growing":      {store.Limits{}, add, 3.1},
		"at its limit": {store.Limits{MaxMsgs: largeCheckpointKeys}, add, 1.3},
		"overwritten":  {store.Limits{MaxMsgsPerSubject: 1}, overwrite, 2.2},
	} {
		t.Run(name, func(t *testing.T) {
			s := openLargeCheckpointStore(t, x.limits)
			before := s.sumSegmentBytes()
			for range calls {
				x.put(s)
				s.maintain()
				if rng.IntN(40) == 0 {
					s.checkAfterPowerLoss(rng)
				}
			}
			if added := int64(before) * calls * keysPerCall / largeCheckpointKeys; s.checkpointed > added {
				t.Errorf("%d bytes of messages have caused %d bytes of checkpoints", added, s.checkpointed)
			}
			if after := s.sumSegmentBytes(); float64(after) > x.maxGrowth*float64(before) {
				t.Errorf("the segments have grown from %d to %d bytes", before, after)
			}
			s.checkAfterPowerLoss(rng)
		})
	}
}

func (s *largeCheckpointStore) checkAfterPowerLoss(rng *rand.Rand) {
	if err := s.Sync(); err != nil {
		s.t.Fatal(err)
	}
	after, err := Open(Options{FS: s.disk.Crash(rng), Dir: "x"})
	if err != nil {
		s.t.Fatal(err)
	}
	defer after.Close()
	if d := after.Recovery().Damage; len(d) > 0 || after.State().Messages != s.State().Messages {
		s.t.Errorf("%d of %d messages are left; damage: %v", after.State().Messages, s.State().Messages, d)
	}
	for i := range largeCheckpointKeys {
		var want, got store.Record
		wantErr := s.LastFor(string(keyName(i)), 0, &want)
		if err := after.LastFor(string(keyName(i)), 0, &got); err != nil || wantErr != nil || got.Seq != want.Seq {
			s.t.Fatalf("key %d has sequence %d (%v), want %d (%v)", i, got.Seq, err, want.Seq, wantErr)
		}
	}
}

// Maintain asks for further calls while it postpones a checkpoint, and postpones none on a full disk.
func TestPostponedCheckpointFreesSpace(t *testing.T) {
	for _, isFull := range []bool{false, true} {
		s := openLargeCheckpointStore(t, store.Limits{MaxMsgs: largeCheckpointKeys})
		before := s.sumSegmentBytes()
		s.putInTurn(largeCheckpointKeys / 4)
		s.isFull = isFull
		more := s.maintain()
		if isWritten := s.checkpointed > 0; isWritten != isFull {
			t.Errorf("disk full: %v; the first call has written %d bytes of checkpoints", isFull, s.checkpointed)
		}
		for more {
			more = s.maintain()
		}
		if after := s.sumSegmentBytes(); after > before+before/20 {
			t.Errorf("disk full: %v; the segments have grown from %d to %d bytes", isFull, before, after)
		}
	}
}

// A large checkpoint that does not fit is not written again in each call, but at once after a purge. [J-70]
func TestCheckpointThatDoesNotFitIsRetriedRarely(t *testing.T) {
	s := openLargeCheckpointStore(t, store.Limits{MaxMsgs: largeCheckpointKeys})
	s.putInTurn(largeCheckpointKeys / 4)
	s.isFull, s.hasNoSpace = true, true
	for range 20 {
		if more, err := s.Maintain(0); !more && !errors.Is(err, store.ErrFull) {
			t.Fatalf("Maintain asks for no further call: %v", err)
		}
	}
	if s.numRefused != 2 {
		t.Errorf("20 calls have made %d attempts, want 2", s.numRefused)
	}
	s.hasNoSpace = false
	_, err := s.Purge(store.Purge{Keep: largeCheckpointKeys / 2})
	if err := errors.Join(err, s.Commit(0)); err != nil {
		t.Fatal(err)
	}
	s.maintain()
	if s.checkpointed == 0 {
		t.Error("no checkpoint follows the purge")
	}
}

// The scratch space covers both the checkpoint that lists new subjects and its successor. [J-70]
func TestScratchSpaceCoversGrowthOfCheckpoint(t *testing.T) {
	s := openLargeCheckpointStore(t, store.Limits{})
	old := s.checkpointBytes
	putKeys(t, s.Store, 3*largeCheckpointKeys, func(i int) int { return largeCheckpointKeys + i })
	scratch := s.ScratchBytes()
	s.maintain()
	if need := 2*s.checkpointBytes - old; s.checkpointBytes < 3*old || scratch < need {
		t.Errorf("%d bytes are reserved for a checkpoint that grows from %d to %d bytes", scratch, old, s.checkpointBytes)
	}
}
