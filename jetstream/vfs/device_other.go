//go:build !unix

package vfs

// OnDifferentDevices reports whether two paths of the operating system are known to be on different file systems.
func OnDifferentDevices(_, _ string) bool { return false }

// FindInode returns the inode number of a path of the operating system, or 0 if it is unknown.
func FindInode(string) uint64 { return 0 }
