package layout

import (
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A part is moved from the store_dir to the state directory in these steps, each durable before the next:
//
//  1. Its files are copied to moving/PART in the state directory. A rename would fail between file systems, and would
//     take other programs' files along.
//  2. The copy is renamed to PART. From here on, the volume has all that is needed, should the store_dir end with its
//     container.
//  3. The former directory gets the movedMarker. From here on, FindPart returns the copy.
//  4. The former files are removed, and then the marker.
//
// Before step 3 the former files are in use, and a crash starts the move over. After it, the next start repeats step 4.
//
// A part that is in use in its former place is always the latest. If the state directory has that part too, after a
// crash between steps 2 and 3 or after an older version has run, it is renamed to replaced-N/PART, and never removed.
// [J-79]
const (
	movingDirName = "moving"
	// The marker is an empty file. No other metadata has its name, because FileName escapes dots.
	movedName   = "part.moved"
	movedMarker = movedName + format.MetaSuffix

	copyChunkBytes = 256 << 10
	// spareBytes is the space that a move leaves on the disk, besides as much again as the part takes.
	spareBytes = 8 << 20
)

// Mover moves the state of a store of format 6 or earlier to the state directory.
type Mover struct {
	FS       vfs.FS
	StoreDir string
	// FreeBytes returns the free space on the disk that contains dir. It is nil if that is unknown.
	FreeBytes func(dir string) int64
	// Noticef and Warnf log what has been moved, and what has not.
	Noticef, Warnf func(format string, v ...any)
}

// Move moves what is not in the state directory yet. The store_dir must be locked. A part that cannot be moved stays in
// use where it is, with a warning. After an error the store must not be used, because a power loss could bring back a
// part's former files.
func (m *Mover) Move() error {
	if err := m.moveLeaderFile(); err != nil {
		m.warnOfFormerPlace(path.Join(m.StoreDir, LeaderFile+format.MetaSuffix), err)
	}
	// An error is harmless, because the marker is not read in its former place.
	_ = metafile.Remove(m.FS, m.StoreDir, stoppedFile)
	for _, p := range Parts {
		if err := m.movePart(p); err != nil {
			return fmt.Errorf("move %s to %s: %w", m.formerDir(p), m.stateDir(), err)
		}
	}
	return nil
}

func (m *Mover) stateDir() string { return FindStateDir(m.FS, m.StoreDir) }

func (m *Mover) formerDir(p Part) string { return path.Join(m.StoreDir, string(p)) }

func (m *Mover) warnOfFormerPlace(name string, cause error) {
	m.Warnf("JetStream keeps %s in its place, because it cannot be moved to %s: %v. It is lost with the container if only %s is a volume. "+
		"The next start tries again",
		name, m.stateDir(), cause, path.Join(m.StoreDir, AccountsDirName))
}

func (m *Mover) moveLeaderFile() error {
	record, err := metafile.Read(m.FS, m.StoreDir, LeaderFile)
	if err != nil {
		return nil //nolint:nilerr // FindLeaderDir ignores such a file too
	}
	if err := metafile.Write(m.FS, m.stateDir(), LeaderFile, record.Data); err != nil {
		return err
	}
	return metafile.Remove(m.FS, m.StoreDir, LeaderFile)
}

func (m *Mover) movePart(p Part) error {
	former := m.formerDir(p)
	files, err := listPart(m.FS, former, p)
	if err != nil {
		m.warnOfFormerPlace(former, err)
		return nil
	}
	if files.isInUse() && !m.mustStay(p, &files) {
		if err := m.copyAndMark(p, &files); err != nil {
			m.warnOfFormerPlace(former, err)
		} else {
			files.isMoved = true
			m.Noticef("JetStream has moved %s to %s", former, m.stateDir())
		}
	}
	// An unfinished copy only takes space, and the next start tries again to remove it.
	_ = m.removeCopy(p)
	if !files.isMoved {
		return nil
	}
	if err := m.FS.SyncDir(former); err != nil {
		return err
	}
	if err := m.removeFormerFiles(p, &files); err != nil {
		m.Warnf("JetStream cannot remove the files in %s, which are not used: %v", former, err)
	}
	return nil
}

// mustStay reports whether the operator has given a part a disk of its own, or the part is open. Only the history is
// opened without the lock of the store_dir.
func (m *Mover) mustStay(p Part, files *partFiles) bool {
	former := m.formerDir(p)
	if slices.ContainsFunc(files.dirs, func(sub string) bool { return vfs.IsLinkOrMountPoint(path.Join(former, sub)) }) {
		return true
	}
	return p == HistoryPart && m.isOpen(former)
}

// copyAndMark does steps 1 to 3, except for the last sync. After an error the former files are still in use.
func (m *Mover) copyAndMark(p Part, files *partFiles) error {
	former := m.formerDir(p)
	copied := m.copyDir(p)
	target := path.Join(m.stateDir(), string(p))
	if err := m.removeCopy(p); err != nil {
		return err
	}
	if err := m.checkSpace(former, files); err != nil {
		return err
	}
	if err := m.copyFiles(former, copied, files); err != nil {
		return err
	}
	if err := m.setAside(target, path.Dir(target)); err != nil {
		return err
	}
	if err := m.FS.Rename(copied, target); err != nil {
		return err
	}
	var marker vfs.File
	err := errors.Join(m.FS.SyncDir(path.Dir(copied)), m.FS.SyncDir(path.Dir(target)))
	if err == nil {
		marker, err = m.FS.Create(path.Join(former, movedMarker))
	}
	if err != nil {
		return errors.Join(err, m.FS.Rename(target, copied))
	}
	_ = marker.Close() // a Close error is harmless, as nothing was written
	return nil
}

func (m *Mover) copyDir(p Part) string {
	return path.Join(m.stateDir(), movingDirName, string(p))
}

// checkSpace returns an error if a copy of the files would leave the streams too little space.
func (m *Mover) checkSpace(dir string, files *partFiles) error {
	if m.FreeBytes == nil {
		return nil
	}
	need := int64(spareBytes)
	for _, name := range files.data {
		f, err := m.FS.Open(path.Join(dir, name))
		if err != nil {
			return err
		}
		size, err := f.Size()
		err = errors.Join(err, f.Close())
		if err != nil {
			return err
		}
		need += 2 * size
	}
	if free := m.FreeBytes(m.stateDir()); free < need {
		return fmt.Errorf("that needs %d MiB of free space, and there are %d MiB", need>>20+1, free>>20)
	}
	return nil
}

func (m *Mover) copyFiles(from, to string, files *partFiles) error {
	for _, sub := range files.dirs {
		if err := m.FS.MkdirAll(path.Join(to, sub)); err != nil {
			return err
		}
	}
	buf := make([]byte, copyChunkBytes)
	for _, name := range files.data {
		if err := copyFile(m.FS, path.Join(from, name), path.Join(to, name), buf); err != nil {
			return err
		}
	}
	for _, sub := range files.dirs {
		if err := m.FS.SyncDir(path.Join(to, sub)); err != nil {
			return err
		}
	}
	return nil
}

// copyFile copies a file to a new one, and syncs that.
func copyFile(disk vfs.FS, from, to string, buf []byte) (err error) {
	src, err := disk.Open(from)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, src.Close()) }()
	size, err := src.Size()
	if err != nil {
		return err
	}
	dst, err := disk.Create(to)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dst.Close()) }()
	for off := int64(0); off < size; off += int64(len(buf)) {
		chunk := buf[:min(size-off, int64(len(buf)))]
		if n, err := src.ReadAt(chunk, off); n < len(chunk) { // a short read has an error
			return err
		}
		if _, err := dst.WriteAt(chunk, off); err != nil {
			return err
		}
	}
	return dst.Sync()
}

// setAside moves a directory, if it exists, below stateDir to make way for a later one.
func (m *Mover) setAside(dir, stateDir string) error {
	names, err := m.FS.List(path.Dir(dir))
	if err != nil || !slices.Contains(names, path.Base(dir)) {
		return err
	}
	names, err = m.FS.List(stateDir)
	if err != nil {
		return err
	}
	name := "replaced-1"
	for n := 2; slices.Contains(names, name); n++ {
		name = fmt.Sprint("replaced-", n)
	}
	parent := path.Join(stateDir, name)
	if err := m.FS.MkdirAll(parent); err != nil {
		return err
	}
	if err := m.FS.Rename(dir, path.Join(parent, path.Base(dir))); err != nil {
		return err
	}
	m.Warnf("JetStream replaces %s with the one that was in use last. The replaced one is in %s of the state directory until you remove it", dir, name)
	return m.FS.SyncDir(parent)
}

// removeCopy removes what step 1 has made.
func (m *Mover) removeCopy(p Part) error {
	dir := m.copyDir(p)
	files, err := listPart(m.FS, dir, p)
	if err != nil {
		return err
	}
	for _, sub := range slices.Backward(files.dirs) {
		if err := metafile.RemoveMidgeFiles(m.FS, path.Join(dir, sub)); err != nil {
			return err
		}
	}
	_ = m.FS.Remove(path.Dir(dir)) // fails if it is missing, or holds the copy of another part
	return nil
}

// removeFormerFiles does step 4. The guard of the journal stays.
func (m *Mover) removeFormerFiles(p Part, files *partFiles) error {
	former := m.formerDir(p)
	for _, sub := range slices.Backward(files.dirs) {
		keep := []string{movedName}
		if p == ClusterPart && sub == journalDirName {
			keep = append(keep, format.GuardName)
		}
		if err := metafile.RemoveMidgeFiles(m.FS, path.Join(former, sub), keep...); err != nil {
			return err
		}
		// A process that was killed here may have removed files without a sync.
		if err := m.FS.SyncDir(path.Join(former, sub)); err != nil && !errors.Is(err, vfs.ErrNotExist) {
			return err
		}
	}
	return metafile.RemoveMidgeFiles(m.FS, former)
}
