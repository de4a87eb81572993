package jetstream

import (
	"fmt"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// When messages have filled the disk, they can still be deleted or purged, which makes space for new messages. [J-70]
func TestFullDiskCanBeCleared(t *testing.T) {
	for _, always := range []bool{true, false} {
		// The fake clock keeps maintenance from refilling the reserve in the middle of the test.
		synctest.Test(t, func(t *testing.T) { fillAndClearDisk(t, always) })
	}
}

// fillDisk starts an engine on a small disk, and fills that with messages of the given size in stream S.
func fillDisk(t *testing.T, syncAlways bool, size int) (b *bench, stored int) {
	const capacity = 4 << 20
	disk := vfs.NewMem()
	used := func() (n int) {
		for _, name := range disk.Files() {
			n += len(disk.Bytes(name))
		}
		return n
	}
	b = startBench(t, &vfs.Faults{FS: disk, Hook: func(_ int, op vfs.Op, _ string) error {
		if (op == vfs.OpWrite || op == vfs.OpCreate) && used() > capacity {
			return vfs.ErrNoSpace
		}
		return nil
	}}, func(o *Options) { o.SyncAlways, o.ReserveBytes = syncAlways, 1<<20 })
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
	must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit"}))
	synctest.Wait() // the reserve file is written in the background after startup
	for ; ; stored++ {
		if _, err := b.put("a", strings.Repeat("x", size)); apiErrorCode(err) == 10023 {
			return b, stored
		} else if err != nil {
			t.Fatal(err)
		}
	}
}

// A client that follows the advice to delete a stream can create one at once. [J-70]
func TestCreateAfterDeleteOnFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := fillDisk(t, true, 100_000)
		if err := b.createStream(streamConfig{"name": "T"}); err == nil {
			t.Fatal("a stream is created on the full disk")
		}
		must(t, b.requestAPI("STREAM.DELETE.S", nil, nil))
		must(t, b.createStream(streamConfig{"name": "T"}))
	})
}

func fillAndClearDisk(t *testing.T, syncAlways bool) {
	const size = 100_000
	b, stored := fillDisk(t, syncAlways, size)
	got, err := b.fetch("S", "C", 1)
	must(t, err)
	if m, err := b.request(got[0].reply, "", nil).next(); err != nil || m.payload != "" {
		t.Errorf("an acknowledgement gets the response %q, %v", m.payload, err)
	}
	must(t, b.requestAPI("STREAM.MSG.DELETE.S", map[string]any{"seq": 5}, nil))
	if _, err := b.put("a", "the reserve is not for messages"); apiErrorCode(err) != 10023 {
		t.Errorf("a message when the disk is full: %v", err)
	}
	var purged api.PurgeResponse
	if err := b.requestAPI("STREAM.PURGE.S", nil, &purged); err != nil || int(purged.Purged) < stored-1 {
		t.Fatalf("purge: %+v, %v", purged, err)
	}
	time.Sleep(3 * maintenanceTick) // fake time: maintenance frees the space, and then refills the reserve
	synctest.Wait()
	if _, err := b.put("a", strings.Repeat("y", size)); err != nil {
		t.Fatalf("after the purge: %v\n%s", err, b.logged)
	}
	b.stop()
	if log := b.logged.String(); strings.Count(log, "the disk is full") != 1 {
		t.Errorf("the log says\n%s", log)
	}
}

// A quota error, even one that only a sync reports, or a lack of file descriptors makes a stream refuse
// messages while it lasts. The stream then continues, and stays healthy. [J-70]
func TestShortageEnds(t *testing.T) {
	for name, cause := range map[string]error{"quota": syscall.EDQUOT, "space": vfs.ErrNoSpace, "descriptors": syscall.EMFILE} {
		for _, op := range []vfs.Op{vfs.OpSync, vfs.OpWrite} {
			disk := vfs.NewMem()
			faults := &vfs.Faults{FS: disk}
			b := startBench(t, faults, nil)
			must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
			for round := range 3 {
				if _, err := b.put("a", "with space"); err != nil {
					t.Fatalf("%s, %s, round %d: %v\n%s", name, op, round, err, b.logged)
				}
				faults.SetHook(func(_ int, o vfs.Op, file string) error {
					if o != op || !strings.Contains(file, ".seg") {
						return nil
					}
					disk.Forget(file)
					return cause
				})
				if _, err := b.put("a", "without"); apiErrorCode(err) != 10023 {
					t.Errorf("%s, %s, round %d: without space: %v", name, op, round, err)
				}
				b.engine.eachStream((*stream.Stream).MaintainStore)
				faults.SetHook(nil)
			}
			info, err := b.streamInfo("S")
			must(t, err)
			if problems := b.engine.Health("", "", ""); len(problems) > 0 || info.State.Messages != 3 {
				t.Errorf("%s, %s: there are %d messages, health says %v", name, op, info.State.Messages, problems)
			}
		}
	}
}

// The log reports once which resource has run out, and also reports when messages are stored again. [J-70]
func TestLogNamesWhatRanOut(t *testing.T) {
	for cause, want := range map[error]string{
		vfs.ErrNoSpace: "the disk is full", syscall.EDQUOT: "the disk is full", syscall.EMFILE: "too many open files", syscall.ENOMEM: "cannot allocate memory",
	} {
		log := new(testutil.Log)
		r := newDiskReserve(diskReserveOptions{FS: vfs.NewMem(), Dir: "/data", Log: log})
		for range 2 {
			r.recordRefusedWrite(fmt.Errorf("%w: %w", store.ErrFull, cause))
			r.maintain()
		}
		r.maintain()
		if got := log.String(); strings.Count(got, want) != 1 || !strings.Contains(got, "stored again") ||
			strings.Contains(got, "disk is full") != vfs.IsNoSpace(cause) {
			t.Errorf("%v: the log says\n%s", cause, got)
		}
	}
}

// A last_per_subject consumer skips no message when a segment file temporarily cannot be opened. [J-70]
func TestLastPerSubjectSkipsNoUnreadableMessage(t *testing.T) {
	disk := vfs.NewMem()
	b := startBench(t, disk, nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a.*"}}))
	for _, subj := range []string{"a.1", "a.2", "a.1"} {
		_, err := b.put(subj, subj)
		must(t, err)
	}
	b.stop()
	faults := &vfs.Faults{FS: disk}
	b = startBench(t, faults, nil) // restart, so that messages must be read from disk
	must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit", "deliver_policy": "last_per_subject", "filter_subject": "a.*"}))
	faults.SetHook(func(_ int, op vfs.Op, name string) error {
		if (op == vfs.OpOpen || op == vfs.OpRead) && strings.HasSuffix(name, ".seg") {
			return syscall.EMFILE
		}
		return nil
	})
	if m, err := b.request("$JS.API.CONSUMER.MSG.NEXT.S.C", "", []byte(`{"batch":1,"no_wait":true}`)).next(); err != nil || m.payload != "" {
		t.Errorf("without descriptors: %+v, %v", m, err)
	}
	faults.SetHook(nil)
	if got, err := b.fetch("S", "C", 2); err != nil || len(got) != 2 || got[0].payload != "a.2" || got[1].payload != "a.1" {
		t.Errorf("with descriptors again: %+v, %v", got, err)
	}
}

// A stream whose checkpoint is larger than the configured reserve frees space too, after another program has filled the
// disk. The reserve shrinks again with the stream. [J-70]
func TestFilteredPurgeOfManySubjectsClearsFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const reserveBytes, subjects, reserveFile = 1 << 20, 8000, "data/jetstream/$G/midge.state/reserve"
		disk := vfs.NewMem()
		used := func() (n int64) {
			for _, name := range disk.Files() {
				if f, err := disk.Open(name); err == nil {
					size, _ := f.Size() // it cannot fail in memory
					n += size
				}
			}
			return n
		}
		limited := &limitedFS{FS: disk, used: used}
		limited.capacity.Store(1 << 40)
		options := func(o *Options) { o.SyncAlways, o.ReserveBytes = false, reserveBytes }
		b := startBench(t, limited, options)
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a.>"}}))
		put := func(i int) error {
			_, err := b.put(fmt.Sprintf("a.%d.%0400d", min(i%4, 1), i), strings.Repeat("x", 2500))
			return err
		}
		maintain := func(ticks time.Duration) {
			time.Sleep(ticks * maintenanceTick) // fake time
			synctest.Wait()
		}
		for i := range subjects {
			must(t, put(i))
		}
		b.stop()
		b = startBench(t, limited, options)
		synctest.Wait()
		if n := b.engine.reserve.space.scratchBytes.Load(); n < subjects*400 {
			t.Errorf("after a restart, messages leave %d bytes for a checkpoint", n)
		}
		maintain(2)
		limited.capacity.Store(used())
		for i := subjects; apiErrorCode(put(i)) != 10023; i++ {
			if i > 2*subjects {
				t.Fatal("the full disk refuses nothing")
			}
		}
		must(t, b.requestAPI("STREAM.PURGE.S", map[string]any{"filter": "a.1.>"}, nil))
		maintain(10)
		if err := put(0); err != nil {
			t.Fatalf("after the purge: %v\n%s", err, b.logged)
		}
		must(t, b.requestAPI("STREAM.DELETE.S", nil, nil))
		maintain(2)
		if size := len(disk.Bytes(reserveFile)); size != reserveBytes {
			t.Errorf("the reserve has %d bytes without a stream", size)
		}
	})
}

// limitedFS refuses a write that would take more than its capacity.
type limitedFS struct {
	vfs.FS
	used     func() int64
	capacity atomic.Int64
}

type limitedFile struct {
	vfs.File
	fs *limitedFS
}

func (d *limitedFS) Create(name string) (vfs.File, error) { return d.wrap(d.FS.Create(name)) }
func (d *limitedFS) Open(name string) (vfs.File, error)   { return d.wrap(d.FS.Open(name)) }

func (d *limitedFS) wrap(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return limitedFile{f, d}, nil
}

func (f limitedFile) WriteAt(p []byte, off int64) (int, error) {
	size, _ := f.Size() // it cannot fail in memory
	if growth := off + int64(len(p)) - size; growth > 0 && f.fs.used()+growth > f.fs.capacity.Load() {
		return 0, vfs.ErrNoSpace
	}
	return f.File.WriteAt(p, off)
}
