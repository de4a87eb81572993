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
	return ReplaceFileFunc(fs, name, writeAll(data), sync)
}

// ReplaceFileFunc is like ReplaceFile, but calls write to fill the file.
func ReplaceFileFunc(fs vfs.FS, name string, write func(vfs.File) error, sync bool) error {
	tmp := name + format.TempSuffix
	if err := RemoveIfMidgeFile(fs, tmp); err != nil {
		return err
	}
	if err := createFile(fs, tmp, write, sync); err != nil {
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
	return createFile(fs, name, writeAll(data), sync)
}

func writeAll(data []byte) func(vfs.File) error {
	return func(f vfs.File) error {
		_, err := f.WriteAt(data, 0)
		return err
	}
}

func createFile(fs vfs.FS, name string, write func(vfs.File) error, sync bool) error {
	f, err := fs.Create(name)
	if err != nil {
		return err
	}
	if sync {
		err = writeAndSync(f, write)
	} else {
		err = write(f)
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

// writeAndSync calls write to fill an empty file, and makes that durable.
func writeAndSync(f vfs.File, write func(vfs.File) error) error {
	if err := write(&syncingFile{File: f}); err != nil {
		return err
	}
	return f.Sync()
}

// syncingFile syncs itself before more than maxUnsyncedBytes are unsynced.
type syncingFile struct {
	vfs.File
	unsyncedBytes int
}

// WriteAt implements vfs.File.
func (w *syncingFile) WriteAt(b []byte, off int64) (written int, err error) {
	for {
		part := b[written:]
		part = part[:min(len(part), maxUnsyncedBytes-w.unsyncedBytes)]
		if _, err := w.File.WriteAt(part, off+int64(written)); err != nil {
			return written, err
		}
		written += len(part)
		w.unsyncedBytes += len(part)
		if written == len(b) {
			return written, nil
		}
		if err := w.Sync(); err != nil {
			return written, err
		}
		w.unsyncedBytes = 0
	}
}
