package memlimit

import (
	"math"
	"runtime/debug"
	"sync/atomic"
)

// None is the limit of a process that has none.
const None = math.MaxInt64

var (
	limitBytes atomic.Int64              // what buffers are sized by; 0 if there is no limit
	guard      atomic.Pointer[heapGuard] // nil outside a container with a limit
)

// GuardHeap sets the limit that IsShort, IsFull and IsExhausted go by.
func GuardHeap(usable int64) {
	setSoftLimit := func(n int64) {
		if container.setsSoft {
			debug.SetMemoryLimit(n)
		}
	}
	var keptBytes int64
	if old := guard.Load(); old != nil {
		keptBytes = old.keptBytes.Load()
		old.mu.Lock()
		old.leaveToKernel = nil
		old.mu.Unlock()
	}
	setSoftLimit(usable)
	if usable == None {
		guard.Store(nil)
		return
	}
	g := newHeapGuard(usable)
	g.leaveRoomForFew(keptBytes, usable)
	g.leaveToKernel = func(n int64) { setSoftLimit(max(usable-n, usable/4)) }
	guard.Store(g)
}

// SizeBuffers sets the limit that Cap and the budget divide.
func SizeBuffers(limit int64) {
	if limit == None {
		limit = 0
	}
	limitBytes.Store(limit)
}

// Cap returns the size of a buffer: its usual size, or one part in divisor of the limit if that is less. It is for what
// only sets a pace. What refuses or closes goes by a Share, or by Fit.
func Cap(usual, divisor int) int {
	if limit := limitBytes.Load(); limit > 0 {
		return int(min(int64(usual), limit/int64(divisor)))
	}
	return usual
}

// Fit returns the limit of a buffer that charges no Share: its usual limit, or the Headroom if that is less. The buffer
// takes from the headroom as it grows, so one alone gets half.
func Fit(usual int) int {
	const leastDivisor, unguardedDivisor = 16, 4
	if guard.Load() == nil {
		return Cap(usual, unguardedDivisor)
	}
	return max(int(min(int64(usual), max(Headroom(), 0))), Cap(usual, leastDivisor))
}
