//go:build !linux

package vfs

import (
	"errors"
	"os"
)

// syncData flushes a file's data and metadata to stable storage.
func syncData(f *os.File) error { return f.Sync() }

// startWriteback does nothing, because only Linux can begin to write a file without waiting for the disk.
func startWriteback(*os.File, int64) {}

// allocate fails, because it is implemented only for Linux.
func allocate(*os.File, int64) error { return errors.ErrUnsupported }
