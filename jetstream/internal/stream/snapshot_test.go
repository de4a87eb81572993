package stream

import (
	"errors"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/midge-nats/midge/internal/dev/testutil"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store/layout"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A replica is killed, or loses power, at any point while it installs the first part of a snapshot. If the installation
// has already removed its consumers, the replica must report applied index 0, so that it receives them again.
func TestInstallIsInterrupted(t *testing.T) {
	from, to := testutil.Seeds(20)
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
				if applied := b.stream.Messages.State().Applied; consumers == 0 {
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
