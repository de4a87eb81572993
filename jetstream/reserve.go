package jetstream

import (
	"bytes"
	"errors"
	"io"
	"path"
	"sync"
	"sync/atomic"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// The reserve is disk space that is set aside to keep a server working on a full disk, so that messages can still be
// removed. [J-70]
//
// The space is reserved by a file of zeros. When a write fails for lack of space, the file is shortened and the write
// is retried (reserve_fs.go). The server then refuses new messages until the file has its full size again. A
// clustered server begins to refuse messages earlier, while there is still space for the journal (reserve_space.go).

const (
	reserveFileName = "reserve"
	// maxReserveGrowth is the factor by which the reserve of a busy clustered server may grow.
	maxReserveGrowth = 8
	// reserveChunkBytes is how much of the file is read or written at once.
	reserveChunkBytes = 256 << 10
)

// DiskFullRemedy is the advice that the log and /healthz give for a full disk.
const DiskFullRemedy = "free space on it, or enlarge it"

// diskReserveOptions configure the disk space reserve.
type diskReserveOptions struct {
	FS  vfs.FS
	Dir string
	Log core.Logger
	// Size is the size of the reserve in bytes. Zero disables the reserve.
	Size int64
	// FreeBytes returns the free space on the disk, and UsedBytes the space that streams occupy. Both are nil on a
	// server without a journal, because such a server may fill its disk completely.
	FreeBytes, UsedBytes func() int64
	// OnFullChange is called when the result of isFull has changed. It must not block, and may be nil.
	OnFullChange func()
}

// diskReserve is disk space that is held in a file, and released when the disk is full. It is safe for concurrent use.
type diskReserve struct {
	// Immutable after construction.
	opt      diskReserveOptions
	filePath string

	depleted     atomic.Bool  // a write ran out of space, and the file has not been refilled yet
	fileBytes    atomic.Int64 // current size of the file, in bytes; written only while mu is held
	writtenBytes atomic.Int64 // bytes written through the file system that wrapFS returns
	// allocatedBytes is the part of writtenBytes that has taken new space. It leaves out writes over preallocated
	// zeros.
	allocatedBytes atomic.Int64
	lastRefusal    atomic.Pointer[error] // why the latest message was refused; nil if none was refused since the last update
	space          diskSpace

	mu         sync.Mutex // held while the file is changed; guards the fields below
	size       int64      // diskReserveOptions.Size and the scratch space, or 0 if the file is not midge's
	extraBytes int64      // bytes reserved in addition to size, for the writes in flight on a busy server
	isOwnFile  bool       // the file has been verified to be midge's reserve file

	// These fields are used only by the goroutine that calls the update method.
	refusalLogged bool  // the last line logged was "messages are refused", not "messages are stored again"
	lastWritten   int64 // value of writtenBytes at the last call of update
}

// newDiskReserve returns the reserve for a directory. The reserve's file is not created until fillReserveFile is
// called.
func newDiskReserve(opt diskReserveOptions) *diskReserve {
	return &diskReserve{opt: opt, filePath: path.Join(opt.Dir, reserveFileName), size: opt.Size}
}

// recordRefusedWrite records why a message was not stored.
func (r *diskReserve) recordRefusedWrite(err error) { r.lastRefusal.Store(&err) }

// maintain is called every second. It logs when the server starts and stops refusing messages, and it refills the
// reserve as far as the free space allows.
func (r *diskReserve) maintain() {
	r.logRefusedWrites()
	written := r.writtenBytes.Load()
	if r.raiseTargetSize(written-r.lastWritten) || r.depleted.Load() {
		r.fillReserveFile()
	}
	r.lastWritten = written
	r.halveClaimedSpace()
}

func (r *diskReserve) logRefusedWrites() {
	cause := r.lastRefusal.Swap(nil)
	full := r.isFull() || (cause != nil && vfs.IsNoSpace(*cause))
	switch refuses := full || cause != nil; {
	case refuses == r.refusalLogged:
		return
	case full:
		r.opt.Log.Warnf("JetStream: the disk is full, messages are refused: %s", DiskFullRemedy)
	case refuses:
		r.opt.Log.Warnf("JetStream: messages are refused: %v", *cause)
	default:
		r.opt.Log.Noticef("JetStream: messages are stored again")
	}
	r.refusalLogged = !r.refusalLogged
}

// raiseTargetSize raises the reserve's target size to cover one second of writes, and reports whether the file must
// grow. The written argument is the number of bytes written in the last second. The extra space lets a clustered server
// finish its writes in flight, even if another program suddenly fills the disk.
func (r *diskReserve) raiseTargetSize(written int64) bool {
	if r.opt.FreeBytes == nil || written < r.fileBytes.Load()/2 || r.isFull() {
		return false
	}
	extra := min(written, r.opt.FreeBytes()/maxReserveGrowth)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.extraBytes = min(max(r.extraBytes, extra), r.maxExtraBytes())
	return r.size+r.extraBytes > r.fileBytes.Load()
}

func (r *diskReserve) maxExtraBytes() int64 { return (maxReserveGrowth - 1) * r.opt.Size }

// setScratchBytes adds n bytes to the configured size of the reserve, in place of what the last call has added. A
// large stream needs them in order to free space.
func (r *diskReserve) setScratchBytes(n int64) {
	r.space.scratchBytes.Store(n)
	if r.resize(n) {
		r.fillReserveFile()
	}
}

// resize sets r.size, and reports whether it has changed. It cuts off what the file no longer needs, including the
// scratch space from before a restart.
func (r *diskReserve) resize(scratchBytes int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.size == 0 {
		return false
	}
	step := r.opt.Size // so that the file seldom changes
	size := r.opt.Size + (scratchBytes+step-1)/step*step
	if size == r.size && r.fileBytes.Load() <= size+r.maxExtraBytes() {
		return false
	}
	r.size = size
	if keep := size + r.extraBytes; r.fileBytes.Load() > keep {
		r.truncateLocked(keep)
	}
	return true
}

// isReserveFileMissing reports whether the reserve's file does not exist yet.
func (r *diskReserve) isReserveFileMissing() bool {
	f, err := r.opt.FS.Open(r.filePath)
	if err == nil {
		err = f.Close()
	}
	return errors.Is(err, vfs.ErrNotExist)
}

// fillReserveFile creates the reserve's file or grows it back to its full size, as far as the free space allows. If
// that fails for a reason other than lack of space, the server runs without a reserve.
func (r *diskReserve) fillReserveFile() {
	defer r.checkSpace()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.size == 0 {
		return
	}
	// Record whether the disk is still too full to refill the file. A shortage of another resource, such as file
	// descriptors, says nothing about the disk. In that case r.depleted keeps its value.
	if err := r.fillReserveFileLocked(); vfs.IsNoSpace(err) || !vfs.IsShortage(err) {
		r.depleted.Store(vfs.IsNoSpace(err) && r.fileBytes.Load() < r.size)
	}
}

func (r *diskReserve) fillReserveFileLocked() (err error) {
	f, err := r.opt.FS.Open(r.filePath)
	if errors.Is(err, vfs.ErrNotExist) {
		err = r.opt.FS.MkdirAll(r.opt.Dir)
		if err == nil {
			f, err = r.opt.FS.Create(r.filePath)
		}
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := f.Size()
	if err != nil {
		return err
	}
	r.isOwnFile = r.isOwnFile || hasOnlyZeros(f, size)
	if !r.isOwnFile {
		r.opt.Log.Warnf("JetStream: %s is not midge's and is left alone, so no space is reserved for a full disk", r.filePath)
		r.size = 0
		return nil
	}
	want := r.size + r.extraBytes
	// Writing the zeros would take as much CPU time as all the rest of a start.
	if size < want && vfs.Allocate(f, want) {
		size = want
	}
	zeros := make([]byte, min(max(want-size, 0), reserveChunkBytes))
	for size < want && err == nil {
		var n int
		// Write actual zeros: merely extending the file would make it sparse, and reserve no space.
		n, err = f.WriteAt(zeros[:min(want-size, reserveChunkBytes)], size)
		size += int64(n)
	}
	r.fileBytes.Store(size)
	return err
}

// removeReserveFile removes a file if it is an earlier version's reserve of reserveBytes, and reports whether it has
// done so.
func removeReserveFile(disk vfs.FS, name string, reserveBytes int64) bool {
	f, err := disk.Open(name)
	if err != nil {
		return false
	}
	size, err := f.Size()
	isReserve := err == nil && size <= 2*maxReserveGrowth*reserveBytes && hasOnlyZeros(f, size)
	return f.Close() == nil && isReserve && disk.Remove(name) == nil
}

func hasOnlyZeros(f vfs.File, size int64) bool {
	b := make([]byte, min(size, reserveChunkBytes))
	for off := int64(0); off < size; off += reserveChunkBytes {
		n, err := f.ReadAt(b, off)
		if (err != nil && !errors.Is(err, io.EOF)) || bytes.Count(b[:n], []byte{0}) < n {
			return false
		}
	}
	return true
}

const (
	// slackBytes is released in addition to the bytes that a write needs, to leave space for the file system's
	// metadata.
	slackBytes = 32 << 10
	// maxSmallWriteBytes is the size of the largest write that may use the last quarter of the configured
	// reserve. That quarter is kept for the small writes of purges, deletes, elections and restarts.
	maxSmallWriteBytes = 64 << 10
)

// release shortens the reserve's file to free space for a write of need bytes, and reports whether it succeeded. It
// frees no more than the write needs, because the program that filled the disk may take any space that becomes free.
func (r *diskReserve) release(need int) bool {
	defer r.checkSpace()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.size == 0 {
		return false
	}
	r.depleted.Store(true)
	r.extraBytes = 0
	left := r.fileBytes.Load()
	rest := max(left-int64(need)-slackBytes, 0)
	if left == 0 || (need > maxSmallWriteBytes && rest < r.opt.Size/4) {
		return false
	}
	return r.truncateLocked(rest)
}

// truncateLocked shortens the reserve's file to at most rest bytes, and reports whether it succeeded.
func (r *diskReserve) truncateLocked(rest int64) bool {
	f, err := r.opt.FS.Open(r.filePath)
	if err == nil {
		err = errors.Join(f.Truncate(rest), f.Close())
	}
	// Some file systems need free space to truncate a file. If truncating fails, remove the whole file.
	if err != nil {
		rest = 0
		if r.opt.FS.Remove(r.filePath) != nil {
			return false
		}
	}
	r.fileBytes.Store(rest)
	return true
}
