package jetstream

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// The reserved bytes and the index of subjects follow every way in which a stream comes, changes and goes.
func TestTotalsAndSubjectsFollowTheStreams(t *testing.T) {
	starts := map[string]func(t *testing.T, disk vfs.FS) *bench{
		"standalone": func(t *testing.T, disk vfs.FS) *bench { return startBench(t, disk, nil) },
		"clustered":  startMetaLeader,
	}
	for name, start := range starts {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := vfs.NewMem()
				b := start(t, disk)
				expectReserved := func(step string, file, memory uint64) {
					t.Helper()
					time.Sleep(time.Minute) // for the reconciler
					synctest.Wait()
					if st := b.engine.stats(); st.ReservedStorage != file || st.ReservedMemory != memory {
						t.Errorf("after %s, %d and %d bytes are reserved, want %d and %d", step, st.ReservedStorage, st.ReservedMemory, file, memory)
					}
				}
				expect := func(step string, file, memory uint64, belowA ...string) {
					t.Helper()
					expectReserved(step, file, memory)
					var resp api.StreamNamesResponse
					must(t, b.requestAPI("STREAM.NAMES", map[string]any{"subject": "a.>"}, &resp))
					if !slices.Equal(resp.Streams, belowA) {
						t.Errorf("after %s, %v have subjects below a, want %v", step, resp.Streams, belowA)
					}
				}
				config := func(name string, maxBytes int, subjects ...string) streamConfig {
					return streamConfig{"name": name, "max_bytes": maxBytes, "subjects": subjects}
				}
				b.engine.SetCapacity(Capacity{MaxStore: 1 << 20, MaxMemory: 1 << 20})
				expect("the start", 0, 0)

				must(t, b.createStream(config("F", 1000, "a.1", "a.2.*")))
				must(t, b.createStream(streamConfig{"name": "M", "max_bytes": 500, "subjects": []string{"a.m"}, "storage": "memory"}))
				expect("the creates", 1000, 500, "F", "M")
				if err := b.createStream(config("G", 7, "a.*.x")); !errors.Is(err, api.ErrStreamSubjectOverlap) {
					t.Errorf("an overlapping stream gets %v", err)
				}
				if b.createStream(config("G", 1<<20, "a.g")) == nil {
					t.Error("a stream gets more bytes than the server has left")
				}
				expect("the refused creates", 1000, 500, "F", "M")
				must(t, b.requestAPI("STREAM.UPDATE.F", config("F", 300, "b.1"), nil))
				expect("the update", 300, 500, "M")
				must(t, b.restore(config("S", 20, "a.1"), backupContents{}.entriesArchive(t)))
				expect("the restore", 320, 500, "M", "S")
				must(t, b.requestAPI("STREAM.DELETE.M", nil, nil))
				expect("the delete", 320, 0, "S")

				b.engine.DisableAccount("APP")
				expectReserved("disabling the account", 0, 0)
				must(t, b.engine.EnableAccount(b.account, api.Unlimited, nil))
				expect("enabling the account", 320, 0, "S")
				b.stop()
				b = start(t, disk)
				expect("the restart", 320, 0, "S")
			})
		})
	}
}

// listCountingFS counts the listings of the parent of the accounts' directories.
type listCountingFS struct {
	vfs.FS
	listings atomic.Int64
}

func (fs *listCountingFS) List(name string) ([]string, error) {
	if path.Base(name) == "jetstream" {
		fs.listings.Add(1)
	}
	return fs.FS.List(name)
}

func TestAccountsShareOneListingOfTheirDirectories(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const accounts = 20
		disk := &listCountingFS{FS: vfs.NewMem()}
		for i := range accounts / 2 {
			must(t, disk.MkdirAll(fmt.Sprint("data/jetstream/A", i)))
		}
		b := startBench(t, disk, nil)
		synctest.Wait()
		before := disk.listings.Load()
		for i := range accounts {
			name := fmt.Sprint("A", i)
			must(t, b.engine.EnableAccount(b.broker.Account(name), api.Unlimited, nil))
			if dir := b.engine.account(name).catalog.Dir(); dir != "data/jetstream/"+name {
				t.Errorf("%s has the directory %s", name, dir)
			}
		}
		if n := disk.listings.Load() - before; n > 1 {
			t.Errorf("%d accounts have listed the directories %d times", accounts, n)
		}
	})
}
