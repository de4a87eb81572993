package layout

import (
	"errors"
	"path"
	"sync/atomic"

	"github.com/midge-nats/midge/jetstream/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// stoppedFile is in a store_dir from an orderly stop until the next start.
const stoppedFile = "stopped"

// Disk is a file system that remembers whether a directory sync has failed.
type Disk struct {
	vfs.FS
	failed atomic.Bool
}

// SyncDir implements vfs.FS.
func (d *Disk) SyncDir(name string) error { return d.noteFailure(d.FS.SyncDir(name)) }

// MkdirAll implements vfs.FS. It syncs directories, too.
func (d *Disk) MkdirAll(name string) error { return d.noteFailure(d.FS.MkdirAll(name)) }

func (d *Disk) noteFailure(err error) error {
	if err != nil && !errors.Is(err, vfs.ErrNotExist) {
		d.failed.Store(true)
	}
	return err
}

// NoteStopped records that all directories of a store_dir are synced, if they are, so that the next start
// can skip SyncAfterKill. Without streams there is nothing to skip, and it writes nothing.
func (d *Disk) NoteStopped(storeDir string) {
	if !d.failed.Load() && len(Accounts(d, path.Join(storeDir, "jetstream"))) > 0 {
		_ = metafile.Write(d, storeDir, stoppedFile, nil) // without it the next start only takes longer
	}
}

// NoteRunning undoes NoteStopped. It must be called before any directory of the store_dir changes.
func NoteRunning(fs vfs.FS, storeDir string) error { return metafile.Remove(fs, storeDir, stoppedFile) }

// SyncAfterKill syncs the directories of a store_dir, unless its last server stopped cleanly. A killed
// server may have left directory entries unsynced, which the next one is about to serve and rely on. [J-63]
func SyncAfterKill(fs vfs.FS, storeDir string) error {
	_, unread := metafile.Read(fs, storeDir, stoppedFile)
	failed := NoteRunning(fs, storeDir) // which syncs storeDir
	if unread == nil {
		return failed
	}
	sync := func(dir string) []string {
		names, err := fs.List(dir)
		if err == nil { // else it is missing, a file, or not for us to read
			failed = errors.Join(failed, fs.SyncDir(dir))
		}
		return names
	}
	sync(path.Join(storeDir, "cluster"))
	sync(path.Join(storeDir, "readers"))
	root := path.Join(storeDir, "jetstream")
	for _, account := range sync(root) {
		for _, stream := range sync(path.Join(root, account)) {
			for _, below := range []string{".", MsgsDir, ConsumersDir, ShortLivedDir} {
				sync(path.Join(root, account, stream, below))
			}
		}
	}
	return failed
}
