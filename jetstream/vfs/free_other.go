//go:build !unix

package vfs

// Free returns the free space on the disk of a directory, in bytes, if it is known.
func Free(string) (bytes int64, ok bool) { return 0, false }
