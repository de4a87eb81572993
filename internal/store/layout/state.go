package layout

import (
	"errors"
	"io/fs"
	"path"
	"regexp"
	"strings"
	"syscall"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// Many containers mount their volume at <dir>/jetstream, where nats-server keeps everything. So what a server stores
// besides its streams is there too, in the state directory:
//
//	<dir>/jetstream/midge.state/cluster/   the journal and the meta group
//	                           /imported/  the records of migrations from nats-server
//	                           /readers/   see ConsumerDeletionsFile
//	                           /history/   the history of failures
//	                           /flows/     the flows of the last week
//	                           /leader.meta, stopped.meta, redo.wal, reserve, LOCK
//
// A standalone server has that directory in jetstream/$G; see StatePlace.
//
// Up to store format 6, all of this was in <dir> itself. A part is used in that former place until it has been moved;
// see move.go. [J-79]
const (
	// AccountsDirName is the directory in a store_dir that holds the accounts' directories and the state directory.
	AccountsDirName = "jetstream"
	// StateDirName is the name of the state directory. No directory of an account or a stream has it, because of its
	// dot.
	StateDirName = "midge.state"
	// FlowsDirName is the directory of the flows. It is no Part, because it has never had another place.
	FlowsDirName = "flows"
	// LeaderFile is the metadata that says whether a server serves streams or stands by.
	LeaderFile = "leader"
)

// Part is a subdirectory of the state directory.
type Part string

// The parts of a server's state.
const (
	ClusterPart  Part = "cluster"
	ImportedPart Part = "imported"
	ReadersPart  Part = "readers"
	HistoryPart  Part = "history"
)

// Parts lists all parts, the most important first.
var Parts = []Part{ImportedPart, ReadersPart, ClusterPart, HistoryPart}

// FindPart returns the directory in which a part is to be read and written. The directory may not exist yet.
func FindPart(disk vfs.FS, storeDir string, p Part) (string, error) {
	former := path.Join(storeDir, string(p))
	files, err := listPart(disk, former, p)
	switch {
	case err != nil:
		// A guess could start an empty part, beside the one that has the data.
		return "", err
	case files.isInUse():
		return former, nil
	}
	place, err := findStatePlace(disk, storeDir, StandalonePlace)
	if err != nil {
		return "", err
	}
	return path.Join(place.Dir(storeDir), string(p)), nil
}

// FindLeaderDir returns the directory in which LeaderFile is to be read and written.
func FindLeaderDir(disk vfs.FS, storeDir string) string {
	if _, err := metafile.Read(disk, storeDir, LeaderFile); err == nil {
		return storeDir
	}
	return FindStateDir(disk, storeDir)
}

// partFiles is what midge has made in the directory of a part. The paths are relative to that directory.
type partFiles struct {
	dirs    []string // begins with "."; empty if the part has no directory
	data    []string // leaves out locks, guards, unfinished files and movedMarker
	isMoved bool     // there is a movedMarker
}

func (f *partFiles) isInUse() bool { return len(f.data) > 0 && !f.isMoved }

const journalDirName = "journal"

// raftStoreName matches the subdirectories of ClusterPart: the journal and the meta groups, also after a quarantine.
var raftStoreName = regexp.MustCompile(`^(journal|list-[0-9a-z]+)(\.old-[0-9]+)?$`)

// listPart lists midge's files in dir, which holds the part p.
func listPart(disk vfs.FS, dir string, p Part) (f partFiles, err error) {
	for pending := []string{"."}; len(pending) > 0; pending = pending[1:] {
		sub := pending[0]
		names, err := disk.List(path.Join(dir, sub))
		if errors.Is(err, vfs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
			continue
		}
		if err != nil {
			return f, err
		}
		f.dirs = append(f.dirs, sub)
		for _, name := range names {
			switch {
			case name == movedMarker:
				f.isMoved = true
			case p == ClusterPart && sub == "." && raftStoreName.MatchString(name):
				pending = append(pending, name)
			case !format.IsGuardName(name) && !strings.HasSuffix(name, format.TempSuffix):
				isData, err := metafile.IsDataFile(disk, path.Join(dir, sub), name)
				if err != nil {
					return f, err
				}
				if isData {
					f.data = append(f.data, path.Join(sub, name))
				}
			}
		}
	}
	return f, nil
}

// IsFormerJournal reports whether dir is that of a journal that has left only a guard file behind, as in
// the stores of 0.5.0 and 0.6.0.
func IsFormerJournal(disk vfs.FS, dir string) bool {
	if path.Base(dir) != journalDirName || path.Base(path.Dir(dir)) != string(ClusterPart) {
		return false
	}
	files, err := listPart(disk, path.Dir(dir), ClusterPart)
	return err == nil && !files.isInUse()
}

// Lock locks a store_dir against other processes, and creates no directory. It takes two locks. The one in the state
// directory also excludes other containers with the same volume, and the one in the store_dir excludes versions before
// store format 7. One is enough if the other cannot be created, as in a read-only store_dir around a writable volume.
func Lock(disk vfs.FS, storeDir string) (unlock func() error, err error) {
	return lock(disk, storeDir, FindStateDir(disk, storeDir), func(string) error { return nil })
}

// CreateAndLock is like Lock, but first creates the store_dir and, unless the disk is full, the state directory. A
// store that has none gets it in the given place.
func CreateAndLock(disk vfs.FS, storeDir string, ifNew StatePlace) (unlock func() error, err error) {
	if err := disk.MkdirAll(storeDir); err != nil {
		return nil, err
	}
	place, err := findStatePlace(disk, storeDir, ifNew)
	if err != nil {
		return nil, err
	}
	return lock(disk, storeDir, place.Dir(storeDir), disk.MkdirAll)
}

func lock(disk vfs.FS, storeDir, stateDir string, createDir func(string) error) (unlock func() error, err error) {
	unlockOuter, outerErr := disk.Lock(storeDir)
	isOuterOptional := errors.Is(outerErr, fs.ErrPermission) || errors.Is(outerErr, syscall.EROFS) || vfs.IsNoSpace(outerErr)
	if outerErr != nil && !isOuterOptional {
		return nil, outerErr
	}
	var unlockInner func() error
	err = createDir(stateDir)
	if err == nil {
		unlockInner, err = disk.Lock(stateDir)
	}
	isInnerMissing := errors.Is(err, vfs.ErrNotExist) || vfs.IsNoSpace(err)
	switch {
	case err == nil && outerErr == nil:
		return func() error { return errors.Join(unlockInner(), unlockOuter()) }, nil
	case err == nil:
		return unlockInner, nil
	case outerErr == nil && isInnerMissing:
		return unlockOuter, nil
	case outerErr == nil:
		return nil, errors.Join(err, unlockOuter())
	case isInnerMissing:
		return nil, outerErr
	}
	return nil, err
}
