package jetstream

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// rig is a test server (a bench) that can capture the disk state that a crash at any point would leave.
type rig struct {
	*bench
	disk   *vfs.Mem
	faults *vfs.Faults
}

// startRig starts a rig. The caller must stop it: a test starts hundreds of rigs, too many to keep running until the
// test ends.
func startRig(t *testing.T, disk *vfs.Mem, syncAlways bool) rig {
	t.Helper()
	faults := &vfs.Faults{FS: disk}
	b, err := newBench(faults, func(o *Options) { o.SyncAlways = syncAlways })
	must(t, err)
	return rig{b, disk, faults}
}

// crashesDuring calls work, and returns the disk states that crashes during the call could leave. Before each change to
// the disk, and once at the end, it captures the state after a kill and after the given number of random power cuts.
func (r rig) crashesDuring(cuts int, work func()) (disks []*vfs.Mem) {
	var mu sync.Mutex
	rng := rand.New(rand.NewPCG(1, 1))
	crash := func() {
		mu.Lock()
		defer mu.Unlock()
		disks = append(disks, r.disk.Kill())
		for range cuts {
			disks = append(disks, r.disk.Crash(rng))
		}
	}
	r.faults.SetHook(func(_ int, op vfs.Op, _ string) error {
		if op != vfs.OpOpen && op != vfs.OpRead && op != vfs.OpList {
			crash()
		}
		return nil
	})
	work()
	r.faults.SetHook(nil)
	crash()
	mu.Lock()
	defer mu.Unlock()
	return disks
}

// createConsumerWithThreshold creates or updates consumer C of stream S.
func (r rig) createConsumerWithThreshold(threshold time.Duration) error {
	config := map[string]any{"name": "C", "ack_policy": "explicit", "inactive_threshold": threshold}
	return r.requestAPI("CONSUMER.CREATE.S.C", map[string]any{"stream_name": "S", "config": config}, nil)
}

// startWithUsedConsumer returns a rig with three messages that consumer C has delivered, all of it on disk.
func startWithUsedConsumer(t *testing.T, syncAlways bool, threshold time.Duration) rig {
	r := startRig(t, vfs.NewMem(), syncAlways)
	must(t, r.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
	must(t, r.createConsumerWithThreshold(threshold))
	fill(t, r.bench, "a", "a", "a")
	if got, err := r.fetch("S", "C", 3); len(got) != 3 {
		t.Fatalf("got %v, %v", got, err)
	}
	r.stop()
	r = startRig(t, r.disk.Clone(), syncAlways)
	t.Cleanup(r.stop)
	return r
}

// A consumer that reuses the name of a deleted consumer does not inherit that consumer's position. The test crashes the
// server at every point of the delete, and again at every point of the create. [J-73]
func TestConsumerOfAReusedNameSkipsNothing(t *testing.T) {
	for _, syncAlways := range []bool{true, false} {
		for _, threshold := range []time.Duration{time.Hour, time.Minute} {
			t.Run(fmt.Sprintf("sync always %v, threshold %v", syncAlways, threshold), func(t *testing.T) {
				createAgain := func(r rig, cuts int) {
					for _, disk := range r.crashesDuring(cuts, func() { must(t, r.createConsumerWithThreshold(threshold)) }) {
						after := startRig(t, disk, syncAlways)
						if info, err := after.consumerInfo("S", "C"); err == nil && info.NumPending != 3 {
							t.Fatalf("the new consumer has %d of 3 messages before it, and is at %+v", info.NumPending, info.Delivered)
						}
						after.stop()
					}
				}
				r := startWithUsedConsumer(t, syncAlways, threshold)
				disks := r.crashesDuring(1, func() { must(t, r.requestAPI("CONSUMER.DELETE.S.C", nil, nil)) })
				createAgain(r, 16)
				for _, disk := range disks {
					after := startRig(t, disk, syncAlways)
					if _, err := after.consumerInfo("S", "C"); err != nil {
						createAgain(after, 1)
					}
					after.stop()
				}
			})
		}
	}
}

// Short-lived and long-lived consumers are stored in different directories, so a new inactive threshold may move a
// consumer. A crash during the move does not duplicate the consumer, and the consumer does not come back after it is
// deleted. [J-73]
func TestCrashDuringConsumerMoveLeavesNoDuplicate(t *testing.T) {
	for from, to := range map[time.Duration]time.Duration{time.Minute: time.Hour, time.Hour: time.Minute} {
		r := startWithUsedConsumer(t, true, from)
		for _, disk := range r.crashesDuring(2, func() { must(t, r.createConsumerWithThreshold(to)) }) {
			after := startRig(t, disk, true)
			info, err := after.streamInfo("S")
			must(t, err)
			if n := info.State.Consumers; n > 1 || (n == 0 && to == time.Hour) {
				t.Fatalf("from %v to %v: the stream has %d consumers", from, to, n)
			} else if n == 1 {
				must(t, after.requestAPI("CONSUMER.DELETE.S.C", nil, nil))
			}
			after.stop()
			after = startRig(t, disk, true)
			if _, err := after.consumerInfo("S", "C"); err == nil {
				t.Fatalf("from %v to %v: the deleted consumer is back", from, to)
			}
			after.stop()
		}
	}
}

// A killed server may leave unsynced data, which the restarted server then finds. If a client retries a create or a
// publish and gets a success, the stream, consumer or message must survive a later power cut too. [J-60] [J-63]
func TestPowerCutAfterAKill(t *testing.T) {
	r := startRig(t, vfs.NewMem(), true)
	defer r.stop()
	steps := []func(r rig) error{
		func(r rig) error { return r.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}) },
		func(r rig) error { return r.createConsumerWithThreshold(time.Hour) },
		func(r rig) error { _, err := r.put("a", "text", "Nats-Msg-Id", "1"); return err },
	}
	for done, step := range steps {
		for _, disk := range r.crashesDuring(0, func() { must(t, step(r)) }) {
			next := startRig(t, disk, true)
			must(t, step(next))
			for seed := range uint64(8) {
				after := startRig(t, disk.Crash(rand.New(rand.NewPCG(seed, 2))), true)
				info, err := after.streamInfo("S")
				if err != nil || info.State.Consumers != min(done, 1) || info.State.Messages != uint64(done/2) {
					t.Fatalf("step %d, seed %d: %+v, %v\n%s", done, seed, info.State, err, after.logged)
				}
				after.stop()
			}
			next.stop()
		}
	}
}

// A consumer whose deletion was interrupted by a crash has its latest configuration. [J-73]
func TestCrashBringsNoOldConfigurationBack(t *testing.T) {
	for updates := range 2 {
		r := startWithUsedConsumer(t, true, time.Hour)
		latest := time.Hour
		for range updates + 1 {
			latest += time.Hour
			must(t, r.createConsumerWithThreshold(latest))
		}
		for _, disk := range r.crashesDuring(4, func() { must(t, r.requestAPI("CONSUMER.DELETE.S.C", nil, nil)) }) {
			after := startRig(t, disk, true)
			if info, err := after.consumerInfo("S", "C"); err == nil && info.Config.InactiveThreshold != latest {
				t.Errorf("its threshold is %v again, not %v", info.Config.InactiveThreshold, latest)
			}
			after.stop()
		}
	}
}
