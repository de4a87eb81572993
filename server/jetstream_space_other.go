//go:build !unix

package server

import "io/fs"

// allocatedBytes returns the disk space that a file uses, approximated by its size.
func allocatedBytes(info fs.FileInfo) int64 { return info.Size() }
