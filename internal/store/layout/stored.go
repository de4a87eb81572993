package layout

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// StoredStream identifies a stream on disk, based on its metadata file.
type StoredStream struct {
	Name, Dir string
	ID        string // distinguishes the stream from others of the same name; see StreamID
	Group     string // the stream's Raft group, or "" if it is not replicated
}

// ListStoredStreams returns the streams that an account has on disk. The parameter root is the parent of all account
// directories.
func ListStoredStreams(fs vfs.FS, root, account string) (list []StoredStream) {
	dir, names := listAccountDir(fs, root, account)
	for _, name := range names {
		if s, ok := ReadStoredStream(fs, path.Join(dir, name), account); ok {
			list = append(list, s)
		}
	}
	return list
}

// ListLeftoverDirs returns the directories of an account in which a crash has interrupted a deletion or a restore.
func ListLeftoverDirs(fs vfs.FS, root, account string) (list []StoredStream) {
	dir, names := listAccountDir(fs, root, account)
	for _, name := range names {
		if d := path.Join(dir, name); ClassifyDir(fs, d) == HoldsLeftovers {
			list = append(list, StoredStream{Dir: d})
		}
	}
	return list
}

// ReadStoredStream identifies the stream in a directory. It returns false if the metadata cannot be read, or if the
// directory's name does not match the metadata because the directory was quarantined or copied.
func ReadStoredStream(fs vfs.FS, dir, account string) (s StoredStream, ok bool) {
	m, _, err := ReadStreamFile(fs, dir)
	if err != nil || cmp.Or(m.DirName, m.Name) != path.Base(dir) {
		return s, false
	}
	return StoredStream{Name: m.Name, Dir: dir, ID: StreamID(account, m.Name, m.Created), Group: m.Group}, true
}

// QuarantinedStream describes a quarantined stream directory. Name and ID are "" if its metadata cannot be read.
type QuarantinedStream struct {
	StoredStream
	Since   time.Time // when the directory was quarantined
	Created time.Time // the stream's creation time, or zero if its metadata cannot be read
}

// ListQuarantined returns an account's quarantined stream directories. It recognizes them by the names that
// Quarantine gave them, so it omits any that were renamed later.
func ListQuarantined(fs vfs.FS, root, account string) (list []QuarantinedStream) {
	dir, names := listAccountDir(fs, root, account)
	for _, name := range names {
		_, stamp, found := strings.Cut(name, quarantineMark)
		if !found {
			continue
		}
		nanos, err := strconv.ParseInt(stamp, 36, 64)
		a := QuarantinedStream{StoredStream: StoredStream{Dir: path.Join(dir, name)}, Since: time.Unix(0, nanos)}
		if err != nil || ClassifyDir(fs, a.Dir) != HoldsStream {
			continue
		}
		if m, _, err := ReadStreamFile(fs, a.Dir); err == nil {
			a.ID = StreamID(account, m.Name, m.Created)
			a.Name = m.Name
			a.Created = m.Created
		}
		list = append(list, a)
	}
	return list
}

// unservedText is the content of a RestoringFile that is removed before its stream is served. Release 0.4.0 and
// earlier ones wrote an empty file, which may remain in a stream that is in use.
const unservedText = "unserved"

// MarkRestoring creates a RestoringFile in dir. The stream must not be served until that is removed.
func MarkRestoring(fs vfs.FS, dir string) error {
	return metafile.Write(fs, dir, RestoringFile, []byte(unservedText))
}

// IsUnservedRestore reports whether dir has the file that MarkRestoring creates.
func IsUnservedRestore(fs vfs.FS, dir string) bool {
	m, err := metafile.Read(fs, dir, RestoringFile)
	return err == nil && string(m.Data) == unservedText
}

// MarkDeleted is the step of DiscardStream after which dir holds no stream. The store may still be open. After an error
// the stream is unchanged, unless the error is metafile.ErrUnsynced.
func MarkDeleted(fs vfs.FS, dir string) error {
	err := metafile.Rename(fs, dir, StreamFile, DeletedFile)
	if !errors.Is(err, vfs.ErrNotExist) {
		return err
	}
	// The stream's metadata file has not been written yet, or was renamed by a call whose sync may have failed.
	if err := fs.SyncDir(dir); err != nil && !errors.Is(err, vfs.ErrNotExist) {
		return fmt.Errorf("%w: %w", metafile.ErrUnsynced, err)
	}
	return nil
}

// clearingFile is the metadata that MarkClearing creates.
const clearingFile = "clearing"

// MarkClearing is for a directory of leftovers that may stay for a while. An operator who takes it for gone may copy
// the stream back into it. MarkClearing lets ClassifyDir recognize that, which DeletedFile does not, because a deletion
// leaves the previous generation of StreamFile in place.
func MarkClearing(fs vfs.FS, dir string) error {
	if err := metafile.Remove(fs, dir, StreamFile); err != nil {
		return err
	}
	return metafile.Write(fs, dir, clearingFile, nil)
}

// DiscardStream removes the files of a stream whose store is closed. A crash during the removal leaves either the whole
// stream, or a directory that ClassifyDir reports as HoldsLeftovers. If the directory contains other programs' files,
// they stay in place and the result is ErrOtherFiles.
func DiscardStream(fs vfs.FS, dir string) error {
	if err := MarkDeleted(fs, dir); err != nil {
		return err
	}
	return ClearStreamDir(fs, dir, RestoringFile, DeletedFile)
}

// listAccountDir returns the path of an account's directory, and the names in it.
func listAccountDir(fs vfs.FS, root, account string) (string, []string) {
	// Errors are ignored, because the directories may not exist.
	accounts, _ := fs.List(root)
	dir := path.Join(root, AccountDir(accounts, account))
	names, _ := fs.List(dir)
	return dir, slices.DeleteFunc(names, func(name string) bool { return name == StateDirName })
}
