//go:build !unix

package testbroker

// removeAbandonedDirs does nothing. Without advisory locks, an abandoned directory looks like one that is in use.
func removeAbandonedDirs(string) {}
