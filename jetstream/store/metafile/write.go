package metafile

import (
	"fmt"
	"path"

	"github.com/midge-nats/midge/jetstream/store/file/format"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// ReplaceFile replaces a file atomically. With sync the new one is durable afterwards, and the old one
// stays complete until then.
func ReplaceFile(fs vfs.FS, name string, data []byte, sync bool) error {
	tmp := name + format.TempSuffix
	if err := RemoveOwn(fs, tmp); err != nil {
		return err
	}
	if err := CreateFile(fs, tmp, data, sync); err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	err := fs.Rename(tmp, name)
	if err == nil && sync {
		err = fs.SyncDir(path.Dir(name))
	}
	if err != nil {
		_ = fs.Remove(tmp) // the error that matters is the first
		return fmt.Errorf("write %s: %w", name, err)
	}
	return nil
}

// CreateFile writes a file that must not exist yet. With sync it is durable, except for its name. A partly
// written file is removed: on a full disk it would only take up space.
func CreateFile(fs vfs.FS, name string, data []byte, sync bool) error {
	f, err := fs.Create(name)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, 0)
	if err == nil && sync {
		err = f.Sync()
	}
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	if err != nil {
		_ = fs.Remove(name) // the error that matters is the first
	}
	return err
}
