package jetstream

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/midge-nats/midge/internal/store/redo"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// Streams that commit at the same time share the syncs of the redo log, which the next start replays. [J-60]
func TestBusyStreamsShareSyncsAndSurviveAPowerLoss(t *testing.T) {
	const streams = 16
	disk := vfs.NewMem()
	var sharedSyncs atomic.Int32
	b := startBench(t, &vfs.Faults{FS: disk, Hook: func(_ int, op vfs.Op, name string) error {
		if op == vfs.OpSync {
			runtime.Gosched()
			if strings.HasSuffix(name, redo.FileName) { // other streams run, as during a real sync
				sharedSyncs.Add(1)
			}
		}
		return nil
	}}, nil)
	for i := range streams {
		must(t, b.createStream(streamConfig{"name": fmt.Sprint("S", i)}))
	}
	var rounds uint64
	for ; sharedSyncs.Load() < 20; rounds++ {
		if rounds == 100_000 {
			t.Fatal("the streams share no syncs")
		}
		var replies []*inbox
		for i := range streams {
			replies = append(replies, b.request(fmt.Sprint("S", i), "", []byte("x")))
		}
		for _, r := range replies {
			_, err := r.ack()
			must(t, err)
		}
	}
	after := startBench(t, disk.Crash(rand.New(rand.NewPCG(1, 1))), nil)
	if log := after.logged.String(); !strings.Contains(log, "redo log: replay of") {
		t.Errorf("the replay is not logged:\n%s", log)
	}
	for i := range streams {
		info, err := after.streamInfo(fmt.Sprint("S", i))
		must(t, err)
		if info.State.Messages != rounds {
			t.Errorf("S%d has %d of %d messages", i, info.State.Messages, rounds)
		}
	}
}
