//go:build unix

package vfs

import "syscall"

// Free returns the free space in bytes on the disk that holds dir. The result ok is false if that cannot be
// determined.
func Free(dir string) (bytes int64, ok bool) {
	var st syscall.Statfs_t
	if err := syscall.Statfs(dir, &st); err != nil {
		return 0, false
	}
	return int64(st.Bavail) * int64(st.Bsize), true //nolint:unconvert // of another type elsewhere
}
