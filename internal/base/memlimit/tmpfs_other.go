//go:build !linux

package memlimit

func readMemoryFileSystem(string) (usedBytes int64, isInMemory bool) { return 0, false }
