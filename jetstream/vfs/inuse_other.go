//go:build !linux && !windows

package vfs

// InUse reports whether another process has a file open. That cannot be determined on this platform, so InUse always
// reports false.
func InUse(string) bool { return false }
