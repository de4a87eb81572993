package memlimit

import "sync/atomic"

// Budget is the part of the limit that all queues of one kind share. A queue that may grow only in proportion to Free
// leaves space for the others, however many there are (Choudhury and Hahne, "Dynamic queue length thresholds for
// shared-memory packet switches", 1998). It is safe for concurrent use.
type Budget struct {
	// Divisor sets the size of the budget: one part in Divisor of the limit.
	Divisor int64

	used atomic.Int64
}

// exhaustedDivisor shrinks the budgets while stored data has exhausted the heap.
const exhaustedDivisor = 4

// IsLimited reports whether the process has a limit. Without one, queues need not account for their memory.
func IsLimited() bool { return limitBytes.Load() > 0 }

// Add records that a queue has grown by n bytes, or has shrunk if n is negative. It does not block.
func (b *Budget) Add(n int64) {
	b.used.Add(n)
	if g := guard.Load(); g != nil && n > 0 {
		g.sampleIfDue()
	}
}

// Used returns the bytes in all queues.
func (b *Budget) Used() int64 { return b.used.Load() }

// Free returns the bytes that are left, which are negative if the budget is overdrawn, or None if there is no limit.
func (b *Budget) Free() int64 {
	size := limitBytes.Load() / b.Divisor
	if size == 0 {
		return None
	}
	if g := guard.Load(); g != nil && g.liveBytes.Load() > g.exhaustedBytes {
		size /= exhaustedDivisor
	}
	return size - b.used.Load()
}
