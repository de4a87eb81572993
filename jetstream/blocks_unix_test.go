//go:build unix

package jetstream

import (
	"io/fs"
	"syscall"
)

// blocks returns the disk space that a file takes, in bytes.
func blocks(info fs.FileInfo) int64 {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return int64(st.Blocks) * 512 //nolint:unconvert // of another type elsewhere
	}
	return info.Size()
}
