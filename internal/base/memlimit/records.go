package memlimit

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
)

const (
	// Diagnostic records may together take between these parts of the limit. The least is enough to say why the server
	// refuses messages.
	minRecordsDivisor, maxRecordsDivisor = 128, 16
	// shedInterval is the time that the tables get to shrink before they are asked again.
	shedInterval = 50 * time.Millisecond
)

// Records is what one table of diagnostic records has taken from the budget. Its owner calls Set when the table's size
// changes, and Set(0) when it drops the table. It must not be copied after that first call.
type Records struct {
	// Shed asks the owner to forget its oldest records until at most keepBytes are left, and to call Set. The budget
	// calls it on a goroutine of its own with no lock held, possibly just after Set(0). It may take the table's lock or
	// pass the work to the owner's goroutine, but must not wait for more than that. Shed is nil for a table whose
	// records end by themselves, and which keeps within CapRecords.
	Shed func(keepBytes int64)

	bytes    atomic.Int64
	isClosed bool
}

// tables holds the sum of all Records, and those that have something to shed.
var tables struct {
	bytes      atomic.Int64
	isShedding atomic.Bool
	shedders   group.Group

	mu  sync.Mutex // guards all; a leaf lock
	all map[*Records]struct{}
}

// Set records the table's size in memory. Calls for one table must not be concurrent. It does not block, and does
// nothing without a limit.
func (r *Records) Set(size int64) {
	if !IsLimited() || r.isClosed {
		size = 0
	}
	old := r.bytes.Load()
	if size == old {
		return
	}
	r.bytes.Store(size)
	tables.bytes.Add(size - old)
	if r.Shed != nil && (old == 0 || size == 0) {
		r.setListed(size > 0)
	}
	if size > old {
		shedIfDue()
	}
}

// Close is like Set(0), and makes further calls of Set do nothing.
func (r *Records) Close() {
	r.isClosed = true
	r.Set(0)
}

func (r *Records) setListed(isListed bool) {
	tables.mu.Lock()
	defer tables.mu.Unlock()
	if !isListed {
		delete(tables.all, r)
		return
	}
	if tables.all == nil {
		tables.all = make(map[*Records]struct{})
	}
	tables.all[r] = struct{}{}
}

// MayRecord reports whether a table of diagnostic records may grow. If not, a new record replaces an old one or is
// left out. Shedding starts earlier, so this is false only while records arrive faster than they are shed.
func MayRecord() bool { return !IsLimited() || tables.bytes.Load() < 2*allowedRecordBytes() }

// CapRecords returns how many bytes a table without Shed may have at the moment: its usual limit, or less if memory is
// short.
func CapRecords(usual int) int {
	if !IsLimited() {
		return usual
	}
	return int(min(int64(usual), allowedRecordBytes()/4))
}

// allowedRecordBytes returns the size above which records are shed.
func allowedRecordBytes() int64 {
	limit, free := limitBytes.Load(), freeQueueBytes()
	if g := guard.Load(); g != nil {
		free = min(free, g.shortBytes-g.keptBytes.Load()-queuedBytes.Load())
	}
	return max(min(free/2, limit/maxRecordsDivisor), limit/minRecordsDivisor)
}

func hasExcessRecords() bool {
	size := tables.bytes.Load()
	return size > 0 && IsLimited() && size > allowedRecordBytes()
}

// shedIfDue starts to shed records if they take more than they may.
func shedIfDue() {
	if tables.isShedding.Load() || !hasExcessRecords() || !tables.isShedding.CompareAndSwap(false, true) {
		return
	}
	tables.shedders.Go("shed diagnostic records", func() {
		defer tables.isShedding.Store(false)
		shedTo(allowedRecordBytes() / 4 * 3)
		<-time.After(shedInterval)
		if hasExcessRecords() { // they have grown meanwhile, and may not change again
			shedTo(allowedRecordBytes() / 4 * 3)
		}
	})
}

// shedTo cuts the largest tables to one size, so that all fit into total bytes. A busy table thus cannot displace the
// few records of a quiet one.
func shedTo(total int64) {
	tables.mu.Lock()
	fixed := tables.bytes.Load()
	sizes := make(map[*Records]int64, len(tables.all))
	for r := range tables.all {
		sizes[r] = r.bytes.Load()
		fixed -= sizes[r]
	}
	tables.mu.Unlock()
	total -= min(max(fixed, 0), total/2)
	bySize := slices.SortedFunc(maps.Keys(sizes), func(a, b *Records) int { return cmp.Compare(sizes[a], sizes[b]) })
	for i, r := range bySize {
		keep := min(sizes[r], total/int64(len(bySize)-i))
		if keep < sizes[r] {
			r.Shed(keep)
		}
		total -= keep
	}
}
