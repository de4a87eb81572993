package memlimit

// This file counts what the kernel charges to the container outside the process, and cannot reclaim.

import (
	"io/fs"
	"path/filepath"
	"sync/atomic"
)

// socketBytes is what the kernel charges the container for a socket with empty buffers.
const socketBytes = 5 << 10

var (
	numSockets atomic.Int64
	// The last charges that were read.
	structureBytes, socketBufferBytes atomic.Int64

	// A store can fill the container between two readings of the charges. The use of its file system is cheap to read,
	// so that is added to fileOffsetBytes.
	storeDir        atomic.Pointer[string] // nil unless the store is in memory
	fileOffsetBytes atomic.Int64
)

// AddSockets records that n sockets were opened, or closed if n is negative. They count as kept data.
func AddSockets(n int64) { numSockets.Add(n) }

// CountStore makes the files in the directory dir count as kept data if its file system is in memory, and reports
// whether they do. It has no effect before Apply.
func CountStore(dir string) bool {
	used, isInMemory := readMemoryFileSystem(dir)
	if !IsApplied() || !isInMemory {
		return false
	}
	if storeDir.Load() == nil {
		// Unless the kernel tells more, the other files on that file system are taken to be another container's.
		fileOffsetBytes.Store(sumFileSizes(dir) - used)
		storeDir.Store(&dir)
		Refresh()
	}
	return true
}

// IsStoreCrowding reports whether the store is in memory, and should free the space of removed messages early.
func IsStoreCrowding() bool {
	g := guard.Load()
	return g != nil && storeDir.Load() != nil && Headroom() < g.shortBytes/2
}

func sumFileSizes(dir string) (n int64) {
	_ = filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error { // what cannot be read is not the store's
		if err != nil {
			return nil
		}
		if info, err := entry.Info(); err == nil {
			n += info.Size()
		}
		return nil
	})
	return n
}

func readStoreFileSystem() (usedBytes int64) {
	if dir := storeDir.Load(); dir != nil {
		usedBytes, _ = readMemoryFileSystem(*dir)
	}
	return usedBytes
}

func recordCharges(c charges) {
	structureBytes.Store(c.kernel)
	socketBufferBytes.Store(c.socketBuffers)
	if c.hasFiles {
		fileOffsetBytes.Store(c.files - readStoreFileSystem())
	}
}

// countKernelBytes returns the kernel's charges that count as kept data. Socket buffers count as queues instead.
func countKernelBytes() int64 {
	return max(numSockets.Load()*socketBytes, structureBytes.Load()) + max(readStoreFileSystem()+fileOffsetBytes.Load(), 0)
}
