//go:build !unix

package devcluster

// removeAbandonedDirs does nothing. Without advisory locks, an abandoned directory looks like one that is in use.
func removeAbandonedDirs(string) {}
