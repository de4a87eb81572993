package stream

import (
	"errors"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A leader whose clients never pause can still send a snapshot to a new replica. It stops processing its inbox until
// its changes are committed, and resumes once it has responded to the snapshot request.
func TestBusyLeaderSendsSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := &simCluster{
			t: t, rng: rand.New(rand.NewPCG(1, 1)), stored: map[string]uint64{}, ackSubjects: map[uint64]string{}, confirmedAcks: map[uint64]bool{},
		}
		for i := range all.servers {
			all.servers[i] = &member{cluster: all, n: i, disk: vfs.NewMem()}
		}
		m := all.servers[0]
		m.name = "N1"
		if err := m.start(); err != nil {
			t.Fatal(err)
		}
		defer m.stop(false)
		if _, err := m.host.Bootstrap(groupName, machine{m.sm, m}); err != nil {
			t.Fatal(err)
		}
		write := func() {
			for b := m.host.ProcessReadyGroups(); b != nil; b = m.host.ProcessReadyGroups() {
				m.host.FinishWrite(b, b.Write())
			}
		}
		for !m.sm.stream.IsLeader() {
			m.host.Tick()
			write()
		}
		s := m.bench.stream
		m.bench.turn(action{do: func(b *bench) { b.publish("s.1", "", "", "text") }})
		if _, err := m.sm.Snapshot(m.sm.Applied(), nil); !errors.Is(err, store.ErrUncommitted) {
			t.Fatalf("the snapshot includes uncommitted changes: %v", err)
		}
		if !s.mustDelayTurn(s.commitBeforeTurn()) {
			t.Error("the leader starts a turn before it has sent the snapshot")
		}
		write()
		if part, err := m.sm.Snapshot(m.sm.Applied(), nil); err != nil || len(part) == 0 {
			t.Errorf("the leader sends no snapshot: %v", err)
		}
		if s.mustDelayTurn(s.commitBeforeTurn()) {
			t.Error("the leader stays paused")
		}
	})
}

// A leader stays paused until each reason for it has ended or timed out.
func TestPauseForTwoReasons(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p pause
		expect := func(when string, want bool) {
			t.Helper()
			if p.isActive() != want {
				t.Errorf("%s: paused is %v", when, !want)
			}
		}
		p.updateForSnapshot(store.ErrUncommitted, func() {})
		resume := p.awaitForMaintenance(p.signalCommitted, nil)
		p.updateForSnapshot(nil, func() {})
		expect("after the snapshot", true)
		resume()
		expect("after both", false)

		p.updateForSnapshot(store.ErrUncommitted, func() {})
		p.awaitForMaintenance(p.signalCommitted, nil)()
		expect("after the maintenance", true)
		<-time.After(pauseTimeout)
		p.updateForSnapshot(store.ErrUncommitted, func() {})
		expect("after the timeout", false)
		<-time.After(pauseCooldown + 1)
		p.updateForSnapshot(store.ErrUncommitted, func() {})
		expect("after the cooldown", true)
	})
}
