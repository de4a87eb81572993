//go:build !unix

package jetstream

import "io/fs"

// blocks returns the disk space that a file takes, in bytes.
func blocks(info fs.FileInfo) int64 { return info.Size() }
