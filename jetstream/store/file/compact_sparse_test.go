package file

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/testutil"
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

// Compaction does not read segments whose messages are all gone, except for the frames that remove older messages. The
// log that it leaves is complete without a checkpoint.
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

// sparseFixture is a store with segments of 1 MiB, whose reads are counted.
type sparseFixture struct {
	*Store
	t       *testing.T
	fs      *readCountingFS
	options Options
	index   uint64
}

const sparsePayloadBytes = 1000

func newSparseFixture(t *testing.T, opt Options) *sparseFixture {
	f := &sparseFixture{t: t, fs: &readCountingFS{FS: vfs.NewMem()}}
	opt.FS = f.fs
	opt.Dir = "x"
	opt.SegmentBytes = 1 << 20
	f.Store, f.options = testutil.Must(Open(opt)), opt
	t.Cleanup(func() { _ = f.Close() })
	return f
}

func (f *sparseFixture) commit() {
	f.index++
	if err := f.Commit(f.index); err != nil {
		f.t.Fatal(err)
	}
}

// add stores n messages, each in a batch of its own, and returns the last sequence.
func (f *sparseFixture) add(subject string, n int) uint64 {
	for range n {
		payload := fmt.Appendf(nil, "%*d", sparsePayloadBytes, f.State().LastSeq+1)
		testutil.Must(f.Append([]store.Record{{Subject: []byte(subject), Payload: payload, Time: 1}}, false))
		f.commit()
	}
	return f.State().LastSeq
}

func (f *sparseFixture) purge(filter string, below uint64) {
	testutil.Must(f.Purge(store.Purge{Filter: filter, Seq: below}))
	f.commit()
}

// maintain compacts all that is due, and returns the number of bytes that this has read.
func (f *sparseFixture) maintain() int64 {
	f.fs.bytes.Store(0)
	for more := true; more; {
		more = testutil.Must(f.Maintain(0))
	}
	return f.fs.bytes.Load()
}

func (f *sparseFixture) countSegmentBytes() (n int64) {
	for _, g := range f.segs {
		n += g.end
	}
	return n
}

// expectAfterReplay checks that the log has exactly the given messages, also without a checkpoint.
func (f *sparseFixture) expectAfterReplay(seqs []uint64) {
	f.t.Helper()
	if err := errors.Join(f.Close(), f.fs.Remove("x/checkpoint")); err != nil {
		f.t.Fatal(err)
	}
	f.Store = testutil.Must(Open(f.options))
	if st := f.State(); st.Messages != uint64(len(seqs)) || len(f.Recovery().Damage) > 0 {
		f.t.Fatalf("want %d messages, got %+v, %+v", len(seqs), st, f.Recovery())
	}
	for _, seq := range seqs {
		var r store.Record
		if err := f.Load(seq, &r); err != nil || string(r.Payload) != fmt.Sprintf("%*d", sparsePayloadBytes, seq) {
			f.t.Errorf("message %d: %.20q, %v", seq, r.Payload, err)
		}
	}
}

// As in a journal, a busy log is purged in many steps, and a few records of other logs stay.
func TestCompactionReadsOnlyLiveMessages(t *testing.T) {
	for _, opt := range []Options{{}, {Cipher: AESGCM, Key: []byte("secret")}} {
		f := newSparseFixture(t, opt)
		var kept []uint64
		for range 20 {
			kept = append(kept, f.add("quiet", 1))
			f.add("busy", 400)
		}
		for below := uint64(100); below < f.State().LastSeq; below += 100 {
			f.purge("busy", below)
		}
		f.add("busy", 2000)
		f.purge("busy", 0)
		if err := f.EndSegment(); err != nil {
			t.Fatal(err)
		}
		kept = append(kept, f.add("quiet", 1))
		size := f.countSegmentBytes()
		if read, left := f.maintain(), f.countSegmentBytes(); read > size/20 || left > size/100 {
			t.Errorf("of %d bytes, %d were read and %d are left", size, read, left)
		}
		f.expectAfterReplay(kept)
	}
}

// A segment has more purges than it tracks, and an older segment still has their messages.
func TestCompactionKeepsUntrackedPurges(t *testing.T) {
	f := newSparseFixture(t, Options{})
	const purges = 2 * maxTrackedRemovals
	last := f.add("purged", purges)
	var kept []uint64
	for range 900 {
		kept = append(kept, f.add("kept", 1))
	}
	f.add("busy", 500)
	for seq := range last {
		f.purge("purged", seq+2)
	}
	f.add("busy", 2000)
	f.purge("busy", 0)
	f.maintain()
	if f.segs[0].header.Generation != 0 || len(f.segs) != 2 {
		t.Fatalf("want all segments but the first compacted into one, got %d", len(f.segs))
	}
	f.expectAfterReplay(kept)
}

func TestShortLivedMessagesAreNotCopied(t *testing.T) {
	for name, release := range map[string]func(f *sparseFixture, isFull *bool){
		"they are removed": func(f *sparseFixture, _ *bool) { f.purge("recent", 0) },
		"they stay long":   func(f *sparseFixture, _ *bool) { f.add("later", recentSegments*1100) },
		"the disk is full": func(_ *sparseFixture, isFull *bool) { *isFull = true },
	} {
		t.Run(name, func(t *testing.T) {
			isFull := false
			f := newSparseFixture(t, Options{ShortLived: true, DiskFull: func() bool { return isFull }})
			f.add("quiet", 1)
			f.add("old", 600)
			f.add("recent", 300)
			f.purge("old", 0)
			if err := f.EndSegment(); err != nil {
				t.Fatal(err)
			}
			if read := f.maintain(); read > 0 || f.segs[0].header.Generation != 0 {
				t.Errorf("the recent messages were copied, with %d bytes read", read)
			}
			release(f, &isFull)
			f.maintain()
			if f.segs[0].end > 400*sparsePayloadBytes {
				t.Errorf("the first segment still has %d bytes", f.segs[0].end)
			}
		})
	}
}
