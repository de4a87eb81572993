package file

import (
	"errors"
	"fmt"
	"testing"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// Wherever a kill interrupts an erasure, the message is afterwards either still in the stream, or gone from all files.
// This also holds if a checkpoint was written between the append and the erasure. [J-14]
func TestRecoveryFinishesAnErasure(t *testing.T) {
	const secret = "the secret payload"
	for _, reopened := range []bool{false, true} {
		for call, killed := 1, true; killed; call++ {
			disk := vfs.NewMem()
			faults := &vfs.Faults{FS: disk}
			open := func(fs vfs.FS) *Store {
				s, err := Open(Options{FS: fs, Dir: "x"})
				if err != nil {
					t.Fatal(err)
				}
				return s
			}
			s := open(faults)
			recs := []store.Record{{Time: 1, Subject: []byte("a"), Payload: []byte(secret)}, {Time: 1, Subject: []byte("a"), Payload: []byte("kept")}}
			if _, err := s.Append(recs, false); err != nil || s.Commit(1) != nil {
				t.Fatal("the messages are not stored", err)
			}
			if reopened {
				if err := s.Close(); err != nil {
					t.Fatal(err)
				}
				s = open(faults)
			}
			var wreck *vfs.Mem
			calls := 0
			faults.SetHook(func(int, vfs.Op, string) error {
				calls++
				if calls < call {
					return nil
				}
				if wreck == nil {
					wreck = disk.Kill()
				}
				return vfs.Killed{}
			})
			if _, err := s.Remove(1, true); err == nil {
				s.Commit(2)
			}
			killed = wreck != nil
			if !killed {
				break
			}

			after, what := open(wreck), fmt.Sprintf("reopened %v, killed at call %d", reopened, call)
			erased := errors.Is(after.Load(1, new(store.Record)), store.ErrDeleted)
			for _, name := range wreck.Files() {
				if erased && contains(wreck.Bytes(name), secret) {
					t.Errorf("%s: %s has the erased message", what, name)
				}
			}
			if err := after.Load(2, new(store.Record)); err != nil || len(after.Recovery().Damage) > 0 {
				t.Errorf("%s: the other message: %v; damage: %v", what, err, after.Recovery().Damage)
			}
		}
	}
}

// A compaction may have copied a message whose erasure still waits for its commit. The copy must not survive. [J-14]
func TestErasureWaitsForCommitDuringCompaction(t *testing.T) {
	const erased = 50
	for _, isProposed := range []bool{false, true} {
		s := openJobStore(t)
		s.put(190)
		for seq := uint64(2); seq < 170; seq++ {
			if seq != erased {
				_, _ = s.Remove(seq, false) // the commit reports an error
			}
		}
		if err := s.Commit(1); err != nil {
			t.Fatal(err)
		}
		during := s.block(vfs.OpCreate, format.SegmentName(1)+format.TempSuffix)
		s.goroutines.Go(func() {
			if _, err := s.Maintain(0); err != nil {
				t.Error(err)
			}
		})
		commit := func() error { return s.Commit(2) }
		during(func() {
			_, err := s.Remove(erased, true)
			if err == nil && isProposed {
				_, err = s.Changes(2)
				commit = func() error { return s.WriteCommitted(2) }
			}
			if err != nil {
				t.Fatal(err)
			}
		})
		s.goroutines.Wait()
		if err := commit(); err != nil {
			t.Fatal(err)
		}
		for _, name := range s.disk.Files() {
			if contains(s.disk.Bytes(name), s.payloads[erased-1]) {
				t.Errorf("proposed %v: %s has the erased message", isProposed, name)
			}
		}
		if more, err := s.Maintain(0); !more || err != nil {
			t.Errorf("proposed %v: the compaction is not repeated: %v", isProposed, err)
		}
		s.checkAfterPowerLoss(170)
	}
}
