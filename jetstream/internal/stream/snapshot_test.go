package stream

import (
	"errors"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A replica is killed, or loses power, at any point while it installs the first part of a snapshot. If the installation
// has already removed its consumers, the replica must report applied index 0, so that it receives them again.
func TestInstallIsInterrupted(t *testing.T) {
	from, to := testutil.SeedRange(20)
	lacking := 0
	for seed := from; seed < to; seed++ {
		synctest.Test(t, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 0))
			cfg := &api.StreamConfig{Name: "S", Subjects: []string{"s"}, Storage: api.FileStorage, Replicas: 3}
			if err := cfg.Prepare(&api.StreamEnv{Account: api.Unlimited, MaxPayload: 1 << 20}, false); err != nil {
				t.Fatal(err)
			}
			disk := vfs.NewMem()
			m := &member{bench: newBenchOn(t, disk, cfg)}
			defer m.bench.stop()
			s := m.bench.stream
			if err := m.addConsumer(); err != nil {
				t.Fatal(err)
			}
			s.skipTo(5)
			sm, err := s.ConvertToReplica(new(member), func(error) {})
			if err == nil {
				err = s.Messages.Sync()
			}
			if err != nil || sm.Applied() == 0 {
				t.Fatalf("the replica starts at index %d, %v", sm.Applied(), err)
			}

			var wrecks []*vfs.Mem
			m.bench.disk.SetHook(func(int, vfs.Op, string) error {
				wrecks = append(wrecks, disk.Kill(), disk.Crash(rng))
				return nil
			})
			_, err = sm.InstallSnapshot(9, nil, true)
			m.bench.disk.SetHook(nil)
			if err == nil {
				t.Error("an empty part is accepted")
			}
			for i, wreck := range append(wrecks, disk.Clone()) {
				consumers := 0
				if err := layout.EachConsumer(wreck, "data", func(layout.ConsumerRecord) { consumers++ }); err != nil && !errors.Is(err, vfs.ErrNotExist) {
					t.Fatal(err)
				}
				b := newBenchOn(t, wreck, cfg)
				applied := b.stream.Messages.State().Applied
				if consumers == 0 {
					lacking++
					if applied != 0 {
						t.Errorf("seed %d, wreck %d: the replica has no consumers, but reports applied index %d", seed, i, applied)
					}
				}
				b.stop()
			}
		})
	}
	if lacking == 0 {
		t.Error("no replica has lost its consumers")
	}
}

// recordingGroup is a Proposer that keeps the entries.
type recordingGroup struct {
	Proposer
	entries [][]byte // the entry with index i is at i-1
}

func (g *recordingGroup) Propose(encode func(index uint64) []byte) error {
	if entry := encode(uint64(len(g.entries) + 1)); entry != nil {
		g.entries = append(g.entries, entry)
	}
	return nil
}

// A snapshot lacks the messages that are removed while it is sent. Until its receiver has applied that removal,
// different totals do not mean that it has diverged. From then on they do.
func TestTotalsAfterASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		cfg := &api.StreamConfig{Name: "S", Subjects: []string{"s"}, Storage: api.FileStorage, Replicas: 3}
		if err := cfg.Prepare(&api.StreamEnv{Account: api.Unlimited, MaxPayload: 1 << 20}, false); err != nil {
			t.Fatal(err)
		}
		group := new(recordingGroup)
		newReplica := func() (*bench, *StateMachine) {
			b := newBenchOn(t, vfs.NewMem(), cfg)
			t.Cleanup(b.stop)
			sm, err := b.stream.ConvertToReplica(group, func(err error) { t.Error(err) })
			check(err)
			return b, sm
		}
		b, leader := newReplica()
		_, follower := newReplica()
		check(leader.Lead())
		commit := func(change func()) {
			b.turn(action{do: func(*bench) { change() }})
			check(leader.Committed(uint64(len(group.entries))))
		}
		publish := func() { b.publish("s", "_INBOX.a", "", "text") }
		for range 3 {
			commit(publish)
		}

		index := leader.Applied()
		part, err := leader.Snapshot(index, nil)
		check(err)
		commit(publish)
		commit(leader.ProposeTotalsComparison)
		commit(func() {
			_, err = b.stream.Purge(store.Purge{Seq: 3})
			b.stream.mustCommit = true
		})
		check(err)
		for first := true; ; first = false {
			request, err := follower.InstallSnapshot(index, part, first)
			check(err)
			if request == nil {
				break
			}
			part, err = leader.Snapshot(index, request)
			check(err)
		}
		commit(leader.ProposeTotalsComparison)
		for ; index < uint64(len(group.entries)); index++ {
			check(follower.Apply(index+1, group.entries[index]))
		}

		commit(publish)
		commit(leader.ProposeTotalsComparison)
		index = uint64(len(group.entries)) // the follower misses the publish
		if err := follower.Apply(index, group.entries[index-1]); !errors.As(err, new(*TotalsMismatch)) {
			t.Errorf("a replica that lacks a message gets %v", err)
		}
	})
}

// A key is overwritten while a snapshot is sent, so the snapshot has none of its values. Until the receiver has the new
// one, it must not serve the direct gets of the client that wrote the old one. [JC-83]
func TestPositionAfterASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		cfg := &api.StreamConfig{Name: "S", Subjects: []string{"s"}, Storage: api.FileStorage, Replicas: 3, MaxMsgsPerSubject: 1}
		if err := cfg.Prepare(&api.StreamEnv{Account: api.Unlimited, MaxPayload: 1 << 20}, false); err != nil {
			t.Fatal(err)
		}
		group := new(recordingGroup)
		newReplica := func() (*bench, *StateMachine) {
			b := newBenchOn(t, vfs.NewMem(), cfg)
			t.Cleanup(b.stop)
			sm, err := b.stream.ConvertToReplica(group, func(err error) { t.Error(err) })
			check(err)
			return b, sm
		}
		b, leader := newReplica()
		_, follower := newReplica()
		check(leader.Lead())
		put := func() {
			b.turn(action{do: func(*bench) { b.publish("s", "_INBOX.a", "", "text") }})
			check(leader.Committed(uint64(len(group.entries))))
		}
		put()
		written := b.stream.Position()
		written.Created = follower.stream.Created.UnixNano()

		part, err := leader.Snapshot(written.Index, nil)
		check(err)
		put()
		for first := true; ; first = false {
			request, err := follower.InstallSnapshot(written.Index, part, first)
			check(err)
			if request == nil {
				break
			}
			part, err = leader.Snapshot(written.Index, request)
			check(err)
		}
		if s := follower.stream; s.HasReached(written) && s.Messages.State().Messages == 0 {
			t.Error("a replica without any value of the key has reached the position of its write")
		}
		check(follower.Apply(written.Index+1, group.entries[written.Index]))
		if !follower.stream.HasReached(written) {
			t.Error("a replica that has caught up has not reached the position")
		}
	})
}
