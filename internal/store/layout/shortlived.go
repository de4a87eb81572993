package layout

import (
	"errors"
	"path"
	"slices"
	"sync"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// maxDeferredRecords is the number of deferred records at which ShortLivedFiles writes them.
const maxDeferredRecords = 1024

// ShortLivedFiles writes the metadata files of one stream's short-lived consumers. Every key listing and watcher has
// such a consumer, and many live for a millisecond, so it avoids most of the system calls of ConsumerRecord.Write. It
// is safe for concurrent use.
type ShortLivedFiles struct {
	FS        vfs.FS
	StreamDir string

	mu       sync.Mutex        // guards the fields below
	created  map[string]string // the paths of the files that Create has written, for the consumers that have no other
	deferred map[string][]byte // unwritten ConsumerRecord.Text values, by consumer name
}

func (f *ShortLivedFiles) dir() string { return path.Join(f.StreamDir, ShortLivedDir) }

// Create writes the file of a new consumer. It needs no temporary file, because recovery removes an incomplete one.
func (f *ShortLivedFiles) Create(n ConsumerRecord) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	file := path.Join(f.StreamDir, ShortLivedDir, FileName(n.Name)+format.MetaSuffix)
	stored, err := seal(f.FS, n.Name, "", n.Text)
	if err != nil {
		return err
	}
	if metafile.CreateFile(f.FS, file, format.EncodeMeta(1, stored), false) != nil {
		// The directory may be missing, or the name taken on a file system that ignores letter case.
		delete(f.created, n.Name)
		return n.Write(f.FS, f.StreamDir)
	}
	if f.created == nil {
		f.created = make(map[string]string)
	}
	f.created[n.Name] = file
	return nil
}

// Update replaces or removes the file of a consumer. If syncRemoval is false, a removal may be lost in a power failure.
func (f *ShortLivedFiles) Update(n ConsumerRecord, syncRemoval bool) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	file, hasOneFile := f.created[n.Name]
	delete(f.created, n.Name)
	switch {
	case !hasOneFile || n.Text != nil || f.FS.Remove(file) != nil:
		return n.Write(f.FS, f.StreamDir)
	case syncRemoval:
		return f.FS.SyncDir(f.dir())
	}
	return nil
}

// Defer keeps a record in memory until Flush. A consumer that is deleted by then never gets a file. The caller must be
// able to restore the record after a crash, as a replica can from its Raft log.
func (f *ShortLivedFiles) Defer(n ConsumerRecord) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.deferred == nil {
		f.deferred = make(map[string][]byte)
	}
	f.deferred[n.Name] = n.Text
	if len(f.deferred) < maxDeferredRecords {
		return nil
	}
	return f.flushLocked()
}

// Flush writes the deferred records. Those that it cannot write stay deferred.
func (f *ShortLivedFiles) Flush() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.flushLocked()
}

func (f *ShortLivedFiles) flushLocked() error {
	if len(f.deferred) == 0 {
		return nil
	}
	onDisk, err := metafile.List(f.FS, f.dir())
	if err != nil {
		return err
	}
	slices.Sort(onDisk)
	exists := func(file string) bool { _, found := slices.BinarySearch(onDisk, file); return found }
	for name, text := range f.deferred {
		if text != nil || exists(FileName(name)) || exists(DistinctFileName(name)) {
			n := ConsumerRecord{Name: name, Passing: true, Text: text}
			if err := n.Write(withoutDirSyncs(f.FS), f.StreamDir); err != nil {
				return err
			}
		}
	}
	if err := f.FS.SyncDir(f.dir()); err != nil && !errors.Is(err, vfs.ErrNotExist) {
		return err
	}
	f.deferred, f.created = nil, nil
	return nil
}

// withoutDirSyncs returns a view of fs on which many changes share one sync of their directory, which is left to the
// caller.
func withoutDirSyncs(fs vfs.FS) vfs.FS {
	keyed := keysOf(fs)
	keyed.FS = noDirSyncFS{fs}
	return keyed
}

type noDirSyncFS struct{ vfs.FS }

// SyncDir implements vfs.FS.
func (noDirSyncFS) SyncDir(string) error { return nil }

// DiscardDeferred drops the deferred records.
func (f *ShortLivedFiles) DiscardDeferred() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.deferred = nil
}
