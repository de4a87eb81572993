// Package reserve keeps room on a disk for what makes room on it.
package reserve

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

// Reserve is a file that does nothing but take room. When the disk is full it is
// given up, so that purges, deletes and acknowledgements can be written and make
// room; until it can be made again nothing is stored. [J-70]
type Reserve struct {
	// Immutable after construction.
	fs   vfs.FS
	log  core.Logger
	name string
	size int64 // bytes, 0 for no reserve

	gone    atomic.Bool           // it was given up, or could not be made: nothing may be stored
	recent  atomic.Bool           // it was given up since the last Update
	refused atomic.Pointer[error] // why a message was refused last, nil for none since the last look

	mu   sync.Mutex // held while the file is made or removed
	ours bool       // the file is midge's
	told bool       // that messages are refused; owned by upkeep
}

const reserveName = "reserve"

// New returns the reserve of a folder, which is not made yet. size is in bytes, 0 for none.
func New(fs vfs.FS, dir string, size int64, log core.Logger) *Reserve {
	return &Reserve{fs: fs, log: log, name: path.Join(dir, reserveName), size: size}
}

// IsGone reports whether the reserve was given up: nothing may be stored until there is one again.
func (r *Reserve) IsGone() bool { return r.gone.Load() }

// Release removes the reserve and reports whether there was one.
func (r *Reserve) Release() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.size == 0 || r.gone.Load() {
		return false
	}
	if !r.ours {
		return false
	}
	r.recent.Store(true)
	r.gone.Store(true)
	return r.fs.Remove(r.name) == nil
}

// Refuse notes why a message was not stored.
func (r *Reserve) Refuse(err error) { r.refused.Store(&err) }

// Update logs when messages begin to be refused, and when that ends. It makes the
// reserve when there is room for it. If that fails for another reason, there is no
// reserve.
func (r *Reserve) Update() {
	if cause := r.refused.Swap(nil); cause != nil || r.gone.Load() {
		switch {
		case r.told:
		case r.gone.Load() || vfs.NoRoom(*cause):
			r.log.Warnf("JetStream: the disk is full, messages are refused")
		default:
			r.log.Warnf("JetStream: messages are refused: %v", *cause)
		}
		r.told = true
	} else if r.told {
		r.log.Noticef("JetStream: messages are stored again")
		r.told = false
	}
	if r.gone.Load() && !r.recent.Swap(false) { // else the write that it was given up for may not be done yet
		r.Hold()
	}
}

// IsMissing reports whether there is no reserve yet.
func (r *Reserve) IsMissing() bool {
	f, err := r.fs.Open(r.name)
	if err == nil {
		err = f.Close()
	}
	return errors.Is(err, vfs.ErrNotExist)
}

// Hold makes the reserve, unless there is one.
func (r *Reserve) Hold() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.size == 0 {
		return
	}
	if err := r.makeLocked(); vfs.NoRoom(err) || !vfs.Short(err) { // short of something else: as before
		r.gone.Store(vfs.NoRoom(err))
	}
}

func (r *Reserve) makeLocked() error {
	f, err := r.fs.Open(r.name)
	if errors.Is(err, vfs.ErrNotExist) {
		f, err = r.fs.Create(r.name)
	}
	if err != nil {
		return err
	}
	size, err := f.Size()
	if r.ours = err == nil && size <= 16*r.size && blank(f, size); !r.ours {
		r.log.Warnf("JetStream: %s is not midge's and is left alone, so nothing is kept back for a full disk", r.name)
		r.size = 0
		return errors.Join(err, f.Close())
	}
	if size < r.size {
		// Written, not only made longer: that would take no room.
		_, err = f.WriteAt(make([]byte, r.size-size), size)
	}
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	if err != nil {
		err = errors.Join(err, r.fs.Remove(r.name))
	}
	return err
}

// blank reports whether there are only zeros in a file.
func blank(f vfs.File, size int64) bool {
	b := make([]byte, size)
	if _, err := f.ReadAt(b, 0); err != nil && !errors.Is(err, io.EOF) {
		return false
	}
	return len(bytes.Trim(b, "\x00")) == 0
}
