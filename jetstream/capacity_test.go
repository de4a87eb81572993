package jetstream

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// The default of max_file_store follows the free space on the volume. When it falls, the streams that exist go on.
// [J-131]
func TestDefaultLimitFollowsTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var free atomic.Int64
		b := startBench(t, vfs.NewMem(), func(o *Options) {
			o.FreeBytes = func(dir string) int64 {
				if !strings.HasPrefix(dir, "data/jetstream") {
					t.Errorf("free space is measured in %s", dir)
				}
				return free.Load()
			}
		})
		must(t, b.createStream(streamConfig{"name": "S"}))
		for _, step := range []struct {
			free                   int64
			publishErr, reserveErr int
		}{{1000, 10023, 10047}, {1 << 30, 0, 0}, {1000, 0, 10047}} {
			free.Store(step.free)
			time.Sleep(2 * maintenanceTick)
			if _, err := b.put("S", strings.Repeat("x", 100_000)); int(apiErrorCode(err)) != step.publishErr {
				t.Errorf("publish with %d bytes free: %v", step.free, err)
			}
			err := b.createStream(streamConfig{"name": "R", "max_bytes": 1 << 20})
			if int(apiErrorCode(err)) != step.reserveErr {
				t.Errorf("reservation with %d bytes free: %v", step.free, err)
			}
			if err == nil {
				must(t, b.requestAPI("STREAM.DELETE.R", nil, nil))
			}
		}
	})
}

// A size of 0 refuses new streams and names the remedy. Streams that exist, and consumers in memory, keep working.
// [J-130]
func TestSizeOfZeroRefusesOnlyNewStreams(t *testing.T) {
	disk, config := vfs.NewMem(), streamConfig{"name": "S"}
	b := startBench(t, disk, nil)
	must(t, b.createStream(config))
	b.stop()
	b = startBench(t, disk, func(o *Options) { o.NoMemoryStore, o.NoFileStore = true, true })
	for storage, code := range map[string]int{"file": 10047, "memory": 10028} {
		err := b.createStream(streamConfig{"name": "NEW", "storage": storage})
		if int(apiErrorCode(err)) != code || !strings.Contains(err.Error(), "max_"+storage+"_store is 0; raise it") {
			t.Errorf("a new %s stream: %v", storage, err)
		}
	}
	must(t, b.createStream(config))
	must(t, b.requestAPI("STREAM.UPDATE.S", streamConfig{"name": "S", "max_bytes": 1000}, nil))
	must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit", "mem_storage": true}))
	_, err := b.put("S", "x")
	must(t, err)
	if c := b.engine.Varz().Config; c.MaxMemory != 0 || c.MaxStore != 0 || !b.logged.Has("'APP > S' keeps working although max_file_store is 0") {
		t.Errorf("the server reports %+v, and logs:\n%s", c, b.logged)
	}
}

// A clustered server refuses messages while an eighth of a small disk is still free. [J-70]
func TestUsableBytesEndWhenMessagesAreRefused(t *testing.T) {
	const size = 80 << 20
	var free int64
	r := newDiskReserve(diskReserveOptions{
		FS: vfs.NewMem(), Dir: "data", FreeBytes: func() int64 { return free }, UsedBytes: func() int64 { return size - free },
	})
	for free = size; free > 0; free -= 1 << 20 {
		r.checkSpace()
		if got, want := r.usableBytes(free), max(free-size/8, 0); got != want || (got > 0 && !r.admitBytes(1000)) {
			t.Fatalf("of %d free bytes, %d are usable, want %d; messages are refused: %v", free, got, want, r.isFull())
		}
	}
}

// The journal is freed between two scrapes, but will take its space again with the next burst.
func TestUsableBytesLeaveRoomForTheJournal(t *testing.T) {
	const size, used, journal = 256 << 20, 128 << 20, 64 << 20
	free := int64(size - used - journal)
	r := newDiskReserve(diskReserveOptions{
		FS: vfs.NewMem(), Dir: "data", FreeBytes: func() int64 { return free }, UsedBytes: func() int64 { return used },
	})
	r.checkSpace()
	free += journal
	if got, want := r.usableBytes(free), int64(40<<20); got != want {
		t.Errorf("after a burst, %d bytes are usable, want %d", got, want)
	}
	for range peakSeconds {
		r.halveClaimedSpace()
	}
	if got, want := r.usableBytes(free), int64(96<<20); got != want {
		t.Errorf("long after a burst, %d bytes are usable, want %d", got, want)
	}
}

func TestStandaloneServerCanUseItsWholeDisk(t *testing.T) {
	b := startBench(t, vfs.NewMem(), func(o *Options) { o.FreeBytes = func(string) int64 { return 1 << 30 } })
	if got := b.engine.Jsz(api.JszOptions{}).AvailableBytes; got[api.FileStorage] != 1<<30 {
		t.Errorf("available: %v", got)
	}
}
