package jetstream

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/catalog"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// In a cluster, a change of one stream that waits for another server delays neither the requests about other streams
// nor their reconciliation.
func TestSlowChangeDelaysOnlyItsStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startMetaLeader(t, vfs.NewMem())
		acc, registrar := b.engine.account("APP"), b.engine.cluster.Load().registrar
		unassign := func(name string) {
			if err := registrar.Unassign("APP", name, acc.assignment(name).ID, ""); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		must(t, b.createStream(streamConfig{"name": "SLOW"}))
		acc.catalog.Do("SLOW", func(*catalog.Change) {
			unassign("SLOW")
			must(t, b.createStream(streamConfig{"name": "OTHER"}))
			unassign("OTHER")
			if acc.stream("OTHER") != nil || acc.stream("SLOW") == nil {
				t.Errorf("during the change, %d streams are open; want only SLOW", len(acc.sortedStreams()))
			}
		})
		synctest.Wait()
		if acc.stream("SLOW") != nil {
			t.Error("the deleted stream is open after its change has ended")
		}
	})
}

// Changes of different streams run concurrently in a cluster, and must not be granted the same bytes.
func TestConcurrentChangesShareTheServerLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startMetaLeader(t, vfs.NewMem())
		b.engine.SetCapacity(Capacity{MaxStore: 1000})
		acc := b.engine.account("APP")
		var granted atomic.Int64
		var changes sync.WaitGroup
		for i := range 5 {
			changes.Go(func() {
				ch := acc.catalog.Begin(fmt.Sprint("S", i))
				defer ch.End()
				if acc.reserveOnServer(ch, &api.StreamConfig{Storage: api.FileStorage, MaxBytes: 400}, new(api.StreamConfig)) == nil {
					granted.Add(1)
				}
				time.Sleep(time.Second)
			})
		}
		changes.Wait()
		if left := b.engine.catalogs.ReservedBytes(api.FileStorage); granted.Load() != 2 || left != 0 {
			t.Errorf("%d changes got 400 of 1000 bytes, and %d bytes stay reserved", granted.Load(), left)
		}
	})
}

// Two updates that have each passed the check of their own server cannot together exceed the account's limit.
func TestMetaLeaderChecksUpdatesAgainstTheAccountLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startMetaLeader(t, vfs.NewMem())
		acc, limits := b.engine.account("APP"), api.Unlimited
		limits.MaxStore = 1000
		acc.setLimits(limits, nil)
		b.engine.SetCapacity(Capacity{MaxStore: 1 << 20})
		time.Sleep(2 * maintenanceInterval) // until the server has announced its capacity
		for i, isGranted := range []bool{true, false} {
			name := fmt.Sprint("S", i)
			must(t, b.createStream(streamConfig{"name": name, "max_bytes": 100}))
			acc.catalog.Do(name, func(ch *catalog.Change) {
				next := *ch.Stream().Config()
				next.MaxBytes = 600
				if err := ch.Assign(&next); (err == nil) != isGranted {
					t.Errorf("the update of %s gets %v", name, err)
				}
			})
		}
	})
}

// A halted stream can be deleted before it is reopened, and then stays deleted.
func TestDeleteHaltedStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBench(t, vfs.NewMem(), nil)
		must(t, b.createStream(streamConfig{"name": "S"}))
		acc := b.engine.account("APP")
		if acc.stream("S").Call(func() { panic("planted") }) == nil {
			t.Fatal("the stream has not halted")
		}
		must(t, b.requestAPI("STREAM.DELETE.S", nil, nil))
		time.Sleep(time.Minute)
		if acc.stream("S") != nil || len(b.engine.Health("", "", "")) > 0 {
			t.Errorf("the stream is back:\n%s", b.logged)
		}
	})
}

// A replica is never served on its own because an earlier stream of its name was deleted. It gets an assignment as an
// orphan, even if its directory has a suffix. This happens after the meta group was restored from a backup. [JC-98]
func TestReplicaThatIsNewerThanATombstone(t *testing.T) {
	for _, dir := range []string{"S", "S.1"} {
		synctest.Test(t, func(t *testing.T) {
			disk := vfs.NewMem()
			b := startMetaLeader(t, disk)
			must(t, b.createStream(streamConfig{"name": "S"}))
			config := b.engine.account("APP").stream("S").Config()
			must(t, b.requestAPI("STREAM.DELETE.S", nil, nil))
			time.Sleep(time.Second)
			b.stop()
			stored := layout.StreamMeta{Name: "S", Created: time.Now().UTC(), Config: config}
			must(t, layout.WriteStream(disk, "data/jetstream/APP/"+dir, stored, "S-lost"))

			b = startMetaLeader(t, disk)
			acc := b.engine.account("APP")
			if s := acc.stream("S"); s == nil || !strings.HasSuffix(s.Dir, dir) || !b.logged.Has("had lost its assignment") {
				t.Errorf("the replica in %s was not recovered as an orphan:\n%s", dir, b.logged)
			}
		})
	}
}

// An empty store that was opened without its assignment has another identity than the one that the other replicas
// expect.
func TestBootstrapTakesTheAssignedIdentity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startMetaLeader(t, vfs.NewMem())
		must(t, b.createStream(streamConfig{"name": "S"}))
		acc := b.engine.account("APP")
		a := acc.assignment("S")
		rec := meta.Record{ID: a.ID, Created: a.Created, Members: a.Members, Group: "G", BootstrapServer: "N1", StoreIdentity: 77}
		if err := b.engine.cluster.Load().registrar.Assign("APP", &rec, a.StreamConfig, false); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if got := acc.stream("S").FileStore().Identity(); got != rec.StoreIdentity {
			t.Errorf("the store has the identity %d, want %d", got, rec.StoreIdentity)
		}
	})
}
