package stream

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// terminatedPair is a leader and a follower. Messages 1 and 2 are terminated with the reasons "secret" and "public",
// which both replicas have saved.
type terminatedPair struct {
	t                *testing.T
	group            recordingGroup
	bench            *bench // of the leader
	leader, follower *StateMachine
	disks            [2]*vfs.Mem // of the leader and the follower
	numApplied       int         // by the follower
}

func newTerminatedPair(t *testing.T) *terminatedPair {
	p := &terminatedPair{t: t, disks: [2]*vfs.Mem{vfs.NewMem(), vfs.NewMem()}}
	p.bench, p.leader = p.open(p.disks[0])
	_, p.follower = p.open(p.disks[1])
	p.check(p.leader.Lead())
	b := p.bench
	p.commit(func() { p.check((&member{bench: b}).addConsumer()) })
	for range 2 {
		p.commit(func() { b.publish("s", "_INBOX.a", "", "text") })
	}
	p.commit(func() { b.publish(api.Prefix+"CONSUMER.MSG.NEXT.S.EACH", "_INBOX.b", "", "2") })
	p.commit(b.deliver)
	p.commit(func() { b.publish(b.ackSubjects["EACH 000001"], "", "", "+TERM secret") })
	p.commit(func() { b.publish(b.ackSubjects["EACH 000002"], "", "", "+TERM public") })
	p.commit(b.stream.proposeOutcomes)
	p.applyLog()
	p.expectSaved("secret", true)
	return p
}

func (p *terminatedPair) check(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *terminatedPair) open(disk *vfs.Mem) (*bench, *StateMachine) {
	cfg := &api.StreamConfig{Name: "S", Subjects: []string{"s"}, Storage: api.FileStorage, Replicas: 3}
	if err := cfg.Prepare(&api.StreamEnv{Account: api.Unlimited, MaxPayload: 1 << 20}, false); err != nil {
		p.t.Fatal(err)
	}
	b := newBenchOn(p.t, disk, cfg)
	p.t.Cleanup(b.stop)
	return b, testutil.Must(b.stream.ConvertToReplica(&p.group, func(err error) { p.t.Error(err) }))
}

func (p *terminatedPair) commit(change func()) {
	p.bench.turn(action{do: func(b *bench) {
		change()
		b.stream.mustCommit = true
	}})
	p.check(p.leader.Committed(uint64(len(p.group.entries))))
}

func (p *terminatedPair) erase() {
	p.commit(func() {
		if err := p.bench.stream.DeleteMsg(1, true); err != nil {
			p.t.Fatal(err)
		}
	})
}

func (p *terminatedPair) applyLog() {
	for ; p.numApplied < len(p.group.entries); p.numApplied++ {
		p.check(p.follower.Apply(uint64(p.numApplied+1), p.group.entries[p.numApplied]))
	}
}

func (p *terminatedPair) installSnapshot() {
	var request []byte
	for first := true; first || request != nil; first = false {
		part := testutil.Must(p.leader.Snapshot(p.leader.Applied(), request))
		request = testutil.Must(p.follower.InstallSnapshot(p.leader.Applied(), part, first))
	}
}

// hasOutcomesWith reports whether a generation of the file of outcomes has a text.
func hasOutcomesWith(disk vfs.FS, text string) bool {
	for _, suffix := range []string{format.MetaSuffix, format.MetaOldSuffix} {
		f, err := disk.Open("data/outcomes" + suffix)
		if err != nil {
			continue
		}
		b := make([]byte, 4<<10)
		n, _ := f.ReadAt(b, 0)
		f.Close()
		if bytes.Contains(b[:n], []byte(text)) {
			return true
		}
	}
	return false
}

// expectSaved saves both replicas, and checks whether their disks have a text.
func (p *terminatedPair) expectSaved(text string, want bool) {
	p.t.Helper()
	p.check(errors.Join(p.leader.Save(new(p.leader.Checkpoint())), p.follower.Save(new(p.follower.Checkpoint()))))
	for i, disk := range p.disks {
		if got := hasOutcomesWith(disk, text); got != want {
			p.t.Fatalf("replica %d has %q: %v, want %v", i, text, got, want)
		}
	}
}

// [I-46]
func TestErasureOfReasonReachesReplicas(t *testing.T) {
	deleteConsumer := func(p *terminatedPair) { p.check(p.bench.stream.DeleteConsumer(p.bench.stream.Consumer("EACH"))) }
	// forget makes the follower the only one that knows the reasons.
	forget := func(p *terminatedPair) {
		p.bench.stream.Consumer("EACH").Observer().EraseReason(1)
		p.bench.stream.dropOutcomes()
	}
	for _, c := range []struct {
		name        string
		run         func(p *terminatedPair)
		keepsOthers bool
	}{
		{"log", func(p *terminatedPair) { p.erase(); p.applyLog() }, true},
		{"snapshot", func(p *terminatedPair) { p.erase(); p.installSnapshot() }, true},
		{"snapshot without outcomes", func(p *terminatedPair) {
			p.erase()
			p.check(p.leader.Save(new(p.leader.Checkpoint())))
			p.bench.stream.outcomes.latest.Store(nil)
			p.installSnapshot()
		}, false},
		{"deleted consumer", func(p *terminatedPair) { p.commit(func() { deleteConsumer(p) }); p.erase(); p.applyLog() }, false},
		{"unknown to the leader", func(p *terminatedPair) { forget(p); p.erase(); p.applyLog() }, false},
		{"kill before the save", func(p *terminatedPair) {
			forget(p)
			p.erase()
			p.applyLog()
			p.check(p.follower.stream.Messages.Sync())
			p.disks[1] = p.disks[1].Kill()
			_, p.follower = p.open(p.disks[1])
			for _, entry := range p.group.entries {
				p.check(p.follower.Replay(entry))
			}
		}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newTerminatedPair(t)
				c.run(p)
				p.expectSaved("secret", false)
				if c.keepsOthers {
					p.expectSaved("public", true)
				}
				for seed := range uint64(8) {
					if hasOutcomesWith(p.disks[seed%2].Crash(rand.New(rand.NewPCG(seed, 0))), "secret") {
						t.Errorf("seed %d: a power loss brings the reason back", seed)
					}
				}
			})
		})
	}
}

// The record of a message's end may still wait for an entry when the message is erased. [I-46]
func TestErasureKeepsRecordOutOfLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTerminatedPair(t)
		s := p.bench.stream
		p.commit(func() {
			for seq := range uint64(2) {
				s.recordForConsumer(drops.Terminated, 1, s.Consumer("EACH"), seq+1, fmt.Sprint("record ", seq+1))
			}
			if err := s.DeleteMsg(1, true); err != nil {
				t.Fatal(err)
			}
		})
		if log := bytes.Join(p.group.entries, nil); bytes.Contains(log, []byte("record 1")) || !bytes.Contains(log, []byte("record 2")) {
			t.Errorf("the log should have only the record of message 2: %q", log)
		}
	})
}
