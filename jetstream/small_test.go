package jetstream

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// noSyncDisk is the real file system with syncs turned into no-ops. Syncs matter only in a power failure.
type noSyncDisk struct{ vfs.OS }

type noSyncFile struct{ vfs.File }

func (noSyncFile) Sync() error { return nil }

func (d noSyncDisk) Create(name string) (vfs.File, error) {
	f, err := d.OS.Create(name)
	return noSyncFile{f}, err
}

func (d noSyncDisk) Open(name string) (vfs.File, error) {
	f, err := d.OS.Open(name)
	return noSyncFile{f}, err
}

func (noSyncDisk) SyncDir(string) error { return nil }

// smallStreams creates streams with one message each, and returns the disk space per stream, in bytes.
func smallStreams(t testing.TB, dir string, n int) int64 {
	b := startBench(t, noSyncDisk{}, func(o *Options) { o.Dir = dir })
	for i := range n {
		name := fmt.Sprint("KV_", i)
		if err := b.createStream(streamConfig{"name": name, "subjects": []string{name + ".>"}, "max_msgs_per_subject": 1}); err != nil {
			t.Fatal(err)
		}
		if _, err := b.put(name+".key", "x"); err != nil {
			t.Fatal(err)
		}
	}
	used := diskUse(t, dir)
	b.stop()
	return max(used, diskUse(t, dir)) / int64(n)
}

// diskUse returns the disk space that a directory takes, in bytes.
func diskUse(t testing.TB, dir string) (used int64) {
	err := filepath.WalkDir(dir, func(name string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := os.Lstat(name)
		if err == nil {
			used += blocks(info)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return used
}

// A stream with a message takes no more than 64 kB of the disk, while the server runs
// and when it has stopped.
func TestSmallStreamsUseLittleDiskSpace(t *testing.T) {
	if each := smallStreams(t, t.TempDir(), 30); each > 64_000 {
		t.Errorf("a stream with one message takes %d bytes of the disk", each)
	}
}

// After a clean shutdown, the server writes nothing in an account's directory during the next start and stop, however
// many streams with limits it has.
func TestStartWritesNothing(t *testing.T) {
	disk := vfs.NewMem()
	b := startBench(t, disk, nil)
	for _, name := range []string{"A", "B"} {
		must(t, b.createStream(streamConfig{"name": name, "subjects": []string{name + ".*"}, "max_msgs_per_subject": 2, "max_msgs": 4}))
		for i := range 9 {
			_, err := b.put(fmt.Sprint(name, ".", i%3), "x")
			must(t, err)
		}
	}
	b.stop()
	faults := &vfs.Faults{FS: disk, Hook: func(_ int, op vfs.Op, name string) error {
		switch op {
		case vfs.OpCreate, vfs.OpWrite, vfs.OpTruncate, vfs.OpSync, vfs.OpSyncDir, vfs.OpRename, vfs.OpRemove:
			if strings.Contains(name, "/jetstream/APP") { // the standby record is outside, and is one file for all streams
				t.Errorf("%s %s", op, name)
			}
		}
		return nil
	}}
	startBench(t, faults, nil).stop()
}

// BenchmarkStart measures the startup, after a clean shutdown, of a server whose streams have one message each.
// MIDGE_BENCH_STREAMS sets the number of streams; the default is 10,000.
func BenchmarkStart(b *testing.B) {
	streams, err := strconv.Atoi(os.Getenv("MIDGE_BENCH_STREAMS"))
	if err != nil {
		streams = 10_000
	}
	dir := b.TempDir()
	each := smallStreams(b, dir, streams)
	for b.Loop() {
		again := startBench(b, vfs.OS{}, func(o *Options) { o.Dir = dir })
		b.StopTimer()
		again.stop()
		b.StartTimer()
	}
	b.ReportMetric(float64(b.Elapsed().Milliseconds())/float64(b.N)/float64(streams), "ms/stream")
	b.ReportMetric(float64(each)/1000, "kB/stream")
}
