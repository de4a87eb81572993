// Package metafile keeps small checksummed files beside a stream or consumer, such as its configuration. It
// also replaces files atomically, and tells midge's files from those of other programs.
//
// There are two of each, NAME.meta and NAME.meta.old, the newest generation and the
// one before. Writing replaces the older one, so that whatever happens one good
// generation stays; reading takes the newest that verifies. [J-68]
package metafile

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file/format"
	"github.com/midge-nats/midge/jetstream/vfs"
)

const maxBytes = 64 << 20

// Meta is one metadata file as it was read.
type Meta struct {
	Data       []byte
	Generation uint64
	// Damaged: one of the two generations did not verify. Data is the other one,
	// and may be the older.
	Damaged bool
}

// Write stores metadata durably under a name in a directory, which it makes
// if needed.
func Write(fs vfs.FS, dir, name string, data []byte) error {
	return write(fs, dir, name, data, true)
}

// WriteHint is Write for data that only saves time and can be recomputed. It does not sync, so a power loss
// may damage the file or bring back the previous generation.
func WriteHint(fs vfs.FS, dir, name string, data []byte) error {
	return write(fs, dir, name, data, false)
}

func write(fs vfs.FS, dir, name string, data []byte, sync bool) error {
	if len(data) > maxBytes {
		return fmt.Errorf("metadata %s: %w", name, store.ErrTooLarge)
	}
	if err := fs.MkdirAll(dir); err != nil {
		return fmt.Errorf("metadata %s: %w", name, err)
	}
	cur, curErr := read(fs, path.Join(dir, name+format.MetaSuffix))
	old, oldErr := read(fs, path.Join(dir, name+format.MetaOldSuffix))
	if err := cmp.Or(vfs.Shortage(curErr), vfs.Shortage(oldErr)); err != nil { // which is newer is not known
		return fmt.Errorf("metadata %s: %w: %w", name, store.ErrFull, err)
	}
	generation := max(cur.Generation, old.Generation) + 1
	// Write over the generation that is damaged, missing or older, but never over another program's file.
	var unknown error
	notOurs := func(err error, suffix string) bool {
		if err == nil || errors.Is(err, vfs.ErrNotExist) {
			return false
		}
		made, err := isOwn(fs, dir, name+suffix)
		unknown = errors.Join(unknown, err)
		return !made
	}
	curNotOurs, oldNotOurs := notOurs(curErr, format.MetaSuffix), notOurs(oldErr, format.MetaOldSuffix)
	if unknown != nil { // it may be the newer one, and be readable again
		return fmt.Errorf("metadata %s: %w", name, unknown)
	}
	suffix := format.MetaSuffix
	if curNotOurs || curErr == nil && (oldErr != nil || old.Generation < cur.Generation) && !oldNotOurs {
		suffix = format.MetaOldSuffix
	}
	if curNotOurs && oldNotOurs {
		return fmt.Errorf("metadata: %s is not midge's and in the way", path.Join(dir, name+suffix))
	}
	if err := ReplaceFile(fs, path.Join(dir, name+suffix), format.EncodeMeta(generation, data), sync); err != nil {
		if vfs.IsShortage(err) {
			err = fmt.Errorf("%w: %w", store.ErrFull, err)
		}
		return fmt.Errorf("metadata: %w", err)
	}
	return nil
}

// Read reads the newest metadata that verifies. ErrNotExist means that there never was any, ErrMeta that
// there is and it cannot be read: the asset must stay offline and keep its data. Any other error is a
// temporary resource shortage, see vfs.Short.
func Read(fs vfs.FS, dir, name string) (Meta, error) {
	cur, curErr := read(fs, path.Join(dir, name+format.MetaSuffix))
	old, oldErr := read(fs, path.Join(dir, name+format.MetaOldSuffix))
	missing := func(err error) bool { return errors.Is(err, vfs.ErrNotExist) }
	switch {
	case missing(curErr) && missing(oldErr):
		return Meta{}, fmt.Errorf("metadata %s: %w", name, vfs.ErrNotExist)
	case vfs.IsShortage(curErr) || vfs.IsShortage(oldErr): // the other one may be out of date
		return Meta{}, fmt.Errorf("metadata %s: %w", name, cmp.Or(vfs.Shortage(curErr), vfs.Shortage(oldErr)))
	case curErr != nil && oldErr != nil:
		return Meta{}, fmt.Errorf("metadata %s: %w: %w", name, store.ErrMeta, errors.Join(curErr, oldErr))
	}
	m := cur
	if curErr != nil || oldErr == nil && old.Generation > cur.Generation {
		m = old
	}
	m.Damaged = curErr != nil && !missing(curErr) || oldErr != nil && !missing(oldErr)
	return m, nil
}

// Salvage returns what may be the data of each generation, whether it verifies or
// not: to be shown, not to be used.
func Salvage(fs vfs.FS, dir, name string) (list [][]byte) {
	for _, suffix := range []string{format.MetaSuffix, format.MetaOldSuffix} {
		f, err := fs.Open(path.Join(dir, name+suffix))
		if err != nil {
			continue
		}
		if size, err := f.Size(); err == nil && size > format.MetaHead && size <= maxBytes {
			b := make([]byte, size)
			if n, err := f.ReadAt(b, 0); err == nil || errors.Is(err, io.EOF) {
				list = append(list, b[min(n, format.MetaHead):n])
			}
		}
		_ = f.Close() // it was only read
	}
	return list
}

func read(fs vfs.FS, name string) (Meta, error) {
	f, err := fs.Open(name)
	if err != nil {
		return Meta{}, err
	}
	defer func() { _ = f.Close() }() // it was only read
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

// List returns the sorted names that have metadata in a directory, readable or not.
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

// Rename renames metadata, durably and in one step: it needs no disk space. The generation before is left
// under the old name.
func Rename(fs vfs.FS, dir, from, to string) error {
	newest, newestErr := read(fs, path.Join(dir, from+format.MetaSuffix))
	old, oldErr := read(fs, path.Join(dir, from+format.MetaOldSuffix))
	suffix := format.MetaSuffix
	if newestErr != nil && !errors.Is(oldErr, vfs.ErrNotExist) || oldErr == nil && old.Generation > newest.Generation {
		suffix = format.MetaOldSuffix
	}
	err := fs.Rename(path.Join(dir, from+suffix), path.Join(dir, to+format.MetaSuffix))
	if err == nil {
		err = fs.SyncDir(dir)
	}
	if err != nil {
		return fmt.Errorf("rename metadata: %w", err)
	}
	return nil
}

// Remove deletes metadata durably. The newest generation goes last, so that a crash does not bring
// the one before it back.
func Remove(fs vfs.FS, dir, name string) error {
	first, last := path.Join(dir, name+format.MetaOldSuffix), path.Join(dir, name+format.MetaSuffix)
	old, oldErr := read(fs, first)
	if cur, curErr := read(fs, last); oldErr == nil && (curErr != nil || old.Generation > cur.Generation) {
		first, last = last, first
	}
	for _, file := range []string{first, last} {
		if err := RemoveOwn(fs, file); err != nil {
			return fmt.Errorf("metadata: %w", err)
		}
	}
	if err := fs.SyncDir(dir); err != nil && !errors.Is(err, vfs.ErrNotExist) {
		return fmt.Errorf("remove metadata: %w", err)
	}
	return nil
}
