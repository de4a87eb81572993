package file

import (
	"fmt"
	"path"
	"slices"
	"sync"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// maxOpenFiles limits the number of files that one stream keeps open. The limit is exceeded only while all open files
// are in use.
const maxOpenFiles = 64

// fileCache opens the files of a directory on demand, and closes those that have been idle longest.
type fileCache struct {
	fs  vfs.FS
	dir string

	// mu guards the fields below.
	mu        sync.Mutex
	open      []*cachedFile
	clockHand int // index into the open slice, for the second-chance (clock) algorithm in evictLocked
}

// newFileCache returns a cache for the files in dir.
func newFileCache(fs vfs.FS, dir string) *fileCache { return &fileCache{fs: fs, dir: dir} }

// cachedFile is a handle to a file that the fileCache opens on demand and may close while it is idle.
type cachedFile struct {
	Name string // immutable after construction

	// Guarded by fileCache.mu.
	file         vfs.File
	readers      int // calls of Acquire that have not been released yet
	recentlyUsed bool
	retired      bool // close the file when readers drops to 0; see CloseWhenUnused
}

// Acquire returns the file of a handle, opening it if necessary. The caller must call Release when it is done with
// the file.
func (p *fileCache) Acquire(h *cachedFile) (vfs.File, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if h.file == nil {
		f, err := p.fs.Open(path.Join(p.dir, h.Name))
		if err != nil {
			return nil, fmt.Errorf("open %s: %w", h.Name, err)
		}
		p.addOpenFileLocked(h, f)
	}
	h.recentlyUsed = true
	h.readers++
	return h.file, nil
}

// AddOpenFile adds the already open file f to the cache, as the file of the handle h.
func (p *fileCache) AddOpenFile(h *cachedFile, f vfs.File) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.addOpenFileLocked(h, f)
}

func (p *fileCache) addOpenFileLocked(h *cachedFile, f vfs.File) {
	h.file = f
	if len(p.open) >= maxOpenFiles {
		p.evictLocked()
	}
	p.open = append(p.open, h)
}

// evictLocked closes one idle file, using the second-chance (clock) algorithm: it picks the next file that has not been
// used since the clock hand last passed it.
func (p *fileCache) evictLocked() {
	for range 2 * len(p.open) {
		p.clockHand = (p.clockHand + 1) % len(p.open)
		h := p.open[p.clockHand]
		if h.readers == 0 && !h.recentlyUsed {
			p.closeLocked(h)
			return
		}
		h.recentlyUsed = false
	}
}

func (p *fileCache) closeLocked(h *cachedFile) { closeFile(p.detachLocked(h)) }

// detachLocked takes the file from its handle, and returns it. The result is nil if the file is not open.
func (p *fileCache) detachLocked(h *cachedFile) vfs.File {
	if i := slices.Index(p.open, h); i >= 0 {
		p.open[i] = p.open[len(p.open)-1]
		p.open = p.open[:len(p.open)-1]
	}
	f := h.file
	h.file = nil
	return f
}

// closeFile closes f, which may be nil. The error can be ignored: all data that matters was synced earlier, and the
// sync reported any write error.
func closeFile(f vfs.File) {
	if f != nil {
		_ = f.Close()
	}
}

// Release drops the reference that Acquire has taken.
func (p *fileCache) Release(h *cachedFile) {
	p.mu.Lock()
	h.readers--
	p.unlockAndCloseIfUnused(h)
}

// CloseWhenUnused closes the file as soon as its last reader is done.
func (p *fileCache) CloseWhenUnused(h *cachedFile) {
	p.mu.Lock()
	h.retired = true
	p.unlockAndCloseIfUnused(h)
}

// unlockAndCloseIfUnused releases mu before it closes a retired file. Closing a removed file frees its blocks, which
// takes milliseconds.
func (p *fileCache) unlockAndCloseIfUnused(h *cachedFile) {
	var f vfs.File
	if h.readers == 0 && h.retired {
		f = p.detachLocked(h)
	}
	p.mu.Unlock()
	closeFile(f)
}

// Size returns the size of a file by its handle.
func (p *fileCache) Size(h *cachedFile) (int64, error) {
	f, err := p.Acquire(h)
	if err != nil {
		return 0, err
	}
	defer p.Release(h)
	return f.Size()
}

// ReadAt reads from a file by its handle.
func (p *fileCache) ReadAt(h *cachedFile, b []byte, off int64) (int, error) {
	f, err := p.Acquire(h)
	if err != nil {
		return 0, err
	}
	n, err := f.ReadAt(b, off)
	p.Release(h)
	return n, err
}

// CloseIdle closes the files that have not been used since the previous call.
func (p *fileCache) CloseIdle() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := len(p.open) - 1; i >= 0; i-- {
		if h := p.open[i]; h.readers == 0 && !h.recentlyUsed {
			p.closeLocked(h)
		} else {
			h.recentlyUsed = false
		}
	}
}

// NumOpen returns the number of files that are open.
func (p *fileCache) NumOpen() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.open)
}
