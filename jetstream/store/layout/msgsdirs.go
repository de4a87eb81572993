package layout

import (
	"errors"
	"io/fs"
	"path"
	"slices"
	"syscall"
	"time"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// LacksMsgsDir reports whether a stream's directory has no entry MsgsDir. A broken symbolic link is an entry, because its
// volume may yet be mounted.
func LacksMsgsDir(fs vfs.FS, streamDir string) bool {
	names, err := fs.List(streamDir)
	return err == nil && !slices.Contains(names, MsgsDir)
}

// MsgsDirs finds the directories that hold the messages of a server's streams. Its paths are relative to StoreDir.
type MsgsDirs struct {
	FS       vfs.FS
	StoreDir string
}

// List returns the message directories of the streams of all accounts.
func (d MsgsDirs) List() (dirs []string, failed error) {
	list := func(dir string) []string {
		names, err := d.FS.List(path.Join(d.StoreDir, dir))
		// Other programs may keep files and unreadable directories here.
		if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) && !errors.Is(err, syscall.ENOTDIR) {
			failed = errors.Join(failed, err)
		}
		return names
	}
	for _, account := range list(AccountsDirName) {
		for _, stream := range list(path.Join(AccountsDirName, account)) {
			if dir := path.Join(AccountsDirName, account, stream, MsgsDir); len(list(dir)) > 0 {
				dirs = append(dirs, dir)
			}
		}
	}
	return dirs, failed
}

// StreamCreated reports whether a message directory belongs to a stream that has not been deleted, and when that stream was
// created. The time is zero if the stream's configuration cannot be read.
func (d MsgsDirs) StreamCreated(dir string) (created time.Time, exists bool) {
	stream := path.Join(d.StoreDir, path.Dir(dir))
	m, _, err := ReadStreamFile(d.FS, stream)
	if err == nil {
		created = m.Created
	}
	return created, !errors.Is(err, fs.ErrNotExist) && ClassifyDir(d.FS, stream) == HoldsStream
}
