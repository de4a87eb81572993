package cluster

import (
	"encoding/binary"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/internal/raft/journal"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// startDriver starts a driver without groups, whose journal does not sync.
func startDriver(t *testing.T, fs vfs.FS, send func(p *core.Publisher, server string, message []byte)) *raftDriver {
	t.Helper()
	j := testutil.Must(journal.Open(journal.Options{Store: file.Options{FS: fs, Dir: "journal"}, Unsynced: true}))
	d := testutil.Must(newRaftDriver(raftDriverOptions{
		server: "A", journal: j, unsynced: true, broker: core.New(new(group.Group), new(testutil.Log)), send: send,
		tick: func() {}, afterWork: func() {}, logf: t.Errorf,
	}))
	d.start()
	return d
}

// Frames leave in the order in which the groups have produced them, whichever goroutines send them.
func TestFramesAreSentInOrder(t *testing.T) {
	const goroutines, framesEach = 8, 500
	var produced, sent uint64
	d := startDriver(t, vfs.NewMem(), func(_ *core.Publisher, _ string, message []byte) {
		sent++
		if _, frame, err := parseMessage(message); err != nil || binary.LittleEndian.Uint64(frame) != sent {
			t.Errorf("message %d has the frame %v, or the error %v", sent, frame, err)
		}
	})
	var callers sync.WaitGroup
	for range goroutines {
		callers.Go(func() {
			for range framesEach {
				_ = d.call(func() {
					produced++
					d.Send("B", binary.LittleEndian.AppendUint64(nil, produced))
				})
			}
		})
	}
	callers.Wait()
	d.close()
	if sent != goroutines*framesEach {
		t.Errorf("%d of %d frames are sent", sent, produced)
	}
}

// While one goroutine writes the journal, its frames are on their way, and others can run the groups. Closing waits for
// the write.
func TestInlineWriteHoldsNoLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var isSlow, isSent, isClosed atomic.Bool
		release := make(chan struct{})
		fs := &vfs.Faults{FS: vfs.NewMem(), Hook: func(_ int, op vfs.Op, _ string) error {
			if op == vfs.OpWrite && isSlow.Load() {
				<-release
			}
			return nil
		}}
		d := startDriver(t, fs, func(*core.Publisher, string, []byte) { isSent.Store(true) })
		synctest.Wait()
		isSlow.Store(true)
		before := d.opt.journal.WrittenSeq()
		go func() {
			_ = d.call(func() {
				d.Send("B", []byte("frame"))
				_ = testutil.Must(d.opt.journal.Create("log")).AppendUnsynced(nil)
			})
		}()
		synctest.Wait()
		if err := d.call(func() {}); err != nil || !isSent.Load() {
			t.Errorf("during the write a call returns %v, and the frame is sent: %v", err, isSent.Load())
		}
		go func() {
			d.close()
			isClosed.Store(true)
		}()
		synctest.Wait()
		if isClosed.Load() {
			t.Error("the driver is closed during the write")
		}
		close(release)
		synctest.Wait()
		if written := d.opt.journal.WrittenSeq() - before; !isClosed.Load() || written != 1 {
			t.Errorf("closed: %v, with %d records written", isClosed.Load(), written)
		}
	})
}

// blockingWorker counts its runs, each of which lasts until release is closed.
type blockingWorker struct {
	release <-chan struct{}
	runs    atomic.Int32
}

func (w *blockingWorker) Work(*core.Publisher) {
	w.runs.Add(1)
	<-w.release
}

func (w *blockingWorker) Notify() {}

// Helpers take streams while they are idle. The caller gets back the others, and any few.
func TestHelpersTakeStreamsWhileIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := startDriver(t, vfs.NewMem(), nil)
		defer d.close()
		d.workers.Go("helper", d.runHelper)
		synctest.Wait()
		release, taken := make(chan struct{}), (countHelpers()+1)*maxStreamsPerJob
		workers := make([]core.DeferredWorker, taken+maxStreamsPerJob)
		for i := range workers {
			workers[i] = &blockingWorker{release: release}
		}
		if left := d.passToHelpers(workers[:maxInlineStreams]); len(left) != maxInlineStreams {
			t.Errorf("%d of a few streams are left", len(left))
		}
		left := d.passToHelpers(workers)
		close(release)
		d.runWorkers(left)
		synctest.Wait()
		if len(left) != maxStreamsPerJob {
			t.Errorf("%d of %d streams are left", len(left), len(workers))
		}
		for i, w := range workers {
			if n := w.(*blockingWorker).runs.Load(); n != 1 {
				t.Errorf("stream %d has run %d times", i, n)
			}
		}
	})
}
