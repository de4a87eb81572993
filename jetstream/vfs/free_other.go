//go:build !unix

package vfs

// Free returns the free space in bytes on the disk that holds a directory. On this platform the free space is unknown,
// so ok is always false.
func Free(string) (bytes int64, ok bool) { return 0, false }
