//go:build !unix

package vfs

// OnDifferentDevices reports whether two paths of the operating system are known to be on different file systems.
func OnDifferentDevices(_, _ string) bool { return false }
