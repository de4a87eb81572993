//go:build !linux

package resident

// ReleaseExecutablePages does nothing on systems other than Linux.
func ReleaseExecutablePages() {}
