package layout

import (
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// LacksMsgsDir reports whether a stream's directory has no entry MsgsDir. A broken symbolic link is an entry, because
// its volume may yet be mounted.
func LacksMsgsDir(fs vfs.FS, streamDir string) bool {
	names, err := fs.List(streamDir)
	return err == nil && !slices.Contains(names, MsgsDir)
}

// IsMsgsDirEmptied reports whether a stream has been used, and its MsgsDir has neither a segment nor a checkpoint. A
// stream that has never been used may have neither.
func IsMsgsDirEmptied(fs vfs.FS, streamDir string) bool {
	names, err := fs.List(path.Join(streamDir, MsgsDir))
	holdsState := func(name string) bool {
		return name == format.CheckpointName || strings.Contains(name, format.SegmentSuffix)
	}
	return err == nil && !slices.ContainsFunc(names, holdsState) && HasDedupeFile(fs, streamDir)
}

// HasDedupeFile reports whether a stream's directory has a DedupeFile, even a damaged one.
func HasDedupeFile(fs vfs.FS, streamDir string) bool {
	names, err := metafile.List(fs, streamDir)
	return err == nil && slices.Contains(names, DedupeFile)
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

// StreamCreated reports whether a message directory belongs to a stream that has not been deleted, and when that stream
// was created. The time is zero if the stream's configuration cannot be read.
func (d MsgsDirs) StreamCreated(dir string) (created time.Time, exists bool) {
	stream := path.Join(d.StoreDir, path.Dir(dir))
	m, _, err := ReadStreamFile(d.FS, stream)
	if err == nil {
		created = m.Created
	}
	return created, !errors.Is(err, fs.ErrNotExist) && ClassifyDir(d.FS, stream) == HoldsStream
}
