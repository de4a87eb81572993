package jetstream

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/catalog"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A halted stream is reopened while the disk is still full. It is served again when there is space, without a
// restart, and is not opened after the server has stopped.
func TestReopenOnFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		faults := &vfs.Faults{FS: vfs.NewMem()}
		b, err := newBench(faults, nil)
		must(t, err)
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
		_, err = b.put("a", "text")
		must(t, err)
		var full atomic.Bool
		faults.SetHook(func(_ int, op vfs.Op, _ string) error {
			if full.Load() && op != vfs.OpRemove {
				return vfs.ErrNoSpace
			}
			return nil
		})
		acc := b.engine.accountList()[0]
		fail := func() {
			full.Store(true)
			if err := acc.stream("S").Call(func() { panic("planted") }); err == nil {
				t.Fatal("the stream has not halted")
			}
			<-time.After(2 * time.Second)
			if acc.stream("S") != nil || acc.offlineReason("S") == "" {
				t.Fatal("the stream is opened on a full disk")
			}
			<-time.After(3 * catalog.ReopenInterval)
		}
		fail()
		full.Store(false)
		<-time.After(2 * catalog.ReopenInterval)
		if why := acc.offlineReason("S"); why != "" {
			t.Fatalf("there is space, and the stream is offline: %s", why)
		}
		if info, err := b.streamInfo("S"); err != nil || info.State.Messages != 1 {
			t.Errorf("the stream has %+v, %v", info, err)
		}
		fail()
		b.stop()
		full.Store(false)
		<-time.After(2 * catalog.ReopenInterval)
		if acc.stream("S") != nil {
			t.Error("the stream is opened after its server has ended")
		}
	})
}
