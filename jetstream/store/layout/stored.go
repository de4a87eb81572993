package layout

import (
	"cmp"
	"errors"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/midge-nats/midge/jetstream/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// Stored is a stream on disk, as its configuration describes it.
type Stored struct {
	Name, Dir string
	ID        string // see Identity
	Group     string // "" if it is not replicated
}

// ListStored returns the streams of an account. root has the directories of all accounts.
func ListStored(fs vfs.FS, root, account string) (list []Stored) {
	accounts, _ := fs.List(root) // there may be none
	dir := path.Join(root, AccountDir(accounts, account))
	names, _ := fs.List(dir)
	for _, name := range names {
		if s, ok := ReadStored(fs, path.Join(dir, name), account); ok {
			list = append(list, s)
		}
	}
	return list
}

// ReadStored returns the stream in a directory. It returns false for a directory whose configuration
// cannot be read, and for one that was quarantined or that somebody has copied.
func ReadStored(fs vfs.FS, dir, account string) (s Stored, ok bool) {
	m, _, err := ReadPlaced(fs, dir)
	if err != nil || cmp.Or(m.DirName, m.Name) != path.Base(dir) {
		return s, false
	}
	return Stored{Name: m.Name, Dir: dir, ID: Identity(account, m.Name, m.Created), Group: m.Group}, true
}

// Quarantined is a directory that was quarantined. Its Name and ID are "" if its configuration cannot be read.
type Quarantined struct {
	Stored
	Since time.Time
}

// ListQuarantined returns the directories of an account that Quarantine has made, and that still have their names.
func ListQuarantined(fs vfs.FS, root, account string) (list []Quarantined) {
	accounts, _ := fs.List(root) // there may be none
	dir := path.Join(root, AccountDir(accounts, account))
	names, _ := fs.List(dir)
	for _, name := range names {
		_, stamp, found := strings.Cut(name, quarantineMark)
		if !found {
			continue
		}
		nanos, err := strconv.ParseInt(stamp, 36, 64)
		a := Quarantined{Stored{Dir: path.Join(dir, name)}, time.Unix(0, nanos)}
		if err != nil || Inspect(fs, a.Dir) != HoldsStream {
			continue
		}
		if m, _, err := ReadPlaced(fs, a.Dir); err == nil {
			a.Name, a.ID = m.Name, Identity(account, m.Name, m.Created)
		}
		list = append(list, a)
	}
	return list
}

// Discard removes the files of a stream whose store is closed. A crash leaves either the whole stream or
// HoldsRemains. If other files are there, they stay and it returns ErrOtherFiles.
func Discard(fs vfs.FS, dir string) error {
	err := metafile.Rename(fs, dir, StreamFile, DeletedFile)
	if err != nil && !errors.Is(err, vfs.ErrNotExist) { // it has no configuration yet
		return err
	}
	return Clear(fs, dir, RestoringFile, DeletedFile)
}
