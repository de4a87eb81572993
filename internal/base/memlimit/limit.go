package memlimit

import (
	"math"
	"os"
	"runtime/debug"
	"sync/atomic"
)

// None is the limit of a process that has none.
const None = math.MaxInt64

// minSoftBytes is the lowest GOMEMLIMIT by which buffers are sized. A lower one asks for an eager collector; nothing
// kills the process for exceeding it.
const minSoftBytes = 128 << 20

var (
	limitBytes atomic.Int64              // what buffers are sized by; 0 if there is no limit
	guard      atomic.Pointer[heapGuard] // nil outside a container with a limit
)

// Apply gives the usable part of the container's limit to Go's collector, unless GOMEMLIMIT is set, and sizes buffers
// by the lower of the two. Call it before a server starts.
func Apply() {
	usable := usableBytes(Container())
	GuardHeap(usable)
	if usable != None && os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(usable)
		guard.Load().leaveToKernel = func(n int64) { debug.SetMemoryLimit(usable - min(n, usable/2)) }
	}
	SizeBuffers(min(usable, max(debug.SetMemoryLimit(-1), minSoftBytes)))
}

// GuardHeap sets the limit that IsShort, IsFull and IsExhausted go by.
func GuardHeap(usable int64) {
	if usable == None {
		guard.Store(nil)
		return
	}
	guard.Store(newHeapGuard(usable))
}

// usableBytes returns the part of a container's limit that the Go runtime may use. The rest is for the executable's
// pages, socket buffers and the page cache.
func usableBytes(container int64) int64 {
	if container == None {
		return None
	}
	return container / 10 * 9
}

// SizeBuffers sets the limit that Cap and the budget divide.
func SizeBuffers(limit int64) {
	if limit == None {
		limit = 0
	}
	limitBytes.Store(limit)
}

// Cap returns the size of a buffer: its usual size, or one part in divisor of the limit if that is less.
func Cap(usual, divisor int) int {
	if limit := limitBytes.Load(); limit > 0 {
		return int(min(int64(usual), limit/int64(divisor)))
	}
	return usual
}

// StorableBytes returns how many bytes of messages the memory streams can hold in a container with the given limit.
func StorableBytes(container int64) int64 {
	if container == None {
		return None
	}
	// A message of 100 bytes takes half as much again as it counts for. Smaller ones can be refused earlier; see
	// IsShort.
	const serverBytes = 64 << 20 // the server itself, with its caches
	usable := usableBytes(container)
	heap := usable - reserveBytes(usable)
	return (heap - min(heap/6, serverBytes)) / 3 * 2
}
