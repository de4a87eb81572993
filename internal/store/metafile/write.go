package metafile

import (
	"fmt"
	"path"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// ReplaceFile replaces a file atomically, by writing a temporary file and renaming it. If sync is set, the new
// content is durable on return, and a crash before then leaves either the old or the new content intact.
func ReplaceFile(fs vfs.FS, name string, data []byte, sync bool) error {
	tmp := name + format.TempSuffix
	if err := RemoveIfMidgeFile(fs, tmp); err != nil {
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
		_ = fs.Remove(tmp) // best effort; the earlier error is the one to report
		return fmt.Errorf("write %s: %w", name, err)
	}
	return nil
}

// CreateFile writes a file that must not exist yet. If sync is set, the content is durable on return, but the
// directory entry is not. After an error the partly written file is removed, so that it does not take up space on a
// full disk.
func CreateFile(fs vfs.FS, name string, data []byte, sync bool) error {
	f, err := fs.Create(name)
	if err != nil {
		return err
	}
	if sync {
		err = writeAndSync(f, data)
	} else {
		_, err = f.WriteAt(data, 0)
	}
	cerr := f.Close()
	if err == nil {
		err = cerr
	}
	if err != nil {
		_ = fs.Remove(name) // best effort; the earlier error is the one to report
	}
	return err
}

// maxUnsyncedBytes limits what one sync gives the disk to do, because the syncs that publishers wait for queue behind
// it.
const maxUnsyncedBytes = 8 << 20

// writeAndSync writes data to an empty file, and makes it durable.
func writeAndSync(f vfs.File, data []byte) error {
	for off := 0; ; off += maxUnsyncedBytes {
		end := off + min(maxUnsyncedBytes, len(data)-off)
		if _, err := f.WriteAt(data[off:end], int64(off)); err != nil {
			return err
		}
		if err := f.Sync(); err != nil || end == len(data) {
			return err
		}
	}
}
