//go:build unix

package vfs

import "syscall"

// OnDifferentDevices reports whether two paths of the operating system are known to be on different file systems.
func OnDifferentDevices(a, b string) bool {
	var statA, statB syscall.Stat_t
	return syscall.Stat(a, &statA) == nil && syscall.Stat(b, &statB) == nil && statA.Dev != statB.Dev
}

// FindInode returns the inode number of a path of the operating system, or 0 if it is unknown.
func FindInode(name string) uint64 {
	var stat syscall.Stat_t
	if syscall.Stat(name, &stat) != nil {
		return 0
	}
	return stat.Ino
}
