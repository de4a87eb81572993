package file

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// viewedBucket is a store with one message for each key.
type viewedBucket struct {
	*Store
	t          *testing.T
	isDiskFull bool
}

func openViewedBucket(t *testing.T) *viewedBucket {
	t.Helper()
	b := &viewedBucket{t: t}
	b.Store = testutil.Must(Open(Options{
		FS: vfs.NewMem(), Dir: "s", SegmentBytes: minSegmentBytes, CheckpointBytes: 1, Limits: store.Limits{MaxMsgsPerSubject: 1},
		DiskFull: func() bool { return b.isDiskFull },
	}))
	t.Cleanup(func() { b.Close() })
	return b
}

// put stores a value for the keys below numKeys.
func (b *viewedBucket) put(numKeys int, value []byte) {
	b.t.Helper()
	for i := range numKeys {
		recs := make([]store.Record, 1)
		recs[0].SetBody(fmt.Append(nil, "key.", i), nil, value)
		_, err := b.Append(recs, false)
		if err := errors.Join(err, b.Commit(0)); err != nil {
			b.t.Fatal(err)
		}
	}
}

// freeSpace deletes the files of the removed messages.
func (b *viewedBucket) freeSpace() {
	for testutil.Must(b.Maintain(0)) {
	}
}

// countValues reads a view to its end, and returns how many messages have the value.
func countValues(v store.View, value []byte) (n int, err error) {
	defer v.Close()
	for {
		rec, err := v.Next()
		if errors.Is(err, store.ErrNotFound) {
			return n, nil
		}
		if err != nil {
			return n, err
		}
		if bytes.Equal(rec.Payload, value) {
			n++
		}
	}
}

// A view has the old values although their files are gone, also after the store has reloaded its state. [J-120]
func TestViewKeepsOverwrittenValues(t *testing.T) {
	for _, size := range []int{100, 2 * readAheadBytes} {
		for _, reloads := range []bool{false, true} {
			b, old := openViewedBucket(t), bytes.Repeat([]byte("x"), size)
			b.put(20, old)
			v := b.OpenView(0)
			if reloads {
				testutil.Must(b.Remove(1, false))
				if err := b.Rollback(); err != nil {
					t.Fatal(err)
				}
			}
			b.put(20, make([]byte, 1000))
			b.freeSpace()
			if f, err := b.opt.FS.Open(b.path("0000000000000001.seg")); err == nil && size > 100 {
				f.Close()
				t.Error("the view has kept the store from deleting a file")
			}
			if n, err := countValues(v, old); n != 20 || err != nil || len(b.views) > 0 {
				t.Errorf("size %d, reload %v: %d old values, want 20: %v", size, reloads, n, err)
			}
		}
	}
}

// A view fails rather than lack a message, keep any number of files open, or keep a disk full. [J-120]
func TestViewGivesUpRetainedFiles(t *testing.T) {
	value := make([]byte, minSegmentBytes)
	for numKeys, isDiskFull := range map[int]bool{3: true, 6: false} {
		b := openViewedBucket(t)
		b.put(numKeys, value)
		v := b.OpenView(0).(*view)
		v.maxRetained = 4
		testutil.Must(b.Purge(store.Purge{}))
		b.put(2, value)
		b.isDiskFull = isDiskFull
		testutil.Must(b.Maintain(0))
		if n, err := countValues(v, value); !errors.Is(err, store.ErrViewOutdated) {
			t.Errorf("%d keys: %d are read, and then: %v", numKeys, n, err)
		}
	}
}
