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

// Disk is a file system that knows whether all names that it was to sync are synced.
type Disk struct {
	vfs.FS
	failed atomic.Bool
}

// SyncDir implements vfs.FS.
func (d *Disk) SyncDir(name string) error { return d.noteFailure(d.FS.SyncDir(name)) }

// MkdirAll implements vfs.FS. It syncs folders, too.
func (d *Disk) MkdirAll(name string) error { return d.noteFailure(d.FS.MkdirAll(name)) }

func (d *Disk) noteFailure(err error) error {
	if err != nil && !errors.Is(err, vfs.ErrNotExist) {
		d.failed.Store(true)
	}
	return err
}

// NoteStopped records that all names in a store_dir are synced, if they are. That spares the next start the
// work of SyncAfterKill; without streams there is none to spare.
func (d *Disk) NoteStopped(storeDir string) {
	if !d.failed.Load() && len(Accounts(d, path.Join(storeDir, "jetstream"))) > 0 {
		_ = metafile.Write(d, storeDir, stoppedFile, nil) // without it the next start only takes longer
	}
}

// NoteRunning takes back NoteStopped, before anything in a store_dir gets another name.
func NoteRunning(fs vfs.FS, storeDir string) error { return metafile.Remove(fs, storeDir, stoppedFile) }

// SyncAfterKill syncs the folders of a store_dir, unless its last server was stopped in order. One that
// was killed may have left names unsynced, which the next is about to show and to rely on. [J-63]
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
			for _, below := range []string{".", MsgsDir, ConsumersDir, PassingDir} {
				sync(path.Join(root, account, stream, below))
			}
		}
	}
	return failed
}
