package memlimit

import "golang.org/x/sys/unix"

// readMemoryFileSystem reports whether dir is on a file system in memory, and how many bytes all files there take. A
// ramfs does not tell that.
func readMemoryFileSystem(dir string) (usedBytes int64, isInMemory bool) {
	var st unix.Statfs_t
	if unix.Statfs(dir, &st) != nil || (uint32(st.Type) != unix.TMPFS_MAGIC && uint32(st.Type) != unix.RAMFS_MAGIC) {
		return 0, false
	}
	return int64((st.Blocks - st.Bfree) * uint64(st.Bsize)), true
}
