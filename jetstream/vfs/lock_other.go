//go:build !unix

package vfs

import (
	"errors"
	"os"
	"path/filepath"
)

var errNoSpace = errors.New("no space left on device")

// Lock implements FS. Advisory locks are not available on this system, so Lock only checks that the directory is
// writable.
func (OS) Lock(name string) (func() error, error) {
	f, err := os.OpenFile(filepath.Join(name, "LOCK"), os.O_RDWR|os.O_CREATE, fileMode)
	if err != nil {
		return nil, err
	}
	return f.Close, nil
}

// CheckLocks returns nil, because the lack of locks is no property of the file system here.
func CheckLocks(string) error { return nil }
