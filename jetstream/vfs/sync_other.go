//go:build !linux

package vfs

import "os"

// syncData flushes a file's data and metadata to stable storage.
func syncData(f *os.File) error { return f.Sync() }

// startWriteback does nothing, because only Linux can begin to write a file without waiting for the disk.
func startWriteback(*os.File, int64) {}
