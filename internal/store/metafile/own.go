package metafile

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// HasSegments reports whether a directory contains segment files, intact or damaged. Only a file.Store creates such
// files. HasSegments does not modify the directory.
func HasSegments(fs vfs.FS, dir string) bool {
	names, err := fs.List(dir)
	if err != nil {
		return false
	}
	for _, n := range names {
		if _, ok := format.ParseName(trimLostPrefix(n), format.SegmentSuffix); ok {
			return true
		}
	}
	return false
}

// RemoveMidgeFiles removes the files in dir that were created by a file.Store or by [Write], except for the metadata
// named in keep. Other programs' files are left in place. If dir is then empty, RemoveMidgeFiles removes it too. The
// removal of the files is durable on return, but the removal of dir is not synced. It is not an error if dir does not
// exist.
func RemoveMidgeFiles(fs vfs.FS, dir string, keep ...string) error {
	names, err := fs.List(dir)
	if errors.Is(err, vfs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("clear: %w", err)
	}
	left := len(names)
	for _, n := range names {
		if slices.Contains(keep, strings.TrimSuffix(n, format.MetaSuffix)) {
			continue
		}
		removed, err := removeMidgeFile(fs, path.Join(dir, n))
		if err != nil {
			return fmt.Errorf("clear: %w", err)
		}
		if removed {
			left--
		}
	}
	if left < len(names) {
		if err := fs.SyncDir(dir); err != nil {
			return fmt.Errorf("clear: %w", err)
		}
	}
	if left == 0 {
		if err := fs.Remove(dir); err != nil && !errors.Is(err, vfs.ErrNotExist) {
			return fmt.Errorf("clear: %w", err)
		}
	}
	return nil
}

// isMidgeFile reports whether a file was written by a file.Store or by Write. Segments and indexes are recognized
// by their names, other files by their first bytes. An error means that the file could not be read.
func isMidgeFile(fs vfs.FS, dir, name string) (bool, error) {
	made, err := isMidgeFileStrict(fs, dir, name)
	if err == nil || errors.Is(err, vfs.ErrNotExist) || errors.Is(err, os.ErrPermission) {
		return made, nil
	}
	// A directory cannot be read as a file, and is not one of midge's files.
	if _, listErr := fs.List(path.Join(dir, name)); listErr == nil {
		return false, nil
	}
	return false, err
}

// IsDataFile reports whether a file.Store or Write has written a file, other than a lock. It returns an error for a
// file that may be midge's but cannot be read.
func IsDataFile(fs vfs.FS, dir, name string) (bool, error) {
	if name == lockName {
		return false, nil
	}
	made, err := isMidgeFileStrict(fs, dir, name)
	if err == nil || errors.Is(err, os.ErrPermission) {
		return made, err
	}
	return isMidgeFile(fs, dir, name)
}

// isMidgeFileStrict reports whether a file's name and first bytes show that midge wrote it. Unlike isMidgeFile, it
// returns every read error, even for a missing file or a denied permission.
func isMidgeFileStrict(fs vfs.FS, dir, name string) (bool, error) {
	base := strings.TrimSuffix(name, format.TempSuffix)
	if isSegmentOrIndexName(trimLostPrefix(base)) {
		return true, nil
	}
	switch {
	case name == lockName:
		return isEmpty(fs, path.Join(dir, name))
	case base == format.CheckpointName:
		return hasMagic(fs, path.Join(dir, name), format.CheckpointMagic)
	case strings.HasSuffix(base, format.MetaSuffix), strings.HasSuffix(base, format.MetaOldSuffix):
		return hasMagic(fs, path.Join(dir, name), format.MetaMagic)
	}
	return false, nil
}

// trimLostPrefix returns the name that a file had before it was quarantined as lost-NAME or lost-N-NAME.
func trimLostPrefix(name string) string {
	name, lost := strings.CutPrefix(name, format.LostPrefix)
	if n, rest, more := strings.Cut(name, "-"); lost && more && strings.Trim(n, "0123456789") == "" {
		return rest
	}
	return name
}

// IsLeftoverTempFile reports whether a file is a temporary file that an interrupted Write left behind. The metadata in
// such a file never took effect.
func IsLeftoverTempFile(fs vfs.FS, dir, name string) bool {
	whole, unfinished := strings.CutSuffix(name, format.TempSuffix)
	if !unfinished || (!strings.HasSuffix(whole, format.MetaSuffix) && !strings.HasSuffix(whole, format.MetaOldSuffix)) {
		return false
	}
	// A file that cannot be read is treated as another program's, so that it is left alone.
	made, _ := isMidgeFile(fs, dir, name)
	return made
}

// isSegmentOrIndexName reports whether a name is that of a segment or an index.
func isSegmentOrIndexName(name string) bool {
	_, segment := format.ParseName(name, format.SegmentSuffix)
	_, index := format.ParseName(name, format.IndexSuffix)
	return segment || index
}

// lockName is the name of the file that vfs.OS uses to lock a directory.
const lockName = "LOCK"

// isEmpty reports whether a file has size zero.
func isEmpty(fs vfs.FS, name string) (bool, error) {
	f, err := fs.Open(name)
	if err != nil {
		return false, err
	}
	size, err := f.Size()
	_ = f.Close() // a Close error is harmless, as nothing was written
	return err == nil && size == 0, err
}

// RemoveIfMidgeFile removes a file only if midge created it. Other files are left in place, because users and other
// programs may keep their own files in a server's directory.
func RemoveIfMidgeFile(fs vfs.FS, name string) error {
	_, err := removeMidgeFile(fs, name)
	return err
}

// removeMidgeFile is like RemoveIfMidgeFile, but also reports whether the file was midge's.
func removeMidgeFile(fs vfs.FS, name string) (bool, error) {
	made, err := isMidgeFile(fs, path.Dir(name), path.Base(name))
	if made {
		err = fs.Remove(name)
	}
	if err != nil && !errors.Is(err, vfs.ErrNotExist) {
		return false, fmt.Errorf("remove %s: %w", name, err)
	}
	return made, nil
}

// hasMagic reports whether a file begins with the given magic bytes, allowing for one damaged byte. It also reports
// true for a file that is empty or begins with zeros, because a power loss can leave a file in that state.
func hasMagic(fs vfs.FS, name string, mark [8]byte) (bool, error) {
	f, err := fs.Open(name)
	if err != nil {
		return false, err
	}
	defer func() { _ = f.Close() }() // a Close error is harmless after reading
	var b [8]byte
	n, err := f.ReadAt(b[:], 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return false, err
	}
	if b == [8]byte{} {
		return true, nil
	}
	wrong := 0
	for i := range n {
		if b[i] != mark[i] {
			wrong++
		}
	}
	return wrong <= 1, nil
}
