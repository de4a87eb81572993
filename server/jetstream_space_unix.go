//go:build unix

package server

import (
	"io/fs"
	"syscall"
)

// allocated returns the disk space that a file uses, in bytes.
func allocated(info fs.FileInfo) int64 {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return int64(st.Blocks) * 512 //nolint:unconvert // the field has another type on some systems
	}
	return info.Size()
}
