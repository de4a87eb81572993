package jetstream

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/proxy"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// The tests in this file change a stream between a server's decision and its action.

var keyOfS = meta.Key{Account: "APP", Stream: "S"}

// admitAttempt returns a request about the stream S that the server has admitted, and whose handler has not run yet.
func (b *bench) admitAttempt(t *testing.T, operation string, a *proxy.Attempt) *request {
	t.Helper()
	ce := b.engine.cluster.Load()
	a.Owner = keyOfS.Account
	a.Account = keyOfS.Account
	a.Stream = keyOfS.Stream
	a.Subject = api.Prefix + operation + ".S"
	r := ce.newAttemptedRequest(a)
	r.account = b.engine.account(keyOfS.Account)
	r.execution.rank = r.rankAsExecutor(ce)
	if r.execution.rank != proxy.Responsible || r.checkStreamAvailable(ce) != nil {
		t.Fatalf("the server does not admit %s", a.Subject)
	}
	return r
}

// A create is refused for good only by a stream that its attempt has named, and that is assigned. [JC-21]
func TestCreateIsNotRefusedByAnUnknownStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startMetaLeader(t, vfs.NewMem())
		ce := b.engine.cluster.Load()
		create := func(r *request) *api.Error {
			_, _, err := r.findOrAddStream(&api.StreamRequest{StreamConfig: api.StreamConfig{Name: "S", Description: "second"}})
			return err
		}
		placed := ce.viewOf(keyOfS)
		placed.Servers = []string{"N1"}
		early := b.admitAttempt(t, "STREAM.CREATE", &proxy.Attempt{View: placed})
		must(t, b.createStream(streamConfig{"name": "S"}))
		if err := create(early); err != errNotExecuted {
			t.Errorf("an attempt from before the stream gets %v, and is not left to its proxy", err)
		}
		if err := create(b.admitAttempt(t, "STREAM.CREATE", &proxy.Attempt{View: ce.viewOf(keyOfS)})); err != api.ErrStreamNameExist {
			t.Errorf("an attempt that names the stream gets %v", err)
		}

		// A replica exists before its server has applied the assignment.
		synctest.Wait()
		ce.assignments.Clear()
		acc := b.engine.account(keyOfS.Account)
		s := acc.stream("S")
		s.Replicated = true
		err := create(&request{engine: b.engine, account: acc})
		s.Replicated = false
		if err != api.ErrClusterNotAvail {
			t.Errorf("a create beside a forming stream gets %v", err)
		}
	})
}

// A repeated delete does not report that the stream is missing, because its own first attempt may have deleted it.
// [JC-21]
func TestRepeatedDeleteIsLeftToItsProxy(t *testing.T) {
	for mayRepeat, want := range map[bool]*api.Error{true: errNotExecuted, false: api.ErrStreamNotFound} {
		synctest.Test(t, func(t *testing.T) {
			b := startMetaLeader(t, vfs.NewMem())
			must(t, b.createStream(streamConfig{"name": "S"}))
			r := b.admitAttempt(t, "STREAM.DELETE", &proxy.Attempt{View: b.engine.cluster.Load().viewOf(keyOfS), MayRepeat: mayRepeat})
			must(t, b.requestAPI("STREAM.DELETE.S", nil, nil))
			if err := deleteStream(r, new(api.SuccessResponse)); err != want {
				t.Errorf("MayRepeat %v: got %v, want %v", mayRepeat, err, want)
			}
		})
	}
}

// The reconciler does not act on an assignment that has changed while it looked at the disk.
func TestReconcilerNoticesANewerAssignment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &vfs.Faults{FS: vfs.NewMem()}
		b := startMetaLeader(t, disk)
		// The reconciler lists directories only for a name that has been deleted before.
		must(t, b.createStream(streamConfig{"name": "S"}))
		must(t, b.requestAPI("STREAM.DELETE.S", nil, nil))
		time.Sleep(time.Second)
		must(t, b.createStream(streamConfig{"name": "S"}))
		synctest.Wait()
		b.engine.catalogs.Reconciler.Stop() // or its next pass would hide the result of this one

		acc := b.engine.account(keyOfS.Account)
		disk.SetHook(func(_ int, op vfs.Op, _ string) error {
			if op != vfs.OpList {
				return nil
			}
			disk.SetHook(nil)
			if _, err := b.engine.unassignAllStreams(keyOfS.Account); err != nil {
				t.Error(err)
			}
			synctest.Wait()
			return nil
		})
		b.engine.catalogs.Reconcile(keyOfS.Account, []string{"S"})
		if acc.assignment("S").IsLive() {
			t.Fatal("the assignment has not changed, so the test shows nothing")
		}
		if acc.stream("S") != nil {
			t.Error("the stream is still open")
		}
	})
}

// A stream is assigned before its server serves it. A list in between waits for it.
func TestStreamListAwaitsANewStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startMetaLeader(t, vfs.NewMem())
		acc := b.engine.account(keyOfS.Account)
		ch := acc.catalog.Begin("S")
		rec := &meta.Record{ID: "1", Members: []string{"N1"}, Created: time.Now()}
		config := &api.StreamConfig{Name: "S", Storage: api.MemoryStorage}
		if err := acc.checkCanAddStream(config, false); err != nil {
			t.Error(err)
		}
		if err := b.engine.cluster.Load().registrar.Assign(keyOfS.Account, rec, config, false); err != nil {
			t.Error(err)
		}
		synctest.Wait()
		time.AfterFunc(100*time.Millisecond, ch.End) // the reconciler then opens the stream
		if list, missing := acc.streamListEntries([]string{"S"}); len(list) != 1 || len(missing) != 0 {
			t.Errorf("the list has %d entries, and misses %q", len(list), missing)
		}
	})
}
