package jetstream

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// apiErrorCode returns the code of an API error, 0 for none.
func apiErrorCode(err error) uint16 {
	var e *api.Error
	if errors.As(err, &e) {
		return e.ErrCode
	}
	return 0
}

// Whichever write fails on a full disk, the message is refused, and the stream continues when there is space
// again. No refused message is stored, no acknowledged one is missing, the ID of a refused one can be reused,
// and consumers deliver everything. [J-70]
func TestFullDisk(t *testing.T) {
	for nth := range 12 {
		disk := vfs.NewMem()
		faults := &vfs.Faults{FS: disk}
		b := startBench(t, faults, nil)
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
		must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit"}))
		var full atomic.Bool
		calls := faults.Calls()
		faults.SetHook(func(n int, op vfs.Op, _ string) error {
			if n >= calls+nth && (op == vfs.OpWrite || op == vfs.OpCreate) && !full.Load() {
				return vfs.ErrNoSpace
			}
			return nil
		})
		kept := map[string]bool{}
		refused := 0
		for i := range 10 {
			text := fmt.Sprint(i)
			_, err := b.put("a", text, "Nats-Msg-Id", text)
			if c := apiErrorCode(err); err != nil && c != 10023 && c != 10077 {
				t.Fatalf("full at call %d: %v", nth, err)
			}
			kept[text] = err == nil
			if err != nil {
				refused++
			}
			if i%3 == 0 {
				if _, err := b.fetch("S", "C", 1); err != nil {
					t.Fatal(err)
				}
			}
		}
		if refused == 0 {
			t.Fatalf("full at call %d: nothing was refused", nth)
		}
		full.Store(true)
		for i := range 10 {
			text := fmt.Sprint(i)
			a, err := b.put("a", text, "Nats-Msg-Id", text)
			if err != nil || a.Duplicate != kept[text] {
				t.Fatalf("full at call %d, with space again: message %s: %+v, %v", nth, text, a, err)
			}
		}
		if problems := b.engine.Health("", "", ""); len(problems) > 0 {
			t.Errorf("full at call %d, with space again: %v", nth, problems)
		}
		got := map[string]bool{}
		info, err := b.consumerInfo("S", "C")
		must(t, err)
		for range info.NumPending {
			list, err := b.fetch("S", "C", 1)
			if err != nil || len(list) != 1 {
				t.Fatalf("full at call %d: pending %d: %v, %v\n%s", nth, info.NumPending, list, err, b.logged)
			}
			got[list[0].payload] = true
		}
		info, err = b.consumerInfo("S", "C")
		must(t, err)
		if n := len(got) + info.NumAckPending; info.NumPending != 0 || n < 10 || info.NumAckPending > 10 {
			t.Errorf("full at call %d: delivered %d of 10, %d wait for acknowledgement, %d pending", nth, len(got), info.NumAckPending, info.NumPending)
		}
		b.stop()
	}
}

// A message and its duplicate are processed in the same commit, which fails because the disk is full. Neither is
// acknowledged. [J-70] [J-23]
func TestFullDiskDuplicate(t *testing.T) {
	faults := &vfs.Faults{FS: vfs.NewMem()}
	b := startBench(t, faults, nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
	_, err := b.put("a", "first") // creates the first segment file
	must(t, err)
	s := b.engine.account("APP").stream("S")
	faults.SetHook(func(_ int, op vfs.Op, _ string) error {
		if op == vfs.OpWrite {
			return vfs.ErrNoSpace
		}
		return nil
	})
	var asked [2]*inbox
	err = s.Call(func() { // block the stream's goroutine, so that it processes both messages together
		for i := range asked {
			asked[i] = b.request("a", headerBlock("Nats-Msg-Id", "x"), []byte("x"))
		}
	})
	must(t, err)
	for i := range asked {
		if a, err := asked[i].ack(); apiErrorCode(err) != 10023 && apiErrorCode(err) != 10077 {
			t.Errorf("response %d: %+v, %v", i, a, err)
		}
	}
}

// After a disk error nothing is acknowledged, health reports why, stored messages can be read, and the stream
// can be deleted. [J-70]
func TestFailingDisk(t *testing.T) {
	for _, op := range []vfs.Op{vfs.OpWrite, vfs.OpSync} {
		faults := &vfs.Faults{FS: vfs.NewMem()}
		b := startBench(t, faults, nil)
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
		must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit"}))
		_, err := b.put("a", "one")
		must(t, err)
		got, err := b.fetch("S", "C", 1)
		must(t, err)
		faults.SetHook(vfs.FailNth(op, "", 1, false, vfs.ErrIO)) // fails only once; afterwards the disk seems healthy
		lost, confirm := b.request("a", "", []byte("two")), b.request(got[0].reply, "", nil)
		for s := b.engine.account("APP").stream("S"); len(s.HealthProblems()) == 0; {
			runtime.Gosched()
		}
		if a, err := b.put("a", "three"); apiErrorCode(err) != 10023 {
			t.Errorf("%s: a publish after the error gets the response %+v, %v", op, a, err)
		}
		if m, ok := lost.poll(); ok {
			t.Errorf("%s: what is not known to be stored gets the response %q", op, m.payload)
		}
		if _, ok := confirm.poll(); ok {
			t.Errorf("%s: an acknowledgement is confirmed that is not on disk", op)
		}
		if problems := b.engine.Health("", "", ""); len(problems) != 1 || !strings.Contains(problems[0].Text, "read only") {
			t.Errorf("%s: health says %v", op, problems)
		}
		var m api.MsgGetResponse
		if err := b.requestAPI("STREAM.MSG.GET.S", map[string]any{"seq": 1}, &m); err != nil || string(m.Message.Data) != "one" {
			t.Errorf("%s: read only means read: %v", op, err)
		}
		if info, err := b.streamInfo("S"); err != nil || info.State.Messages == 0 {
			t.Errorf("%s: info: %v", op, err)
		}
		if err := b.requestAPI("STREAM.DELETE.S", nil, nil); err != nil {
			t.Errorf("%s: delete: %v", op, err)
		}
		b.stop()
	}
}

// A stream with persist_mode "async" is synced every SyncInterval, regardless of how other streams are synced. [J-62]
func TestAsyncIsSynced(t *testing.T) {
	synced := make(chan struct{}, 1)
	faults := &vfs.Faults{FS: vfs.NewMem()}
	b := startBench(t, faults, func(o *Options) { o.SyncInterval = time.Millisecond })
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}, "persist_mode": "async"}))
	_, err := b.put("a", "there is a segment")
	must(t, err)
	faults.SetHook(func(_ int, op vfs.Op, name string) error {
		if op == vfs.OpSync && strings.Contains(name, ".seg") {
			select {
			case synced <- struct{}{}:
			default:
			}
		}
		return nil
	})
	_, err = b.put("a", "one more")
	must(t, err)
	select {
	case <-synced:
	case <-time.After(waitTimeout):
		t.Error("what is acknowledged is not synced")
	}
}

// Stream info and /jsz show the sync level, and the time up to which all acknowledged messages are on disk.
// [J-62]
func TestSyncIsShown(t *testing.T) {
	for level, always := range map[string]bool{"always": true, "interval": false} {
		b := startBench(t, vfs.NewMem(), func(o *Options) { o.SyncAlways, o.SyncInterval = always, time.Hour })
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
		must(t, b.createStream(streamConfig{"name": "M", "subjects": []string{"m"}, "storage": "memory"}))
		_, err := b.put("a", "there is a segment")
		must(t, err)
		before := time.Now()
		_, err = b.put("a", "one more")
		must(t, err)
		info, err := b.streamInfo("S")
		must(t, err)
		if s := info.Sync; s == nil || s.Level != level || s.Last.Before(before) == always {
			t.Errorf("%s: stream info has %+v, a message came at %v", level, s, before)
		}
		if p := b.engine.Jsz(api.JszOptions{}); p.LastSync == nil || p.LastSync.Before(before) == always {
			t.Errorf("%s: /jsz has %v, a message came at %v", level, p.LastSync, before)
		}
		if info, err := b.streamInfo("M"); err != nil || info.Sync != nil {
			t.Errorf("%s: a memory stream has %+v, %v", level, info.Sync, err)
		}
	}
}

// After a power cut a mirror resumes at its last stored message. It skips no sequences for messages that it
// may have lost, since its origin assigns them. [J-92]
func TestMirrorAfterPowerCut(t *testing.T) {
	disk := vfs.NewMem()
	b := startBench(t, disk, func(o *Options) { o.SyncInterval = time.Millisecond })
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
	must(t, b.createStream(streamConfig{"name": "M", "mirror": map[string]any{"name": "S"}, "persist_mode": "async"}))
	const messages = 100
	for range messages {
		_, err := b.put("a", "text")
		must(t, err)
	}
	b.await(t, "M", func(i *api.StreamInfo) bool { return i.State.Messages == messages })
	mirrored := time.Now()
	b.await(t, "M", func(i *api.StreamInfo) bool { return i.Sync.Last.After(mirrored) })
	disk = disk.Crash(rand.New(rand.NewPCG(1, 1)))
	b.stop()
	b = startBench(t, disk, nil)
	_, err := b.put("a", "one more")
	must(t, err)
	b.await(t, "M", func(i *api.StreamInfo) bool {
		return i.State.Messages == messages+1 && i.State.LastSeq == messages+1
	})
}

// await waits until a stream's info satisfies done.
func (b *bench) await(t *testing.T, stream string, done func(*api.StreamInfo) bool) {
	t.Helper()
	for late := time.Now().Add(waitTimeout); ; runtime.Gosched() {
		info, err := b.streamInfo(stream)
		must(t, err)
		if done(info) {
			return
		}
		if time.Now().After(late) {
			t.Fatalf("stream %s: %+v, %+v", stream, info.State, info.Sync)
		}
	}
}

var must = testutil.Check

// corruptMetaFile flips one bit in the named metadata file. If both is set, it also damages the file's previous
// generation.
func corruptMetaFile(t *testing.T, disk *vfs.Mem, name string, both bool) {
	t.Helper()
	n := 0
	for _, file := range disk.Files() {
		if !strings.HasSuffix(file, name+".meta") && !(both && strings.HasSuffix(file, name+".meta.old")) {
			continue
		}
		f, err := disk.Open(file)
		must(t, err)
		size, err := f.Size()
		must(t, err)
		b := []byte{0}
		_, err = f.ReadAt(b, size-5)
		must(t, err)
		b[0] ^= 1
		_, err = f.WriteAt(b, size-5)
		must(t, err)
		n++
	}
	if n == 0 {
		t.Fatalf("no file %s in %v", name, disk.Files())
	}
}

// A stream whose configuration cannot be read is offline: requests and publishes fail with the reason, and its
// messages stay. With one good generation it is served. [J-68]
func TestDamagedStreamMeta(t *testing.T) {
	disk := vfs.NewMem()
	b := startBench(t, disk, nil)
	cfg := streamConfig{"name": "S", "subjects": []string{"a", "b.>"}}
	must(t, b.createStream(cfg))
	must(t, b.createStream(streamConfig{"name": "OTHER", "subjects": []string{"c"}}))
	cfg["description"] = "a second generation"
	must(t, b.requestAPI("STREAM.UPDATE.S", cfg, nil))
	_, err := b.put("a", "one")
	must(t, err)
	b.stop()

	one, both := disk.Clone(), disk.Clone()
	corruptMetaFile(t, one, "S/stream", false)
	b = startBench(t, one, nil)
	if a, err := b.put("b.1", "two"); err != nil || a.Seq != 2 {
		t.Errorf("with one good generation: %+v, %v\n%s", a, err, b.logged)
	}
	b.stop()

	corruptMetaFile(t, both, "S/stream", true)
	b = startBench(t, both, nil)
	for _, subj := range []string{"a", "b.x.y"} {
		if a, err := b.put(subj, "two"); apiErrorCode(err) != 10194 || a.Stream != "S" {
			t.Errorf("publish to %s of a stream that is offline: %+v, %v", subj, a, err)
		}
	}
	if _, err := b.put("c", "other"); err != nil {
		t.Errorf("another stream: %v", err)
	}
	for _, subj := range []string{"STREAM.INFO.S", "STREAM.DELETE.S", "STREAM.PURGE.S"} {
		if err := b.requestAPI(subj, nil, nil); apiErrorCode(err) != 10194 {
			t.Errorf("%s: %v", subj, err)
		}
	}
	if err := b.createStream(cfg); apiErrorCode(err) != 10194 {
		t.Errorf("create in its place: %v", err)
	}
	if problems := b.engine.Health("", "", ""); len(problems) != 1 || problems[0].Stream != "S" {
		t.Errorf("health says %v", problems)
	}
	b.stop()
	for _, file := range both.Files() { // restore the undamaged configuration
		if strings.Contains(file, "S/stream.meta") {
			f, err := both.Open(file)
			must(t, err)
			_, err = f.WriteAt(disk.Bytes(file), 0)
			must(t, err)
		}
	}
	b = startBench(t, both, nil)
	if info, err := b.streamInfo("S"); err != nil || info.State.Messages != 1 {
		t.Errorf("with its configuration back: %+v, %v", info, err)
	}
}

// A consumer whose configuration cannot be read is offline and reports that; an interest stream keeps
// everything for it. [J-68]
func TestDamagedConsumerMeta(t *testing.T) {
	disk := vfs.NewMem()
	b := startBench(t, disk, nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}, "retention": "interest"}))
	must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit"}))
	_, err := b.put("a", "one")
	must(t, err)
	b.stop()
	corruptMetaFile(t, disk, "consumers/C", true)
	b = startBench(t, disk, nil)
	if _, err := b.consumerInfo("S", "C"); apiErrorCode(err) != 10195 {
		t.Errorf("info: %v", err)
	}
	if err := b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit"}); apiErrorCode(err) != 10195 {
		t.Errorf("create in its place: %v", err)
	}
	_, err = b.put("a", "two")
	must(t, err)
	if info, err := b.streamInfo("S"); err != nil || info.State.Messages != 2 {
		t.Errorf("%d messages, %v", info.State.Messages, err)
	}
	if problems := b.engine.Health("", "", ""); len(problems) != 1 || problems[0].Consumer != "C" {
		t.Errorf("health says %v", problems)
	}
}

// An update does not disturb publishers: each message is stored once. [J-12]
func TestUpdateUnderLoad(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	cfg := streamConfig{"name": "S", "subjects": []string{"a", "b"}, "storage": "memory"}
	must(t, b.createStream(cfg))
	publisher := &bench{broker: b.broker, account: b.account, publish: b.broker.NewPublisher(core.KindSystem)}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for range 5000 {
			publisher.send("a", "", "", nil)
		}
	}()
	rng := rand.New(rand.NewPCG(1, 1))
	for i := range 100 {
		cfg["description"] = fmt.Sprint(i)
		cfg["subjects"] = [][]string{{"a"}, {"a", "b"}, {"b", "a", "c.>"}}[rng.IntN(3)]
		must(t, b.requestAPI("STREAM.UPDATE.S", cfg, nil))
	}
	<-done
	if info, err := b.streamInfo("S"); err != nil || info.State.Messages != 5000 {
		t.Errorf("5000 were published, %d are stored, %v", info.State.Messages, err)
	}
}

// While a disk stalls, publishers wait for their acknowledgements. The stream's queue is bounded: more is
// refused, and the process does not grow. When the disk recovers, everything that was not refused is stored.
func TestStalledDisk(t *testing.T) {
	faults := &vfs.Faults{FS: vfs.NewMem()}
	b := startBench(t, faults, nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
	stalled, resume := stallDisk(faults, vfs.OpSync, ".seg")
	waiting := []*inbox{b.request("a", "", []byte("first"))}
	<-stalled
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	payload := make([]byte, 256<<10)
	for refused := false; !refused; {
		in := b.request("a", "", payload)
		m, ok := in.poll()
		refused = ok
		if !refused {
			waiting = append(waiting, in)
		} else if !strings.HasPrefix(m.status(), "429") {
			t.Fatalf("got %q %s while the disk stalls", m.status(), m.payload)
		}
	}
	runtime.GC()
	runtime.ReadMemStats(&after)
	if grown := int64(after.HeapAlloc) - int64(before.HeapAlloc); grown > defaultMaxBufferedBytes+defaultMaxBufferedBytes/8 {
		t.Errorf("%d messages that wait use %d MB", len(waiting), grown>>20)
	}
	close(resume)
	for i, in := range waiting {
		if a, err := in.ack(); err != nil || a.Seq != uint64(i+1) {
			t.Fatalf("message %d: sequence %d, %v", i+1, a.Seq, err)
		}
	}
}

// Streams that were busy and are idle now hold almost no memory: a server may have thousands of them.
func TestIdleStreamsUseLittleMemory(t *testing.T) {
	const streams, messages, size = 20, 64, 64 << 10
	b := startBench(t, vfs.OS{}, func(o *Options) { o.Dir = t.TempDir() })
	held := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	for i := range streams {
		must(t, b.createStream(streamConfig{"name": fmt.Sprint("S", i), "subjects": []string{fmt.Sprint("a.", i)}}))
	}
	before := held()
	payload := make([]byte, size)
	for i := range streams {
		var waiting [messages]*inbox
		for k := range waiting {
			waiting[k] = b.request(fmt.Sprint("a.", i), "", payload)
		}
		for _, in := range waiting {
			_, err := in.ack()
			must(t, err)
		}
	}
	t.Logf("%d KB for each stream when it was busy", (held()-before)/streams>>10)
	const quiet = 64 << 10
	for late := time.Now().Add(waitTimeout); held()-before > streams*quiet; time.Sleep(100 * time.Millisecond) {
		if time.Now().After(late) {
			t.Fatalf("%d KB for each stream, want %d", (held()-before)/streams>>10, quiet>>10)
		}
	}
	for i := range streams {
		if a, err := b.put(fmt.Sprint("a.", i), "more"); err != nil || a.Seq != messages+1 {
			t.Errorf("stream %d: %+v, %v", i, a, err)
		}
	}
}

// stallDisk makes each call of the given kind on a file whose name contains part wait until resume is closed. stalled
// has an element once a call waits.
func stallDisk(faults *vfs.Faults, kind vfs.Op, part string) (stalled, resume chan struct{}) {
	stalled, resume = make(chan struct{}, 1), make(chan struct{})
	faults.SetHook(func(_ int, op vfs.Op, name string) error {
		if op == kind && strings.Contains(name, part) {
			select {
			case stalled <- struct{}{}:
			default:
			}
			<-resume
		}
		return nil
	})
	return stalled, resume
}
