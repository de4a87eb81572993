package file

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// readCountingFS counts the bytes that are read from the files that it has created or opened.
type readCountingFS struct {
	vfs.FS
	bytes atomic.Int64
}

type readCountingFile struct {
	vfs.File
	fs *readCountingFS
}

func (fs *readCountingFS) Create(name string) (vfs.File, error) {
	f, err := fs.FS.Create(name)
	return readCountingFile{f, fs}, err
}

func (fs *readCountingFS) Open(name string) (vfs.File, error) {
	f, err := fs.FS.Open(name)
	return readCountingFile{f, fs}, err
}

func (f readCountingFile) ReadAt(p []byte, off int64) (int, error) {
	f.fs.bytes.Add(int64(len(p)))
	return f.File.ReadAt(p, off)
}

// Compaction does not read segments whose messages are all gone, except for the frames that remove older messages. The log
// that it leaves is complete without a checkpoint.
func TestCompactionSkipsGarbageSegments(t *testing.T) {
	check := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	fs := &readCountingFS{FS: vfs.NewMem()}
	opt := Options{FS: fs, Dir: "x", SegmentBytes: 64 << 10}
	s, err := Open(opt)
	check(s, err)
	const count, size = 200, 16 << 10
	// The first segment stays mostly live, so it is not compacted. Later segments remove its small messages.
	const small = 50
	for i := range small + 1 {
		check(s.Append([]store.Record{{Subject: fmt.Append(nil, "small.", i), Time: 1}}, false))
	}
	check(s.Append([]store.Record{{Subject: []byte("kept"), Payload: make([]byte, 4*size), Time: 1}}, false))
	for i := uint64(1); i <= count; i++ {
		check(nil, s.Commit(i))
		check(s.Append([]store.Record{{Subject: []byte("purged"), Payload: make([]byte, size), Time: 1}}, false))
		if i%8 == 0 {
			check(s.Remove(i/4+1, false))
			check(s.Purge(store.Purge{Filter: fmt.Sprint("small.", i/4-1)}))
		}
	}
	check(s.Purge(store.Purge{Filter: "purged"}))
	check(nil, s.Commit(count+1))
	fs.bytes.Store(0)
	if worked, err := s.Maintain(0); !worked || err != nil || fs.bytes.Load() > count*size/10 {
		t.Errorf("compacted %v (%v), and read %d of %d bytes", worked, err, fs.bytes.Load(), count*size)
	}
	check(nil, s.Close())
	check(nil, fs.Remove("x/checkpoint"))
	s, err = Open(opt)
	check(s, err)
	if st := s.State(); st.Messages != 2 || st.LastSeq < count || st.Lost.Count > 0 || len(s.Recovery().Damage) > 0 {
		t.Errorf("after a restart: %+v, %+v", st, s.Recovery())
	}
	check(nil, s.Close())
}
