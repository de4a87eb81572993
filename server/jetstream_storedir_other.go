//go:build !unix

package server

// checkDirAccess returns nil, because this system has no call that checks a directory's permissions.
func checkDirAccess(string) error { return nil }
