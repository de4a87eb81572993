package file

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/cryptotest"

	"github.com/midge-nats/midge/internal/dev/testutil"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/storetest"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// agreement is a stream with two copies, and all changes that they have agreed on.
type agreement struct {
	rng    *rand.Rand
	disks  [2]*vfs.Mem
	copies [2]*Store
	opts   [2]Options
	leader int
	runner *storetest.Runner

	log   []agreedChange // agreed on; the nth has index n+1
	ahead []agreedChange // of the leader
	backs int            // how many were taken back
}

type agreedChange struct {
	changes []byte
	model   *storetest.Model // behind it
}

func (a *agreement) open(i int) error {
	o := a.opts[i]
	o.FS, o.Dir, o.Identity = a.disks[i], "x", 7
	s, err := Open(o)
	if err == nil && len(s.Recovery().Damage) > 0 {
		err = fmt.Errorf("damage: %v", s.Recovery().Damage)
	}
	a.copies[i] = s
	return err
}

// agreed returns the model behind the nth change.
func (a *agreement) agreed(n int) *storetest.Model {
	if n == 0 {
		return storetest.NewModel(1, store.FileMsgBytes)
	}
	return a.log[n-1].model.Clone()
}

// lead has a copy lead, when it has everything that was agreed on.
func (a *agreement) lead(i int) error {
	if err := a.follow(i); err != nil {
		return err
	}
	a.leader, a.ahead = i, nil
	m := a.agreed(len(a.log))
	a.runner = storetest.NewRunner(a.rng.Uint64(), a.copies[i], m)
	a.runner.Clock = max(a.runner.Clock, m.LastTime)
	return a.copies[i].SetLimits(m.Limits)
}

// follow has a copy do what it has not done yet.
func (a *agreement) follow(i int) error {
	s := a.copies[i]
	for n := int(s.State().Applied); n < len(a.log); n++ {
		if err := s.Apply(uint64(n+1), a.log[n].changes, func(*store.Record) {}); err != nil {
			return fmt.Errorf("redo %d: %w", n+1, err)
		}
	}
	return a.agreed(len(a.log)).Check(s)
}

func (a *agreement) step() error {
	s := a.copies[a.leader]
	switch k := a.rng.IntN(40); {
	case k < 22:
		return a.runner.Step()
	case k < 30: // the end of a turn
		index := uint64(len(a.log) + len(a.ahead) + 1)
		changes, err := s.Changes(index)
		if err != nil || changes == nil {
			return err
		}
		a.ahead = append(a.ahead, agreedChange{changes, a.runner.Model.Clone()})
	case k < 34: // some of it is agreed on
		n := a.rng.IntN(len(a.ahead) + 1)
		a.log = append(a.log, a.ahead[:n]...)
		a.ahead = a.ahead[n:]
		if err := s.Release(uint64(len(a.log))); err != nil {
			return fmt.Errorf("release: %w", err)
		}
		return a.follow(1 - a.leader)
	case k < 35:
		for _, s := range a.copies {
			if _, err := s.Maintain(0); err != nil {
				return err
			}
		}
		if len(a.log)%2 == 0 {
			return sweepAll(a.copies[1-a.leader])
		}
	case k < 36: // the other one leads now
		a.backs += len(a.ahead)
		if err := s.Rollback(); err != nil {
			return fmt.Errorf("rollback: %w", err)
		}
		if err := a.agreed(len(a.log)).Check(s); err != nil {
			return fmt.Errorf("rolled back: %w", err)
		}
		return a.lead(1 - a.leader)
	case k < 37: // one loses its power, and with it some of what was not synced
		i := a.rng.IntN(2)
		if a.rng.IntN(2) == 0 {
			if err := a.copies[i].Sync(); err != nil {
				return err
			}
		}
		a.disks[i] = a.disks[i].Crash(a.rng)
		if err := a.open(i); err != nil {
			return err
		}
		n := int(a.copies[i].State().Applied)
		if err := a.agreed(n).Check(a.copies[i]); err != nil {
			return fmt.Errorf("opened at %d of %d: %w", n, len(a.log), err)
		}
		if i == a.leader {
			return a.lead(1 - i)
		}
		return a.follow(i)
	}
	return nil
}

// sweepAll runs a whole sweep, after which no file may hold a removed message.
func sweepAll(s *Store) (err error) {
	var pass Sweep
	for done := false; !done && err == nil; {
		done, err = s.Sweep(&pass)
	}
	if err == nil && s.HoldsRemoved() {
		err = errors.New("a removed message is left after a sweep")
	}
	return err
}

// Copies that do the leader's changes are equal to it, whatever it has taken back, and
// however each keeps what it has. They come back from a crash with what they have done.
func TestCopiesAgree(t *testing.T) {
	from, to := testutil.Seeds(60)
	names := []string{"interval", "s2", "aes", "always", "chacha"}
	backs, changes := 0, 0
	for seed := from; seed < to; seed++ {
		cryptotest.SetGlobalRandom(t, seed)
		a := &agreement{rng: rand.New(rand.NewPCG(seed, 9)), disks: [2]*vfs.Mem{vfs.NewMem(), vfs.NewMem()}}
		for i := range a.opts {
			a.opts[i] = variants[names[(int(seed)+i*int(seed/5))%len(names)]]
			a.opts[i].Replicated = true
			a.opts[i].SegmentBytes, a.opts[i].TailBytes, a.opts[i].CacheBytes, a.opts[i].CheckpointBytes = 4096+int64(i)*3000, 1024, 1, 20000
			if err := a.open(i); err != nil {
				t.Fatal(err)
			}
		}
		err := a.lead(0)
		for n := 0; n < 600 && err == nil; n++ {
			if err = a.step(); errors.Is(err, store.ErrUncommitted) {
				err = a.leadAgain()
			}
		}
		if err != nil {
			t.Fatalf("seed %d: %v (MIDGE_SEED=%d runs it alone)", seed, err, seed)
		}
		backs, changes = backs+a.backs, changes+len(a.log)
	}
	t.Logf("%d changes agreed on, %d taken back", changes, backs)
}

// leadAgain begins anew where the leader had to wait for what is ahead: the model does not.
func (a *agreement) leadAgain() error {
	if err := a.copies[a.leader].Rollback(); err != nil {
		return err
	}
	return a.lead(a.leader)
}

// What another server sends may be anything. It changes nothing then, and the copy goes on.
func TestHostileChanges(t *testing.T) {
	a := &agreement{rng: rand.New(rand.NewPCG(1, 9)), disks: [2]*vfs.Mem{vfs.NewMem(), vfs.NewMem()}}
	for i := range a.opts {
		a.opts[i] = Options{Sync: SyncInterval, SegmentBytes: 4096}
		if err := a.open(i); err != nil {
			t.Fatal(err)
		}
	}
	if err := a.lead(0); err != nil {
		t.Fatal(err)
	}
	refused := 0
	for range 40 {
		for range 3 {
			if err := a.runner.Step(); err != nil {
				t.Fatal(err)
			}
		}
		changes, err := a.copies[0].Changes(uint64(len(a.log) + 1))
		if err != nil {
			t.Fatal(err)
		}
		if changes == nil {
			continue
		}
		for range 5 {
			bad := slices.Clone(changes)
			bad = bad[:len(bad)-a.rng.IntN(2)*a.rng.IntN(len(bad))]
			if len(bad) > 0 {
				bad[a.rng.IntN(len(bad))] ^= byte(1 + a.rng.IntN(255))
			}
			if a.copies[1].Apply(uint64(len(a.log)+1), bad, func(*store.Record) {}) != nil {
				refused++
				continue
			}
			// It makes sense, and says something else: begin with the right copy again.
			a.disks[1] = vfs.NewMem()
			if err := a.open(1); err != nil {
				t.Fatal(err)
			}
			if err := a.follow(1); err != nil {
				t.Fatal(err)
			}
		}
		a.log = append(a.log, agreedChange{changes, a.runner.Model.Clone()})
		if err := errors.Join(a.copies[0].Release(uint64(len(a.log))), a.follow(1)); err != nil {
			t.Fatal(err)
		}
	}
	if refused == 0 {
		t.Error("nothing was refused")
	}
}

// The time of the first message is not that of one which was taken back and had its sequence.
func TestFirstTimeAfterRollback(t *testing.T) {
	s, err := Open(Options{FS: vfs.NewMem(), Dir: "x", Identity: 7, Replicated: true})
	if err != nil {
		t.Fatal(err)
	}
	for _, at := range []int64{1000, 2000} {
		_, err := s.Append([]store.Record{{Seq: 1, Subject: []byte("a"), Time: at}}, false)
		if err == nil {
			_, err = s.Changes(1)
		}
		if err != nil {
			t.Fatal(err)
		}
		if got := s.State().FirstTime.UnixNano(); got != at {
			t.Errorf("the stream begins at %d, want %d", got, at)
		}
		if err := s.Rollback(); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}
