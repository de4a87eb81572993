package file

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/cryptotest"

	"github.com/midge-nats/midge/internal/store/storetest"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// replicaPair is a stream with two replicas, and their committed changes.
type replicaPair struct {
	rng      *rand.Rand
	disks    [2]*vfs.Mem
	replicas [2]*Store
	opts     [2]Options
	leader   int
	runner   *storetest.Runner

	log         []logEntry // the committed entries; log[n] has Raft index n+1
	uncommitted []logEntry // the leader's uncommitted entries
	rollbacks   int        // changes that were rolled back
}

type logEntry struct {
	changes []byte
	model   *storetest.Model // the state after the changes
}

func (a *replicaPair) open(i int) error {
	o := a.opts[i]
	o.FS = a.disks[i]
	o.Dir = "x"
	o.Identity = 7
	s, err := Open(o)
	if err == nil && len(s.Recovery().Damage) > 0 {
		err = fmt.Errorf("damage: %v", s.Recovery().Damage)
	}
	a.replicas[i] = s
	return err
}

// modelAt returns the model after the nth change.
func (a *replicaPair) modelAt(n int) *storetest.Model {
	if n == 0 {
		return storetest.NewModel(1, store.FileMsgBytes)
	}
	return a.log[n-1].model.Clone()
}

// lead makes a replica the leader, once it has applied all committed changes.
func (a *replicaPair) lead(i int) error {
	if err := a.applyCommitted(i); err != nil {
		return err
	}
	a.leader, a.uncommitted = i, nil
	m := a.modelAt(len(a.log))
	a.runner = storetest.NewRunner(a.rng.Uint64(), a.replicas[i], m)
	a.runner.Clock = max(a.runner.Clock, m.LastTime)
	return a.replicas[i].SetLimits(m.Limits)
}

// applyCommitted makes a replica apply the committed changes that it lacks.
func (a *replicaPair) applyCommitted(i int) error {
	s := a.replicas[i]
	for n := int(s.State().Applied); n < len(a.log); n++ {
		if err := s.Apply(uint64(n+1), a.log[n].changes, func(*store.Record) {}); err != nil {
			return fmt.Errorf("apply %d: %w", n+1, err)
		}
	}
	return a.modelAt(len(a.log)).Check(s)
}

func (a *replicaPair) step() error {
	s := a.replicas[a.leader]
	switch k := a.rng.IntN(40); {
	case k < 22:
		return a.runner.Step()
	case k < 30: // the leader ends a batch and proposes it
		index := uint64(len(a.log) + len(a.uncommitted) + 1)
		changes, err := s.Changes(index)
		if err != nil || changes == nil {
			return err
		}
		a.uncommitted = append(a.uncommitted, logEntry{changes, a.runner.Model.Clone()})
	case k < 34: // some changes are committed
		n := a.rng.IntN(len(a.uncommitted) + 1)
		a.log = append(a.log, a.uncommitted[:n]...)
		a.uncommitted = a.uncommitted[n:]
		if err := s.WriteCommitted(uint64(len(a.log))); err != nil {
			return fmt.Errorf("write committed: %w", err)
		}
		return a.applyCommitted(1 - a.leader)
	case k < 35:
		for _, s := range a.replicas {
			if _, err := s.Maintain(0); err != nil {
				return err
			}
		}
		if len(a.log)%2 == 0 {
			return sweepAll(a.replicas[1-a.leader])
		}
	case k < 36: // the other replica becomes the leader
		a.rollbacks += len(a.uncommitted)
		if err := s.Rollback(); err != nil {
			return fmt.Errorf("rollback: %w", err)
		}
		if err := a.modelAt(len(a.log)).Check(s); err != nil {
			return fmt.Errorf("rolled back: %w", err)
		}
		return a.lead(1 - a.leader)
	case k < 37: // a replica loses power, and some of its unsynced data
		i := a.rng.IntN(2)
		if a.rng.IntN(2) == 0 {
			if err := a.replicas[i].Sync(); err != nil {
				return err
			}
		}
		a.disks[i] = a.disks[i].Crash(a.rng)
		if err := a.open(i); err != nil {
			return err
		}
		n := int(a.replicas[i].State().Applied)
		if err := a.modelAt(n).Check(a.replicas[i]); err != nil {
			return fmt.Errorf("opened at %d of %d: %w", n, len(a.log), err)
		}
		if i == a.leader {
			return a.lead(1 - i)
		}
		return a.applyCommitted(i)
	}
	return nil
}

// sweepAll runs a whole sweep, after which no file may hold a removed message.
func sweepAll(s *Store) (err error) {
	var pass SweepProgress
	for done := false; !done && err == nil; {
		done, err = s.SweepRemovedMessages(&pass)
	}
	if err == nil && s.MayHaveRemovedMessagesOnDisk() {
		err = errors.New("a removed message is left after a sweep")
	}
	return err
}

// A follower that applies the leader's changes has the same contents as the leader, regardless of rollbacks and of the
// storage options of either. After a crash, a replica recovers the state as of its applied index.
func TestReplicasStayEqual(t *testing.T) {
	from, to := testutil.SeedRange(10)
	names := []string{"interval", "s2", "aes", "always", "chacha"}
	rollbacks, changes := 0, 0
	for seed := from; seed < to; seed++ {
		cryptotest.SetGlobalRandom(t, seed)
		a := &replicaPair{rng: rand.New(rand.NewPCG(seed, 9)), disks: [2]*vfs.Mem{vfs.NewMem(), vfs.NewMem()}}
		for i := range a.opts {
			a.opts[i] = storeVariants[names[(int(seed)+i*int(seed/5))%len(names)]]
			a.opts[i].Replicated = true
			a.opts[i].SegmentBytes = 4096 + int64(i)*3000
			a.opts[i].TailBytes = 1024
			a.opts[i].CacheBytes = 1
			a.opts[i].CheckpointBytes = 20000
			if err := a.open(i); err != nil {
				t.Fatal(err)
			}
		}
		err := a.lead(0)
		for n := 0; n < 600 && err == nil; n++ {
			err = a.step()
			if errors.Is(err, store.ErrUncommitted) {
				err = a.rollBackAndLead()
			}
		}
		if err != nil {
			t.Fatalf("seed %d: %v (MIDGE_SEED=%d runs it alone)", seed, err, seed)
		}
		rollbacks, changes = rollbacks+a.rollbacks, changes+len(a.log)
	}
	t.Logf("%d changes committed, %d rolled back", changes, rollbacks)
}

// rollBackAndLead rolls back the leader's uncommitted changes, and resets the model to the committed state. It is
// called after an operation has failed with ErrUncommitted, which the model does not simulate.
func (a *replicaPair) rollBackAndLead() error {
	if err := a.replicas[a.leader].Rollback(); err != nil {
		return err
	}
	return a.lead(a.leader)
}

// Another server may send anything. Malformed changes change nothing, and the replica stays usable.
func TestHostileChanges(t *testing.T) {
	a := &replicaPair{rng: rand.New(rand.NewPCG(1, 9)), disks: [2]*vfs.Mem{vfs.NewMem(), vfs.NewMem()}}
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
		changes, err := a.replicas[0].Changes(uint64(len(a.log) + 1))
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
			if a.replicas[1].Apply(uint64(len(a.log)+1), bad, func(*store.Record) {}) != nil {
				refused++
				continue
			}
			// The changes are well formed but different: start over with a correct replica.
			a.disks[1] = vfs.NewMem()
			if err := a.open(1); err != nil {
				t.Fatal(err)
			}
			if err := a.applyCommitted(1); err != nil {
				t.Fatal(err)
			}
		}
		a.log = append(a.log, logEntry{changes, a.runner.Model.Clone()})
		if err := errors.Join(a.replicas[0].WriteCommitted(uint64(len(a.log))), a.applyCommitted(1)); err != nil {
			t.Fatal(err)
		}
	}
	if refused == 0 {
		t.Error("nothing was refused")
	}
}

// Commits without messages, such as those of consumers, leave a stream unused, also where they are replayed. [J-13]
func TestUnusedStreamBeginsAtZero(t *testing.T) {
	disk := vfs.NewMem()
	s, err := Open(Options{FS: disk, Dir: "x", Identity: 7, Replicated: true})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	_, err = s.Consumer("C")
	err = errors.Join(err, s.Commit(5))
	if err != nil {
		t.Fatal(err)
	}
	replayed, err := Open(Options{FS: disk.Kill(), Dir: "x", Identity: 7, Replicated: true})
	if err != nil {
		t.Fatal(err)
	}
	defer replayed.Close()
	if st := replayed.State(); st.Applied != 5 || st.FirstSeq != 0 || st.LastSeq != 0 {
		t.Errorf("after a replay, the state is %+v", st)
	}
}

// After a rollback, State.FirstTime is the time of the new first message, not that of the rolled-back message with the
// same sequence.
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

// A follower never looks for expired messages, and must forget the TTLs of removed ones all the same. [J-97]
func TestFollowerForgetsTTLsOfRemovedMessages(t *testing.T) {
	var replicas [2]*Store
	for i := range replicas {
		s, err := Open(Options{FS: vfs.NewMem(), Dir: "x", Identity: 7, Replicated: true, Limits: store.Limits{MaxMsgs: 10}})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		replicas[i] = s
	}
	leader, follower := replicas[0], replicas[1]
	for index := uint64(1); index <= 100; index++ {
		_, appendErr := leader.Append(slices.Repeat([]store.Record{{Subject: []byte("a"), Time: 1, TTL: 100}}, 100), false)
		changes, err := leader.Changes(index)
		if err := errors.Join(appendErr, err, leader.WriteCommitted(index), follower.Apply(index, changes, func(*store.Record) {})); err != nil {
			t.Fatal(err)
		}
	}
	if n := len(follower.ListTTLs()); n > 2000 {
		t.Errorf("10 messages have %d TTLs", n)
	}
	if due, _ := follower.Expired(200, 100, nil); len(due) != 10 {
		t.Errorf("due %v, want 10 messages", due)
	}
}
