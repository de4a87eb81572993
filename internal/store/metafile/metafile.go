// Package metafile stores small checksummed metadata files, such as the configuration of a stream or consumer. It
// also replaces files atomically, and distinguishes midge's files from those of other programs.
//
// Each piece of metadata is kept in two files, NAME.meta and NAME.meta.old, which hold its two most recent
// generations. A write replaces the older generation, so that one intact generation remains even if the write is
// interrupted. A read returns the newest generation whose checksum is valid. [J-68]
package metafile

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// maxBytes is the size limit of the data in one metadata file.
const maxBytes = 64 << 20

// Meta is the result of reading a metadata file.
type Meta struct {
	Data       []byte
	Generation uint64 // increases by 1 with each write
	// Damaged is set if one of the two generations could not be read or failed its checksum. Data then comes from the
	// intact generation, which may be the older one.
	Damaged bool
}

// Write durably stores data as the named metadata in dir. It creates dir if necessary.
func Write(fs vfs.FS, dir, name string, data []byte) error {
	_, err := write(fs, dir, name, data, true)
	return err
}

// WriteUnsynced is like Write, but does not sync, so a power loss may damage the file or bring back the previous
// generation. It is meant for data that only saves time and can be recomputed.
func WriteUnsynced(fs vfs.FS, dir, name string, data []byte) error {
	_, err := write(fs, dir, name, data, false)
	return err
}

// WriteAlone stores data as the only generation, for data whose earlier versions must not stay on disk. After damage
// there is no generation to fall back to.
func WriteAlone(fs vfs.FS, dir, name string, data []byte, sync bool) error {
	suffix, err := write(fs, dir, name, data, sync)
	if err != nil {
		return err
	}
	first, second := path.Join(dir, name+format.MetaSuffix), path.Join(dir, name+format.MetaOldSuffix)
	if suffix == format.MetaSuffix {
		return RemoveIfMidgeFile(fs, second)
	}
	if isOwn, err := isMidgeFile(fs, dir, name+format.MetaSuffix); !isOwn {
		return err
	}
	if err := fs.Rename(second, first); err != nil || !sync { // in one step, so that there is a file at any time
		return err
	}
	return fs.SyncDir(dir)
}

// write returns the suffix of the file that it has written.
func write(fs vfs.FS, dir, name string, data []byte, sync bool) (string, error) {
	if len(data) > maxBytes {
		return "", fmt.Errorf("metadata %s: %w", name, store.ErrTooLarge)
	}
	if err := fs.MkdirAll(dir); err != nil {
		return "", fmt.Errorf("metadata %s: %w", name, err)
	}
	cur, curErr := readGeneration(fs, path.Join(dir, name+format.MetaSuffix))
	old, oldErr := readGeneration(fs, path.Join(dir, name+format.MetaOldSuffix))
	// Fail if a resource shortage prevents reading one of the two files. Both must be read to know which is safe to
	// overwrite.
	if err := cmp.Or(vfs.Shortage(curErr), vfs.Shortage(oldErr)); err != nil {
		return "", fmt.Errorf("metadata %s: %w: %w", name, store.ErrFull, err)
	}
	generation := max(cur.Generation, old.Generation) + 1
	// Write over the generation that is damaged, missing or older, but never over another program's file.
	var unknown error
	notOurs := func(err error, suffix string) bool {
		if err == nil || errors.Is(err, vfs.ErrNotExist) {
			return false
		}
		made, err := isMidgeFile(fs, dir, name+suffix)
		unknown = errors.Join(unknown, err)
		return !made
	}
	curNotOurs, oldNotOurs := notOurs(curErr, format.MetaSuffix), notOurs(oldErr, format.MetaOldSuffix)
	// Write nothing while one of the files cannot be read. It may hold the newer generation, and may become readable
	// again later.
	if unknown != nil {
		return "", fmt.Errorf("metadata %s: %w", name, unknown)
	}
	suffix := format.MetaSuffix
	curIsNewest := curErr == nil && (oldErr != nil || old.Generation < cur.Generation)
	if curNotOurs || (curIsNewest && !oldNotOurs) {
		suffix = format.MetaOldSuffix
	}
	if curNotOurs && oldNotOurs {
		return "", fmt.Errorf("metadata: %s is not midge's and in the way", path.Join(dir, name+suffix))
	}
	if err := ReplaceFile(fs, path.Join(dir, name+suffix), format.EncodeMeta(generation, data), sync); err != nil {
		if vfs.IsShortage(err) {
			err = fmt.Errorf("%w: %w", store.ErrFull, err)
		}
		return "", fmt.Errorf("metadata: %w", err)
	}
	return suffix, nil
}

// Read returns the newest generation of the named metadata whose checksum is valid. It returns ErrNotExist if neither
// generation exists. It returns store.ErrMeta if the metadata exists but cannot be read; the stream or consumer must
// then stay offline and keep its data. Any other error is a temporary resource shortage; see vfs.IsShortage.
func Read(fs vfs.FS, dir, name string) (Meta, error) {
	cur, curErr := readGeneration(fs, path.Join(dir, name+format.MetaSuffix))
	old, oldErr := readGeneration(fs, path.Join(dir, name+format.MetaOldSuffix))
	missing := func(err error) bool { return errors.Is(err, vfs.ErrNotExist) }
	switch {
	case missing(curErr) && missing(oldErr):
		return Meta{}, fmt.Errorf("metadata %s: %w", name, vfs.ErrNotExist)
	// If a resource shortage prevents reading one generation, do not fall back to the other, which may be out of
	// date.
	case vfs.IsShortage(curErr) || vfs.IsShortage(oldErr):
		return Meta{}, fmt.Errorf("metadata %s: %w", name, cmp.Or(vfs.Shortage(curErr), vfs.Shortage(oldErr)))
	case curErr != nil && oldErr != nil:
		return Meta{}, fmt.Errorf("metadata %s: %w: %w", name, store.ErrMeta, errors.Join(curErr, oldErr))
	}
	m := cur
	if curErr != nil || (oldErr == nil && old.Generation > cur.Generation) {
		m = old
	}
	m.Damaged = (curErr != nil && !missing(curErr)) || (oldErr != nil && !missing(oldErr))
	return m, nil
}

// ReadUnverified returns the raw data of each generation without verifying its checksum. The data may be corrupt, so it
// is suitable for reporting but must not be relied on.
func ReadUnverified(fs vfs.FS, dir, name string) (list [][]byte) {
	for _, suffix := range []string{format.MetaSuffix, format.MetaOldSuffix} {
		f, err := fs.Open(path.Join(dir, name+suffix))
		if err != nil {
			continue
		}
		if size, err := f.Size(); err == nil && size > format.MetaHeaderBytes && size <= maxBytes {
			b := make([]byte, size)
			if n, err := f.ReadAt(b, 0); err == nil || errors.Is(err, io.EOF) {
				list = append(list, b[min(n, format.MetaHeaderBytes):n])
			}
		}
		_ = f.Close() // a Close error is harmless after reading
	}
	return list
}

func readGeneration(fs vfs.FS, name string) (Meta, error) {
	f, err := fs.Open(name)
	if err != nil {
		return Meta{}, err
	}
	defer func() { _ = f.Close() }() // a Close error is harmless after reading
	size, err := f.Size()
	if err != nil {
		return Meta{}, err
	}
	if size < format.MetaOverhead || size > maxBytes+format.MetaOverhead {
		return Meta{}, fmt.Errorf("%s has %d bytes: %w", name, size, store.ErrMeta)
	}
	b := make([]byte, size)
	if _, err := f.ReadAt(b, 0); err != nil && !errors.Is(err, io.EOF) {
		return Meta{}, err
	}
	generation, data, ok := format.DecodeMeta(b)
	if !ok {
		return Meta{}, fmt.Errorf("%s does not verify: %w", name, store.ErrMeta)
	}
	return Meta{Data: data, Generation: generation}, nil
}

// List returns the sorted names of all metadata in a directory, including metadata that cannot be read.
func List(fs vfs.FS, dir string) ([]string, error) {
	files, err := fs.List(dir)
	if errors.Is(err, vfs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list metadata: %w", err)
	}
	var names []string
	for _, file := range files {
		name, ok := strings.CutSuffix(file, format.MetaSuffix)
		if !ok {
			name, ok = strings.CutSuffix(file, format.MetaOldSuffix)
		}
		if ok && (len(names) == 0 || names[len(names)-1] != name) {
			names = append(names, name)
		}
	}
	return names, nil
}

// ErrUnsynced means that Rename has renamed the metadata, but that a power failure may undo that.
var ErrUnsynced = errors.New("the directory is not synced")

// Rename renames metadata durably and atomically, without needing free disk space. Only the newest generation is
// renamed; the previous generation stays under the old name.
func Rename(fs vfs.FS, dir, from, to string) error {
	newest, newestErr := readGeneration(fs, path.Join(dir, from+format.MetaSuffix))
	old, oldErr := readGeneration(fs, path.Join(dir, from+format.MetaOldSuffix))
	suffix := format.MetaSuffix
	onlyOldIsLeft := newestErr != nil && !errors.Is(oldErr, vfs.ErrNotExist)
	if onlyOldIsLeft || (oldErr == nil && old.Generation > newest.Generation) {
		suffix = format.MetaOldSuffix
	}
	err := fs.Rename(path.Join(dir, from+suffix), path.Join(dir, to+format.MetaSuffix))
	if err != nil {
		return fmt.Errorf("rename metadata: %w", err)
	}
	if err := fs.SyncDir(dir); err != nil {
		return fmt.Errorf("rename metadata: %w: %w", ErrUnsynced, err)
	}
	return nil
}

// Remove deletes metadata durably. The newest generation is removed last, so that a crash between the two removals does
// not make the previous generation current again.
func Remove(fs vfs.FS, dir, name string) error {
	first, last := path.Join(dir, name+format.MetaOldSuffix), path.Join(dir, name+format.MetaSuffix)
	old, oldErr := readGeneration(fs, first)
	if cur, curErr := readGeneration(fs, last); oldErr == nil && (curErr != nil || old.Generation > cur.Generation) {
		first, last = last, first
	}
	for _, file := range []string{first, last} {
		if err := RemoveIfMidgeFile(fs, file); err != nil {
			return fmt.Errorf("metadata: %w", err)
		}
	}
	if err := fs.SyncDir(dir); err != nil && !errors.Is(err, vfs.ErrNotExist) {
		return fmt.Errorf("remove metadata: %w", err)
	}
	return nil
}
