package file

import (
	"errors"
	"fmt"
	"testing"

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
				if calls++; calls < call {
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
			if killed = wreck != nil; !killed {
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
