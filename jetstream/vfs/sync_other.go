//go:build !linux

package vfs

import "os"

// syncData flushes a file's data and metadata to stable storage.
func syncData(f *os.File) error { return f.Sync() }
