package jetstream

import (
	"sync/atomic"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// wrapFS returns a file system whose operations draw on the reserve when they run out of space.
func (r *diskReserve) wrapFS() vfs.FS { return &reserveFS{r.opt.FS, r} }

// reserveFS is a file system that releases reserved space when an operation finds the disk full.
type reserveFS struct {
	vfs.FS
	reserve *diskReserve
}

// retryIfDiskFull runs an operation that needs little disk space. If the disk is full, it releases some of the reserve
// and runs the operation again. It keeps trying until the reserve is empty.
func (r *diskReserve) retryIfDiskFull(call func() error) error {
	err := call()
	for vfs.IsNoSpace(err) && r.release(0) {
		err = call()
	}
	return err
}

// Create implements vfs.FS.
func (d *reserveFS) Create(name string) (f vfs.File, err error) {
	err = d.reserve.retryIfDiskFull(func() error {
		f, err = d.FS.Create(name)
		return err
	})
	return d.wrap(f, err)
}

// Open implements vfs.FS.
func (d *reserveFS) Open(name string) (vfs.File, error) { return d.wrap(d.FS.Open(name)) }

func (d *reserveFS) wrap(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return &reserveFSFile{File: f, reserve: d.reserve}, nil
}

// Rename implements vfs.FS.
func (d *reserveFS) Rename(from, to string) error {
	return d.reserve.retryIfDiskFull(func() error { return d.FS.Rename(from, to) })
}

// MkdirAll implements vfs.FS.
func (d *reserveFS) MkdirAll(name string) error {
	return d.reserve.retryIfDiskFull(func() error { return d.FS.MkdirAll(name) })
}

// reserveFSFile is any file that was opened through a reserveFS. Its writes draw on the reserve when the disk is full.
type reserveFSFile struct {
	vfs.File
	reserve    *diskReserve
	writtenEnd atomic.Int64 // the highest offset that a write has reached
}

// WriteAt implements vfs.File.
func (f *reserveFSFile) WriteAt(p []byte, off int64) (int, error) {
	n, err := f.File.WriteAt(p, off)
	for err != nil && vfs.IsNoSpace(err) && f.reserve.release(len(p)-n) {
		var more int
		more, err = f.File.WriteAt(p[n:], off+int64(n))
		n += more
	}
	f.reserve.writtenBytes.Add(int64(n))
	if known, end := f.writtenEnd.Load(), off+int64(n); end > known && f.writtenEnd.CompareAndSwap(known, end) {
		f.reserve.allocatedBytes.Add(end - max(off, known))
	}
	return n, err
}

// Sync implements vfs.File. A sync that fails for lack of space is not retried, because the operating system may have
// dropped the unsynced data. Sync only releases some of the reserve for the caller's next attempt.
func (f *reserveFSFile) Sync() error {
	err := f.File.Sync()
	if err != nil && vfs.IsNoSpace(err) {
		f.reserve.release(maxSmallWriteBytes)
	}
	return err
}
