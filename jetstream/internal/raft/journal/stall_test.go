package journal

import (
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// Entries that need no sync do not wait for a disk that stalls at the end of a segment, and the next sync covers them.
// The test runs in real time, because a goroutine that waits for a mutex stops the clock of a synctest bubble.
func TestUnsyncedWritesGoOnWhileDiskStalls(t *testing.T) {
	for _, stalled := range []vfs.Op{vfs.OpSync, vfs.OpCreate, vfs.OpSyncDir} {
		var goroutines sync.WaitGroup
		mem := vfs.NewMem()
		disk := &vfs.Faults{FS: mem}
		o := Options{Store: smallOptions(disk).Store, Unsynced: true}
		o.Store.SegmentBytes, o.Store.CheckpointBytes = 32<<10, 1<<20
		o.Store.Go = func(_ string, fn func()) { goroutines.Go(fn) }
		o.Store.MaxRollWait = 50 * time.Millisecond
		j := mustOpen(t, o)
		l := mustCreate(t, j, "a")
		mustSucceed(t, l.Append(makeEntries(1, 1, "first")))
		mustSucceed(t, flush(j))

		released := make(chan struct{})
		disk.SetHook(func(_ int, op vfs.Op, _ string) error {
			if op == stalled {
				<-released
			}
			return nil
		})
		giveUp := time.AfterFunc(30*time.Second, func() { close(released) })
		for index := uint64(2); index < 40; index++ {
			mustSucceed(t, l.AppendUnsynced(makeEntries(index, 1, strings.Repeat("x", 1000))))
			mustSucceed(t, flush(j))
		}
		if !giveUp.Stop() {
			t.Fatalf("%s: the writes have waited for the disk", stalled)
		}
		close(released)

		mustSucceed(t, j.Sync())
		recovered := mustOpen(t, smallOptions(mem.Crash(rand.New(rand.NewPCG(1, 2)))))
		if formatLog(recovered.Log("a")) != formatLog(l) {
			t.Errorf("%s: after a power loss the log ends at %v", stalled, recovered.Log("a").LastPosition())
		}
		mustSucceed(t, recovered.Close())
		mustSucceed(t, j.Close())
		goroutines.Wait()
	}
}
