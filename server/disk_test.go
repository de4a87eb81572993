package server_test

import (
	"path"
	"path/filepath"
	"strings"
	"sync"

	"github.com/midge-nats/midge/jetstream/vfs"
	"github.com/midge-nats/midge/server"
)

// volumes maps a store directory to the *volume that simulates its disk. Directories without an entry use the real disk
// directly.
var volumes sync.Map

func init() {
	machine := *server.FindDisk
	*server.FindDisk = func(dir string) (vfs.FS, func(string) int64) {
		if v, ok := volumes.Load(dir); ok {
			return v.(*volume), func(string) int64 { return v.(*volume).freeBytes() }
		}
		return machine(dir)
	}
}

// volume simulates a disk of limited capacity on top of the real file system. It counts used space in whole pages, and
// skips all syncs.
type volume struct {
	vfs.OS

	// mu guards the fields below. It is not held during I/O: a slow write would then block free, and with it the
	// goroutine that sends the server's Raft heartbeats.
	mu       sync.Mutex
	capacity int64
	used     int64
	sizes    map[string]*int64 // by file name
}

const pageBytes = 4096

func roundUpToPages(n int64) int64 { return (n + pageBytes - 1) / pageBytes * pageBytes }

func newVolume(capacity int64) *volume {
	return &volume{capacity: capacity, sizes: make(map[string]*int64)}
}

func (v *volume) freeBytes() int64 {
	v.mu.Lock()
	defer v.mu.Unlock()
	return max(v.capacity-v.used, 0)
}

// usedBytesIn returns the space that the files below dir take up. The real file system cannot tell, because a removed
// file disappears there before its space is free on the volume.
func (v *volume) usedBytesIn(dir string) (bytes int64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for name, size := range v.sizes {
		if strings.HasPrefix(filepath.Clean(name), dir+string(filepath.Separator)) {
			bytes += *size
		}
	}
	return bytes
}

// fill simulates another program using up all the free space.
func (v *volume) fill() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.capacity = v.used
}

func (v *volume) Create(name string) (vfs.File, error) { return v.wrap(name)(v.OS.Create(name)) }
func (v *volume) Open(name string) (vfs.File, error)   { return v.wrap(name)(v.OS.Open(name)) }
func (v *volume) SyncDir(string) error                 { return nil }

func (v *volume) wrap(name string) func(vfs.File, error) (vfs.File, error) {
	return func(f vfs.File, err error) (vfs.File, error) {
		if err != nil {
			return nil, err
		}
		v.mu.Lock()
		defer v.mu.Unlock()
		if v.sizes[name] == nil {
			v.sizes[name] = new(int64)
		}
		return &volumeFile{f, v, v.sizes[name]}, nil
	}
}

func (v *volume) Remove(name string) error {
	err := v.OS.Remove(name)
	v.mu.Lock()
	defer v.mu.Unlock()
	if err == nil {
		v.forgetLocked(name)
	}
	return err
}

func (v *volume) forgetLocked(name string) {
	if size := v.sizes[name]; size != nil {
		v.used -= *size
		delete(v.sizes, name)
	}
}

func (v *volume) Rename(from, to string) error {
	if err := v.OS.Rename(from, to); err != nil {
		return err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.forgetLocked(to)
	for name, size := range v.sizes {
		if name == from || strings.HasPrefix(name, from+"/") {
			delete(v.sizes, name)
			v.sizes[path.Join(to, name[len(from):])] = size
		}
	}
	return nil
}

type volumeFile struct {
	vfs.File
	volume *volume
	size   *int64 // bytes allocated to the file; a multiple of pageBytes
}

func (f *volumeFile) Sync() error { return nil }

func (f *volumeFile) WriteAt(p []byte, off int64) (int, error) {
	v := f.volume
	v.mu.Lock()
	end := min(off+int64(len(p)), *f.size+max(v.capacity-v.used, 0))
	if grown := roundUpToPages(end) - *f.size; grown > 0 && end > off {
		*f.size, v.used = *f.size+grown, v.used+grown
	}
	v.mu.Unlock()
	n, err := f.File.WriteAt(p[:max(end-off, 0)], off)
	if err == nil && n < len(p) {
		err = vfs.ErrNoSpace
	}
	return n, err
}

// Truncate frees space if the file shrinks. As on most file systems, extending a file with Truncate allocates no space.
func (f *volumeFile) Truncate(size int64) error {
	v := f.volume
	v.mu.Lock()
	if freed := *f.size - roundUpToPages(size); freed > 0 {
		*f.size, v.used = *f.size-freed, v.used-freed
	}
	v.mu.Unlock()
	return f.File.Truncate(size)
}
