//go:build unix

package server

import (
	"io/fs"
	"syscall"
)

// allocatedBytes returns the disk space that a file uses, in bytes.
func allocatedBytes(info fs.FileInfo) int64 {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return int64(st.Blocks) * 512 //nolint:unconvert // the field has another type on some systems
	}
	return info.Size()
}
