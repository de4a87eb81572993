package stream

import (
	"errors"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A leader whose clients never pause shows its state to a new copy all the same: it begins nothing
// new until what it has done is agreed on, and goes on when it has answered.
func TestBusyLeaderShowsItsState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := &members{t: t, rng: rand.New(rand.NewPCG(1, 1)), stored: map[string]uint64{}, delivered: map[uint64]string{}, done: map[uint64]bool{}}
		for i := range all.servers {
			all.servers[i] = &member{all: all, n: i, disk: vfs.NewMem()}
		}
		m := all.servers[0]
		m.name = "N1"
		if err := m.start(); err != nil {
			t.Fatal(err)
		}
		defer m.stop(false)
		if _, err := m.host.Bootstrap(groupName, machine{m.copy, m}); err != nil {
			t.Fatal(err)
		}
		write := func() {
			for b := m.host.Work(); b != nil; b = m.host.Work() {
				m.host.Written(b, b.Write())
			}
		}
		for !m.copy.stream.isLeading() {
			m.host.Tick()
			write()
		}
		s := m.bench.stream
		m.bench.turn(action{do: func(b *bench) { b.publish("s.1", "", "", "text") }})
		if _, err := m.copy.Snapshot(m.copy.Applied(), nil); !errors.Is(err, store.ErrUncommitted) {
			t.Fatalf("it shows what is not agreed on: %v", err)
		}
		if !s.isStuck() {
			t.Error("it takes more before it has shown its state")
		}
		write()
		if part, err := m.copy.Snapshot(m.copy.Applied(), nil); err != nil || len(part) == 0 {
			t.Errorf("it does not show its state: %v", err)
		}
		if s.isStuck() {
			t.Error("it does not go on")
		}
	})
}
