package jetstream

import (
	"bytes"
	"errors"
	"io"
	"path"
	"sync"
	"sync/atomic"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// The reserve keeps a server working on a full disk, so that messages can still be removed. [J-70]
//
// A file of zeros reserves the space. A write that fails for lack of space gets some of it (reserve_fs.go).
// The server then refuses new messages until the file has its full size again. A clustered server refuses them
// earlier, while the journal still has space (reserve_space.go).

const (
	reserveFileName = "reserve"
	// maxReserveGrowth is the factor by which the reserve of a busy clustered server may grow.
	maxReserveGrowth = 8
	// reserveChunkBytes is how much of the file is read or written at once.
	reserveChunkBytes = 256 << 10
)

// DiskFullRemedy is the advice that the log and /healthz give for a full disk.
const DiskFullRemedy = "free space on it, or purge or delete a stream"

// reserveOptions describe a reserve.
type reserveOptions struct {
	FS  vfs.FS
	Dir string
	Log core.Logger
	// Size is in bytes, 0 for no reserve.
	Size int64
	// Free returns the free bytes of the disk, and Used those that streams take. Both are nil for a server
	// that has no journal, and may fill its disk.
	Free, Used func() int64
	// Changed is called when isFull has changed. It must not block, and may be nil.
	Changed func()
}

// reserve is the space that is reserved on a disk. Any goroutine may use it.
type reserve struct {
	// Immutable after construction.
	opt  reserveOptions
	name string

	depleted atomic.Bool           // a write ran out of space, and the file has not been restored yet
	left     atomic.Int64          // bytes in the file; changed under mu
	written  atomic.Int64          // bytes written through the file system that wrapFS returns
	refused  atomic.Pointer[error] // why a message was refused last, nil for none since the last update
	space    diskSpace

	mu    sync.Mutex // held while the file is changed; guards the fields below
	size  int64      // reserveOptions.Size, or 0 if the file is not midge's
	extra int64      // bytes beyond size, for a busy server's writes in flight
	ours  bool       // the file was found to be midge's

	// Owned by the caller of update.
	logged      bool  // the log says that messages are refused
	lastWritten int64 // written at the last update
}

// newReserve returns the reserve of a directory. fill creates its file.
func newReserve(opt reserveOptions) *reserve {
	return &reserve{opt: opt, name: path.Join(opt.Dir, reserveFileName), size: opt.Size}
}

// noteRefused records why a message was not stored.
func (r *reserve) noteRefused(err error) { r.refused.Store(&err) }

// update is called each second. It logs when messages begin to be refused and when that ends, and
// restores the reserve as far as there is space.
func (r *reserve) update() {
	r.logRefusals()
	written := r.written.Load()
	if r.growFor(written-r.lastWritten) || r.depleted.Load() {
		r.fill()
	}
	r.lastWritten = written
	r.expireClaims()
}

func (r *reserve) logRefusals() {
	cause := r.refused.Swap(nil)
	full := r.isFull() || cause != nil && vfs.IsNoSpace(*cause)
	switch refuses := full || cause != nil; {
	case refuses == r.logged:
		return
	case full:
		r.opt.Log.Warnf("JetStream: the disk is full, messages are refused: %s", DiskFullRemedy)
	case refuses:
		r.opt.Log.Warnf("JetStream: messages are refused: %v", *cause)
	default:
		r.opt.Log.Noticef("JetStream: messages are stored again")
	}
	r.logged = !r.logged
}

// growFor reports whether the reserve should grow, given the bytes written in the last second. When something
// else fills the disk, a cluster cannot abort its writes in flight, and those are less than it writes in a
// second.
func (r *reserve) growFor(written int64) bool {
	if r.opt.Free == nil || written < r.left.Load()/2 || r.isFull() {
		return false
	}
	extra := min(written, r.opt.Free()/maxReserveGrowth)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.extra = min(max(r.extra, extra), (maxReserveGrowth-1)*r.size)
	return r.size+r.extra > r.left.Load()
}

// isMissing reports whether there is no reserve yet.
func (r *reserve) isMissing() bool {
	f, err := r.opt.FS.Open(r.name)
	if err == nil {
		err = f.Close()
	}
	return errors.Is(err, vfs.ErrNotExist)
}

// fill creates the reserve or restores it, as far as there is space. If that fails for another
// reason, the server does without.
func (r *reserve) fill() {
	defer r.checkSpace()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.size == 0 {
		return
	}
	if err := r.fillLocked(); vfs.IsNoSpace(err) || !vfs.IsShortage(err) { // any other shortage leaves the state unchanged
		r.depleted.Store(vfs.IsNoSpace(err) && r.left.Load() < r.size)
	}
}

func (r *reserve) fillLocked() (err error) {
	f, err := r.opt.FS.Open(r.name)
	if errors.Is(err, vfs.ErrNotExist) {
		f, err = r.opt.FS.Create(r.name)
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := f.Size()
	if err != nil {
		return err
	}
	if r.ours = r.ours || size <= 2*maxReserveGrowth*r.size && isBlank(f, size); !r.ours {
		r.opt.Log.Warnf("JetStream: %s is not midge's and is left alone, so no space is reserved for a full disk", r.name)
		r.size = 0
		return nil
	}
	zeros := make([]byte, reserveChunkBytes)
	for want := r.size + r.extra; size < want && err == nil; {
		var n int
		n, err = f.WriteAt(zeros[:min(want-size, reserveChunkBytes)], size) // a longer file alone would take no space
		size += int64(n)
	}
	r.left.Store(size)
	return err
}

// isBlank reports whether there are only zeros in a file.
func isBlank(f vfs.File, size int64) bool {
	b := make([]byte, min(size, reserveChunkBytes))
	for off := int64(0); off < size; off += reserveChunkBytes {
		n, err := f.ReadAt(b, off)
		if err != nil && !errors.Is(err, io.EOF) || bytes.Count(b[:n], []byte{0}) < n {
			return false
		}
	}
	return true
}

const (
	// slackBytes is released beyond what a write needs, for the file system's own records.
	slackBytes = 32 << 10
	// smallReserveBytes is the most that one write gets of the last quarter of the reserve, which is kept for
	// purges, deletes, elections and restarts.
	smallReserveBytes = 64 << 10
)

// release frees space for a write of need bytes, and reports whether it could. It frees no more than that,
// since whatever has filled the disk may take all the space it finds.
func (r *reserve) release(need int) bool {
	defer r.checkSpace()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.size == 0 {
		return false
	}
	r.depleted.Store(true)
	r.extra = 0
	left := r.left.Load()
	rest := max(left-int64(need)-slackBytes, 0)
	if left == 0 || need > smallReserveBytes && rest < r.size/4 {
		return false
	}
	f, err := r.opt.FS.Open(r.name)
	if err == nil {
		err = errors.Join(f.Truncate(rest), f.Close())
	}
	if err != nil { // as on a file system that needs space to truncate
		if rest = 0; r.opt.FS.Remove(r.name) != nil {
			return false
		}
	}
	r.left.Store(rest)
	return true
}
