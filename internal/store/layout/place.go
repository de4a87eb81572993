package layout

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"syscall"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// StatePlace is a path of the state directory, relative to AccountsDirName.
type StatePlace string

// A standalone nats-server fails its health check if any entry of AccountsDirName is not named after one of its
// accounts. To allow a rollback, a standalone server keeps its state in the directory of the one account that every
// server has. A clustered nats-server makes no such check, so the journal need not be among an account's streams.
// [J-79]
const (
	StandalonePlace StatePlace = "$G/" + StateDirName
	ClusteredPlace  StatePlace = StateDirName
)

// StatePlaces lists both places.
var StatePlaces = []StatePlace{ClusteredPlace, StandalonePlace}

// Dir returns the path of the place in a store_dir.
func (p StatePlace) Dir(storeDir string) string {
	return path.Join(storeDir, AccountsDirName, string(p))
}

// FindStateDir returns the state directory of a store_dir. The directory may not exist yet.
func FindStateDir(disk vfs.FS, storeDir string) string {
	return ChooseStateDir(disk, storeDir, StandalonePlace)
}

// ChooseStateDir is like FindStateDir, but takes the place for a store that has no state directory yet.
func ChooseStateDir(disk vfs.FS, storeDir string, ifNew StatePlace) string {
	p, _ := findStatePlace(disk, storeDir, ifNew) // whatever uses the directory reports the error
	return p.Dir(storeDir)
}

// findStatePlace returns the place that is in use. If both exist, that is ClusteredPlace, because an earlier version,
// which knows no other, has then run last. With an error the result is a guess, at which a directory that is made by
// mistake hides no other.
func findStatePlace(disk vfs.FS, storeDir string, ifNew StatePlace) (StatePlace, error) {
	isClustered, clusteredErr := mayExist(disk, ClusteredPlace.Dir(storeDir))
	if isClustered && clusteredErr == nil {
		return ClusteredPlace, nil
	}
	isStandalone, err := mayExist(disk, StandalonePlace.Dir(storeDir))
	switch {
	case isStandalone:
		return StandalonePlace, errors.Join(clusteredErr, err)
	case isClustered:
		return ClusteredPlace, clusteredErr
	}
	return ifNew, nil
}

// mayExist reports whether a directory exists. With an error that is unknown, and the result is true.
func mayExist(disk vfs.FS, dir string) (bool, error) {
	switch _, err := disk.List(dir); {
	case errors.Is(err, vfs.ErrNotExist), errors.Is(err, syscall.ENOTDIR):
		return false, nil
	case errors.Is(err, fs.ErrPermission):
		return true, nil
	default:
		return true, err
	}
}

// MoveStateDir renames the state directory to the given place. No process may use the store. A directory that cannot be
// renamed stays in use where it is. After an error the store must not be used, because a power loss could undo the
// move.
func (m *Mover) MoveStateDir(to StatePlace) error {
	from, err := findStatePlace(m.FS, m.StoreDir, to)
	if err != nil || from == to {
		return nil //nolint:nilerr // whatever uses the directory reports the error
	}
	source, target := from.Dir(m.StoreDir), to.Dir(m.StoreDir)
	if err := m.renameStateDir(source, target); err != nil {
		if to == StandalonePlace {
			m.Noticef("JetStream keeps %s in its place: %v. Before a rollback to nats-server, move it out of %s", source, err, path.Dir(source))
		}
		return nil
	}
	if err := errors.Join(m.FS.SyncDir(path.Dir(target)), m.FS.SyncDir(path.Dir(source))); err != nil {
		return fmt.Errorf("move %s to %s: %w", source, target, err)
	}
	m.Noticef("JetStream has moved %s to %s", source, target)
	return nil
}

func (m *Mover) renameStateDir(source, target string) error {
	if m.hasLinkOrMountPoint(source) {
		return errors.New("it is or contains a link or a mount point")
	}
	if m.isOpen(path.Join(source, string(HistoryPart))) {
		return errors.New("the history is open")
	}
	// Without the marker, a start after a crash syncs both parents.
	if err := ClearShutdownMarker(m.FS, m.StoreDir); err != nil {
		return err
	}
	if err := m.FS.MkdirAll(path.Dir(target)); err != nil {
		return err
	}
	if err := m.setAside(target, source); err != nil {
		return err
	}
	return m.FS.Rename(source, target)
}

// hasLinkOrMountPoint reports whether the operator has arranged a state directory in a way that depends on its path.
func (m *Mover) hasLinkOrMountPoint(stateDir string) bool {
	for _, dir := range []string{stateDir, path.Join(stateDir, string(ClusterPart))} {
		names, _ := m.FS.List(dir) // the directory may not exist
		if slices.ContainsFunc(names, func(n string) bool { return vfs.IsLinkOrMountPoint(path.Join(dir, n)) }) {
			return true
		}
	}
	return vfs.IsLinkOrMountPoint(stateDir)
}

// isOpen reports whether the file store in dir may be in use.
func (m *Mover) isOpen(dir string) bool {
	unlock, err := m.FS.Lock(dir)
	if err != nil {
		return !errors.Is(err, vfs.ErrNotExist)
	}
	return unlock() != nil
}
