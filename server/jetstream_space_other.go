//go:build !unix

package server

import "io/fs"

// allocated returns the disk space that a file uses, approximated by its size.
func allocated(info fs.FileInfo) int64 { return info.Size() }
