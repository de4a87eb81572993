package vfs

import (
	"errors"
	"fmt"
	"hash/fnv"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync/atomic"
	"syscall"
)

// OS implements FS with the operating system's file system. The files that it creates are accessible only to the user
// that runs the server.
type OS struct{}

const (
	fileMode = 0o600
	dirMode  = 0o700
)

// Create implements FS.
func (OS) Create(name string) (File, error) {
	f, err := openRegularFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL)
	if err != nil {
		return nil, err
	}
	return osFile{f}, nil
}

// Open implements FS.
func (OS) Open(name string) (File, error) {
	f, err := openRegularFile(name, os.O_RDWR)
	if err != nil {
		return nil, err
	}
	return osFile{f}, nil
}

// Remove implements FS.
func (OS) Remove(name string) error { return os.Remove(name) }

// Rename implements FS.
func (OS) Rename(from, to string) error { return os.Rename(from, to) }

// MkdirAll implements FS. It syncs the parent of each directory that it makes, because a crash could otherwise lose the
// new directory with all files in it.
func (o OS) MkdirAll(name string) error {
	name = filepath.Clean(name)
	if info, err := os.Stat(name); err == nil {
		if !info.IsDir() {
			return fmt.Errorf("%s is not a directory", name)
		}
		return nil
	}
	parent := filepath.Dir(name)
	if parent != name {
		if err := o.MkdirAll(parent); err != nil {
			return err
		}
	}
	if err := os.Mkdir(name, dirMode); err != nil && !os.IsExist(err) {
		return err
	}
	return o.SyncDir(parent)
}

// List implements FS.
func (OS) List(name string) ([]string, error) {
	entries, err := os.ReadDir(name)
	if err != nil {
		return nil, err
	}
	names := make([]string, 0, len(entries))
	for _, e := range entries {
		names = append(names, e.Name())
	}
	slices.Sort(names)
	return names, nil
}

// SyncDir implements FS. On Windows it does not sync: Windows flushes only handles that are open for writing, and
// os.Open cannot open a directory for writing. On Windows, the durability of directory entries therefore depends on the
// file system's own journal. So it does on the file systems that cannot sync a directory, such as some SMB and FUSE
// mounts.
func (OS) SyncDir(name string) error {
	d, err := openRegularFile(name, os.O_RDONLY)
	if err != nil {
		return err
	}
	if runtime.GOOS != "windows" {
		err = d.Sync()
	}
	if isUnsupported(err) {
		err = nil
	}
	cerr := d.Close()
	if err == nil {
		err = cerr
	}
	return err
}

// isUnsupported reports whether an error says that the file system lacks an operation.
func isUnsupported(err error) bool {
	return errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EINVAL)
}

// IsLinkOrMountPoint reports whether a path of the operating system is known to lead to another place than its parent's
// disk.
func IsLinkOrMountPoint(name string) bool {
	info, err := os.Lstat(name)
	return err == nil && (info.Mode()&os.ModeSymlink != 0 || OnDifferentDevices(name, filepath.Dir(name)))
}

// Boot implements FS with a hash of the Linux boot ID.
func (OS) Boot() uint64 {
	if cached := bootHash.Load(); cached != 0 {
		return cached
	}
	id, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		// The boot ID is unknown, so the store will assume that there was a power loss.
		return 0
	}
	h := fnv.New64a()
	_, _ = h.Write(id) // writing to a hash never fails
	bootHash.Store(h.Sum64())
	return h.Sum64()
}

// bootHash caches the result of OS.Boot, which each new segment needs.
var bootHash atomic.Uint64

// osFile is an *os.File with the methods of File.
type osFile struct{ f *os.File }

func (o osFile) ReadAt(p []byte, off int64) (int, error) { return o.f.ReadAt(p, off) }
func (o osFile) Truncate(size int64) error               { return o.f.Truncate(size) }
func (o osFile) Sync() error                             { return syncData(o.f) }
func (o osFile) Close() error                            { return o.f.Close() }

// minWritebackBytes is the size from which a file that is written in one piece goes to the disk at once. The kernel
// would collect such files for many seconds, and a sync would then queue behind hundreds of megabytes of them.
const minWritebackBytes = 64 << 10

func (o osFile) WriteAt(p []byte, off int64) (int, error) {
	n, err := o.f.WriteAt(p, off)
	if off == 0 && n >= minWritebackBytes {
		startWriteback(o.f, int64(n))
	}
	return n, err
}

// Allocate makes a file of the operating system at least size bytes long, and takes the disk space for them without
// writing it. It reports whether it has done so; most systems and some file systems cannot.
func Allocate(f File, size int64) bool {
	if u, ok := f.(unsyncedFile); ok {
		f = u.File
	}
	o, ok := f.(osFile)
	return ok && allocate(o.f, size) == nil
}

func (o osFile) Size() (int64, error) {
	info, err := o.f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}
