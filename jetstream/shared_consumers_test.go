package jetstream

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// createTogether creates the consumers C0, C1 and so on in the stream S, with requests that wait for the same turn. It
// returns the error of each. hook is the disk's hook from that turn on. Call it in a synctest bubble.
func createTogether(t *testing.T, b *bench, faults *vfs.Faults, n int, hook func(int, vfs.Op, string) error) []*api.Error {
	t.Helper()
	return requestTogether(t, faults, n, hook, func(i int) *inbox {
		body := fmt.Appendf(nil, `{"stream_name":"S","config":{"durable_name":"C%d","ack_policy":"explicit"}}`, i)
		return b.request(fmt.Sprint(api.Prefix, "CONSUMER.CREATE.S.C", i), "", body)
	})
}

// deleteTogether deletes the consumers of createTogether in the same way.
func deleteTogether(t *testing.T, b *bench, faults *vfs.Faults, n int, hook func(int, vfs.Op, string) error) []*api.Error {
	t.Helper()
	return requestTogether(t, faults, n, hook, func(i int) *inbox {
		return b.request(fmt.Sprint(api.Prefix, "CONSUMER.DELETE.S.C", i), "", nil)
	})
}

func requestTogether(t *testing.T, faults *vfs.Faults, n int, hook func(int, vfs.Op, string) error, request func(i int) *inbox) (errs []*api.Error) {
	t.Helper()
	resume := make(chan struct{})
	faults.SetHook(func(n int, op vfs.Op, name string) error {
		<-resume
		return hook(n, op, name)
	})
	var inboxes []*inbox
	for i := -1; i < n; i++ { // the turn of C-1 waits for the disk
		inboxes = append(inboxes, request(i))
		synctest.Wait()
	}
	close(resume)
	for _, in := range inboxes[1:] {
		m, err := in.next()
		must(t, err)
		var resp struct{ Error *api.Error }
		must(t, json.Unmarshal([]byte(m.payload), &resp))
		errs = append(errs, resp.Error)
	}
	return errs
}

func startWithInterestStream(t *testing.T) (*bench, *vfs.Mem, *vfs.Faults) {
	t.Helper()
	disk := vfs.NewMem()
	faults := &vfs.Faults{FS: disk}
	b := startBench(t, faults, nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}, "retention": "interest"}))
	return b, disk, faults
}

func TestConsumersCreatedTogetherShareSyncs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = 64
		b, disk, faults := startWithInterestStream(t)
		var syncs atomic.Int64
		errs := createTogether(t, b, faults, n, func(_ int, op vfs.Op, _ string) error {
			if op == vfs.OpSync || op == vfs.OpSyncDir {
				syncs.Add(1)
			}
			return nil
		})
		if slices.ContainsFunc(errs, func(e *api.Error) bool { return e != nil }) || syncs.Load() > n/4 {
			t.Fatalf("%d syncs, errors %v", syncs.Load(), errs)
		}
		expectAfterPowerFailure := func(check func(i int, info *api.ConsumerInfo) bool) {
			for seed := range uint64(5) {
				after := startBench(t, disk.Crash(rand.New(rand.NewPCG(seed, 0))), nil)
				for i := range n {
					if info, err := after.consumerInfo("S", fmt.Sprint("C", i)); !check(i, info) {
						t.Errorf("seed %d: C%d is %+v, %v", seed, i, info, err)
					}
				}
				after.stop()
			}
		}
		expectAfterPowerFailure(func(_ int, info *api.ConsumerInfo) bool { return info != nil })
		must(t, b.requestAPI("CONSUMER.DELETE.S.C10", nil, nil))
		must(t, b.createConsumer("S", map[string]any{"durable_name": "C11", "ack_policy": "explicit", "description": "new"}))
		expectAfterPowerFailure(func(i int, info *api.ConsumerInfo) bool {
			return (info == nil) == (i == 10) && (i != 11 || info.Config.Description == "new")
		})
	})
}

func TestConsumersDeletedTogetherShareSyncs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const numCreated, numDeleted = 64, 60
		b, disk, faults := startWithInterestStream(t)
		createTogether(t, b, faults, numCreated, func(int, vfs.Op, string) error { return nil })
		var syncs atomic.Int64
		errs := deleteTogether(t, b, faults, numDeleted, func(_ int, op vfs.Op, _ string) error {
			if op == vfs.OpSync || op == vfs.OpSyncDir {
				syncs.Add(1)
			}
			return nil
		})
		if slices.ContainsFunc(errs, func(e *api.Error) bool { return e != nil }) || syncs.Load() > numDeleted/4 {
			t.Fatalf("%d syncs, errors %v", syncs.Load(), errs)
		}
		for seed := range uint64(5) {
			after := startBench(t, disk.Crash(rand.New(rand.NewPCG(seed, 0))), nil)
			for i := range numCreated {
				if info, err := after.consumerInfo("S", fmt.Sprint("C", i)); (info == nil) != (i < numDeleted) {
					t.Errorf("seed %d: C%d is %+v, %v", seed, i, info, err)
				}
			}
			after.stop()
		}
	})
}

// A deletion that is not durable fails, also if its file has been removed with those of others.
func TestFailedDeletionsKeepTheirConsumers(t *testing.T) {
	for _, failing := range []vfs.Op{vfs.OpRemove, vfs.OpSyncDir} {
		synctest.Test(t, func(t *testing.T) {
			const n = 3
			b, _, faults := startWithInterestStream(t)
			createTogether(t, b, faults, n, func(int, vfs.Op, string) error { return nil })
			errs := deleteTogether(t, b, faults, n, func(_ int, op vfs.Op, name string) error {
				if op == failing && strings.Contains(name, "/consumers") {
					return vfs.ErrIO
				}
				return nil
			})
			for i, refusal := range errs {
				if info, _ := b.consumerInfo("S", fmt.Sprint("C", i)); refusal == nil || info == nil {
					t.Errorf("%v fails: C%d: error %v, info %v", failing, i, refusal, info)
				}
			}
		})
	}
}

func TestConsumerWithoutItsFileIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _, faults := startWithInterestStream(t)
		errs := createTogether(t, b, faults, 10, func(_ int, op vfs.Op, name string) error {
			if op == vfs.OpSync && (strings.Contains(name, "/shared.") || strings.Contains(name, "/C3.")) {
				return vfs.ErrIO
			}
			return nil
		})
		for i, refusal := range errs {
			if info, _ := b.consumerInfo("S", fmt.Sprint("C", i)); (refusal != nil) != (i == 3) || (info == nil) != (i == 3) {
				t.Errorf("C%d: error %v, info %v", i, refusal, info)
			}
		}
	})
}

// The consumers of a damaged file are offline by name, and the stream keeps their messages.
func TestDamagedSharedFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, disk, faults := startWithInterestStream(t)
		createTogether(t, b, faults, 10, func(int, vfs.Op, string) error { return nil })
		must(t, b.requestAPI("CONSUMER.DELETE.S.C-1", nil, nil))
		b.stop()
		for _, name := range disk.Files() {
			if strings.Contains(name, "/shared.") {
				disk.Bytes(name)[100] ^= 1
			}
		}
		b = startBench(t, disk, nil)
		if _, err := b.consumerInfo("S", "C5"); err == nil || !strings.Contains(err.Error(), "shared.1") {
			t.Errorf("consumer info: %v", err)
		}
		if b.createConsumer("S", map[string]any{"durable_name": "C5", "ack_policy": "explicit"}) == nil {
			t.Error("an offline consumer was replaced")
		}
		fill(t, b, "a")
		if info, err := b.streamInfo("S"); err != nil || info.State.Messages != 1 || len(b.engine.Health("", "", "")) == 0 {
			t.Errorf("%+v, %v, health %v", info, err, b.engine.Health("", "", ""))
		}
		must(t, b.createConsumer("S", map[string]any{"durable_name": "other", "ack_policy": "explicit"}))
	})
}
