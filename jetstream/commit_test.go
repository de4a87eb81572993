package jetstream

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// All messages that arrive during a sync share the next one, however many publishers send them. [J-61]
func TestGroupCommit(t *testing.T) {
	faults := &vfs.Faults{FS: vfs.NewMem()}
	b := startBench(t, faults, nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
	_, err := b.put("a", "there is a segment")
	must(t, err)
	var syncs atomic.Int64
	began, resume := make(chan struct{}), make(chan struct{})
	faults.SetHook(func(_ int, op vfs.Op, name string) error {
		if op == vfs.OpSync && strings.Contains(name, ".seg") && syncs.Add(1) == 1 {
			close(began)
			<-resume
		}
		return nil
	})
	first := b.request("a", "", []byte("first"))
	<-began
	waiting := make([]*inbox, 1000)
	for i := range waiting {
		waiting[i] = b.request("a", "", []byte("meanwhile"))
	}
	if _, ok := first.poll(); ok {
		t.Error("a message is acknowledged before it is on disk")
	}
	close(resume)
	for i, in := range append([]*inbox{first}, waiting...) {
		if a, err := in.ack(); err != nil || a.Seq != uint64(i+2) {
			t.Fatalf("message %d: %+v, %v", i, a, err)
		}
	}
	if n := syncs.Load(); n != 2 {
		t.Errorf("%d syncs for one message and %d that came meanwhile", n, len(waiting))
	}
}

// Without sync_interval: always, publishers get their acknowledgements while the disk stalls at the end of a segment.
// [J-63]
func TestPublishGoesOnWhileDiskStalls(t *testing.T) {
	faults := &vfs.Faults{FS: vfs.NewMem()}
	b := startBench(t, faults, func(o *Options) { o.SyncAlways = false })
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
	_, err := b.put("a", "there is a segment")
	must(t, err)
	stalled, resume := stallDisk(faults, vfs.OpCreate, ".seg")
	defer close(resume)
	payload := strings.Repeat("x", 512<<10)
	for range 20 { // a segment has 8 MiB
		_, err := b.put("a", payload)
		must(t, err)
	}
	<-stalled
}
