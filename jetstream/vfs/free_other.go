//go:build !unix

package vfs

// Free returns the free space in bytes on the disk that holds a directory. On this system that is unknown, so ok is
// always false.
func Free(string) (bytes int64, ok bool) { return 0, false }
