package layout

import (
	"errors"
	"path"
	"sync/atomic"

	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// stoppedFile is the marker file that a clean shutdown leaves in the state directory. The next startup removes it.
const stoppedFile = "stopped"

// SyncTrackingFS is a file system that remembers whether a directory sync has failed.
type SyncTrackingFS struct {
	vfs.FS
	syncFailed atomic.Bool
}

// SyncDir implements vfs.FS.
func (d *SyncTrackingFS) SyncDir(name string) error { return d.recordFailure(d.FS.SyncDir(name)) }

// MkdirAll implements vfs.FS. Its failures are recorded because MkdirAll, like SyncDir, syncs directories.
func (d *SyncTrackingFS) MkdirAll(name string) error { return d.recordFailure(d.FS.MkdirAll(name)) }

func (d *SyncTrackingFS) recordFailure(err error) error {
	if err != nil && !errors.Is(err, vfs.ErrNotExist) {
		d.syncFailed.Store(true)
	}
	return err
}

// MarkCleanShutdown writes the marker of a clean shutdown to a store_dir, so that SyncDirsIfUncleanShutdown can skip
// its syncs at the next startup. It writes no marker if a directory sync has failed. A store_dir without streams needs
// no marker and gets none.
func (d *SyncTrackingFS) MarkCleanShutdown(storeDir string) {
	if !d.syncFailed.Load() && len(ListAccounts(d, path.Join(storeDir, AccountsDirName))) > 0 {
		// An error is harmless: without the marker, the next startup is only slower.
		_ = metafile.Write(d, FindStateDir(d, storeDir), stoppedFile, nil)
	}
}

// ClearShutdownMarker removes the marker that MarkCleanShutdown wrote. It must be called before any directory in the
// store_dir changes.
func ClearShutdownMarker(fs vfs.FS, storeDir string) error {
	return metafile.Remove(fs, FindStateDir(fs, storeDir), stoppedFile)
}

// SyncDirsIfUncleanShutdown syncs the directories of a store_dir, unless the previous server shut down cleanly. A
// killed server may have left directory entries unsynced, and the new server must make them durable before it relies on
// them. [J-63]
func SyncDirsIfUncleanShutdown(fs vfs.FS, storeDir string) error {
	_, unread := metafile.Read(fs, FindStateDir(fs, storeDir), stoppedFile)
	// ClearShutdownMarker also syncs the state directory.
	failed := ClearShutdownMarker(fs, storeDir)
	if unread == nil {
		return failed
	}
	sync := func(dir string) []string {
		names, err := fs.List(dir)
		// List fails for a path that is missing, is a regular file, or is not readable by this process. Such a path is
		// not synced.
		if err == nil {
			failed = errors.Join(failed, fs.SyncDir(dir))
		}
		return names
	}
	sync(storeDir)
	// The loop over the accounts includes the state directory, and the parts in ClusteredPlace.
	for _, p := range Parts {
		sync(path.Join(storeDir, string(p)))
		sync(path.Join(StandalonePlace.Dir(storeDir), string(p)))
	}
	root := path.Join(storeDir, AccountsDirName)
	for _, account := range sync(root) {
		for _, stream := range sync(path.Join(root, account)) {
			for _, below := range []string{".", MsgsDir, ConsumersDir, ShortLivedDir} {
				sync(path.Join(root, account, stream, below))
			}
		}
	}
	return failed
}
