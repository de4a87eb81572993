//go:build unix

package server

import "golang.org/x/sys/unix"

// checkDirAccess returns an error if this process may not list a directory or create files in it. It writes nothing, so
// it also works on a full disk.
func checkDirAccess(dir string) error {
	err := unix.Faccessat(unix.AT_FDCWD, dir, unix.R_OK|unix.W_OK|unix.X_OK, unix.AT_EACCESS)
	if err == unix.EACCES || err == unix.EROFS {
		return err
	}
	return nil // other errors say nothing about permissions; a sandbox may forbid the system call, for example
}
