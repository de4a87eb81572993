//go:build unix

package vfs

import "syscall"

// maxFreeBytes is the largest result of Free. It leaves room for sums.
const maxFreeBytes = 1 << 60

// Free returns the free space in bytes on the disk that holds dir. The result ok is false if that cannot be
// determined. Some file systems, such as ramfs, report no blocks at all, which does not mean that they are full.
func Free(dir string) (bytes int64, ok bool) {
	var st syscall.Statfs_t
	if err := syscall.Statfs(dir, &st); err != nil || st.Blocks == 0 {
		return 0, false
	}
	// The product may overflow where a file system reports the largest number for "no limit".
	return int64(min(max(float64(st.Bavail), 0)*blockBytes(&st), maxFreeBytes)), true
}
