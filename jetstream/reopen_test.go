package jetstream

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// A copy that could not go on is opened anew while the disk is still full. It is served again when
// there is room, without a restart of the server, and not opened after its server has ended.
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
		tenant := b.engine.accountList()[0]
		fail := func() {
			full.Store(true)
			tenant.change.Lock()
			tenant.reopenReplica(tenant.stream("S"))
			tenant.change.Unlock()
			if tenant.stream("S") != nil || tenant.offlineReason("S") == "" {
				t.Fatal("the stream is opened on a full disk")
			}
			<-time.After(3 * reopenInterval)
		}
		fail()
		full.Store(false)
		<-time.After(2 * reopenInterval)
		if why := tenant.offlineReason("S"); why != "" {
			t.Fatalf("there is room, and the stream is offline: %s", why)
		}
		if info, err := b.streamInfo("S"); err != nil || info.State.Messages != 1 {
			t.Errorf("the stream has %+v, %v", info, err)
		}
		fail()
		b.stop()
		full.Store(false)
		<-time.After(2 * reopenInterval)
		if tenant.stream("S") != nil {
			t.Error("the stream is opened after its server has ended")
		}
	})
}
