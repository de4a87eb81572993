// Package atomicfile replaces files of the operating system so that readers, and the next process after a crash, find
// either the old content or the new.
package atomicfile

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
)

// Replace gives the named file the content that write produces, and the permissions perm. The result is durable on
// return.
//
// The content goes to a temporary file in the same directory first, whose name is made from tempPattern as by
// os.CreateTemp. Only a crash leaves that file behind.
func Replace(name, tempPattern string, perm fs.FileMode, write func(io.Writer) error) error {
	dir := filepath.Dir(name)
	f, err := os.CreateTemp(dir, tempPattern)
	if err != nil {
		return err
	}
	err = errors.Join(fill(f, perm, write), f.Close())
	if err == nil {
		err = os.Rename(f.Name(), name)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return SyncDir(dir)
}

// tempPerm is what os.CreateTemp gives a file.
const tempPerm = 0o600

func fill(f *os.File, perm fs.FileMode, write func(io.Writer) error) error {
	if err := write(f); err != nil {
		return err
	}
	if perm != tempPerm { // some file systems refuse any chmod
		if err := f.Chmod(perm); err != nil {
			return err
		}
	}
	return f.Sync()
}

// SyncDir makes the changes to a directory's entries durable. It does nothing where directories cannot be synced: on
// Windows, and on some SMB and FUSE mounts.
func SyncDir(dir string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	f, err := os.Open(filepath.Clean(dir))
	if err != nil {
		return err
	}
	err = f.Sync()
	if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EINVAL) {
		err = nil
	}
	return errors.Join(err, f.Close())
}
