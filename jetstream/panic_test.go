package jetstream

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// panickingFS is a file system whose next MkdirAll call panics once the armed field is set.
type panickingFS struct {
	vfs.FS
	armed atomic.Bool
}

func (f *panickingFS) MkdirAll(name string) error {
	if strings.Contains(name, "PLANTED") && f.armed.Swap(false) {
		panic("planted")
	}
	return f.FS.MkdirAll(name)
}

// A panic in an API request fails only that request. The panic happens during a catalog.Change, so the next
// request also shows that the change has ended.
func TestPanicFailsOneRequest(t *testing.T) {
	fs := &panickingFS{FS: vfs.NewMem()}
	b := startBench(t, fs, nil)
	fs.armed.Store(true)
	if err := b.createStream(streamConfig{"name": "PLANTED"}); err == nil || !strings.Contains(err.Error(), core.ErrInternal.Error()) {
		t.Fatalf("the response is %v", err)
	}
	if !b.logged.Has(`Panic in JetStream API request "$JS.API.STREAM.CREATE.PLANTED"`) {
		t.Errorf("the log:\n%s", b.logged)
	}
	if err := b.createStream(streamConfig{"name": "PLANTED"}); err != nil {
		t.Errorf("the next request: %v", err)
	}
}

func TestPanicFailsOneDirectGet(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	in := b.inbox()
	storeless := &stream.Stream{Name: "S", Env: b.engine.account("APP").streamEnv}
	b.engine.enqueueDirectGet(&stream.DirectGet{Stream: storeless, DirectRequest: stream.DirectRequest{Reply: []byte(in.subject), Body: []byte(`{"seq":1}`)}})
	if m, err := in.next(); err != nil || m.status() != "500 "+core.ErrInternal.Error() {
		t.Errorf("the response is %q, %v", m.status(), err)
	}
}

// awaitReopened waits until a stream that was halted by a panic has been reopened.
func awaitReopened(t *testing.T, b *bench) {
	t.Helper()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(waitTimeout); !b.logged.Has("is served again after an internal error"); <-tick.C {
		if time.Now().After(deadline) {
			t.Fatalf("the stream is not reopened:\n%s", b.logged)
		}
	}
}

// After a panic in the middle of a change, the stream is reopened with all acknowledged messages and with no part of
// the change.
func TestPanicInTurnReopensStream(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(b.createStream(streamConfig{"name": "S"}))
	must(b.createStream(streamConfig{"name": "OTHER"}))
	must(b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit"}))
	_, err := b.put("S", "acknowledged")
	must(err)

	s := b.engine.account("APP").stream("S")
	err = s.Call(func() {
		_, _ = s.Messages.Remove(1, false)
		_, _ = s.Messages.Append([]store.Record{{Subject: []byte("S"), Payload: []byte("half")}}, false)
		panic("planted")
	})
	if !errors.Is(err, stream.ErrStreamGone) || !b.logged.Has(`Panic in JetStream stream "S": "planted"`) {
		t.Fatalf("the call returns %v; the log:\n%s", err, b.logged)
	}
	_, err = b.put("OTHER", "meanwhile")
	must(err)

	awaitReopened(t, b)
	_, err = b.put("S", "afterwards")
	must(err)
	list, err := b.fetch("S", "C", 3)
	must(err)
	if len(list) != 2 || list[0].payload != "acknowledged" || list[1].payload != "afterwards" {
		t.Errorf("the stream has %+v", list)
	}
}

// For a few messages, the publisher's goroutine may do the stream's work (a turn) itself. That goroutine must survive a
// panic in the turn.
func TestPanicInClientsTurnReopensStream(t *testing.T) {
	var armed atomic.Bool
	b := startBench(t, vfs.NewMem(), func(o *Options) {
		o.SyncAlways = false
		o.ClockOffset = func() time.Duration {
			if armed.Swap(false) {
				panic("planted")
			}
			return 0
		}
	})
	if err := b.createStream(streamConfig{"name": "S"}); err != nil {
		t.Fatal(err)
	}
	if _, err := b.put("S", "acknowledged"); err != nil {
		t.Fatal(err)
	}
	armed.Store(true)
	lost := b.request("S", "", []byte("not acknowledged"))
	awaitReopened(t, b)
	if m, ok := lost.poll(); ok {
		t.Errorf("the publish got the response %+v", m)
	}
	if _, err := b.put("S", "afterwards"); err != nil {
		t.Fatal(err)
	}
	if info, err := b.streamInfo("S"); err != nil || info.State.Messages != 2 {
		t.Errorf("the stream is %+v, %v", info, err)
	}
}
