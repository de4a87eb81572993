package memlimit

import "sync/atomic"

const (
	// minQueueDivisor sets the part of the limit that the queues of all kinds may take, whatever is kept.
	minQueueDivisor = 16
	// unguardedQueueEighths is what they get of a GOMEMLIMIT, for which the heap is not measured.
	unguardedQueueEighths = 3
	// minShareDivisor sets the part of the limit that a share may always take, whatever the others hold.
	minShareDivisor = 128
	// closedShare is the size from which a closed share counts.
	closedShare = -1 << 62
)

// queuedBytes is the sum of all shares.
var queuedBytes atomic.Int64

// Share is what all queues of one kind have taken from the budget. A queue that may grow only in proportion to Free
// leaves space for the others, however many there are (Choudhury and Hahne, "Dynamic queue length thresholds for
// shared-memory packet switches", 1998). The zero value is empty, and safe for concurrent use. It never blocks.
type Share struct{ used atomic.Int64 }

// IsLimited reports whether the process has a limit. Without one, queues need not account for their memory.
func IsLimited() bool { return limitBytes.Load() > 0 }

// Add records that a queue has grown by n bytes, or has shrunk if n is negative.
func (s *Share) Add(n int64) {
	if n == 0 || s.used.Add(n) < closedShare/2 {
		return
	}
	queuedBytes.Add(n)
	if g := guard.Load(); g != nil {
		g.sampleIfDue()
	}
	if n > 0 {
		shedIfDue()
	}
}

// TryAdd is like Add, but reports false and adds nothing if the queue would grow by more than is free.
func (s *Share) TryAdd(n int64) bool {
	if n > 0 && n > s.Free() {
		return false
	}
	s.Add(n)
	return true
}

// Set records the size of a queue. charged holds the size that was recorded last, and is guarded by the caller.
// Without a limit, Set touches no shared counter.
func (s *Share) Set(charged *int64, size int64) {
	if !IsLimited() {
		size = 0
	}
	s.Add(size - *charged)
	*charged = size
}

// Close gives the share back for good. It is for an owner that is dropped while its queues still have content.
func (s *Share) Close() { queuedBytes.Add(-max(s.used.Swap(closedShare), 0)) }

// Used returns the bytes in all queues of this kind.
func (s *Share) Used() int64 { return max(s.used.Load(), 0) }

// Free returns by how many bytes the queues of this kind may grow. That is negative if they are overdrawn, and None if
// there is no limit. One kind gets at most seven eighths of what the others leave, so that it cannot starve them.
func (s *Share) Free() int64 {
	if !IsLimited() {
		return None
	}
	used := s.Used()
	free := max((freeQueueBytes()+used)/8*7, limitBytes.Load()/minShareDivisor) - used
	if g := guard.Load(); g != nil && free <= 0 {
		g.recheck()
	}
	return free
}

// freeQueueBytes returns what is left for the queues of all kinds.
func freeQueueBytes() int64 {
	limit := limitBytes.Load()
	size := limit / 8 * unguardedQueueEighths
	if g := guard.Load(); g != nil {
		left := max(g.exhaustedBytes-g.stepBytes-g.keptBytes.Load()-socketBufferBytes.Load(), limit/minQueueDivisor)
		if left < size || limit >= g.exhaustedBytes { // no lower GOMEMLIMIT applies
			size = left
		}
	}
	return size - queuedBytes.Load()
}
