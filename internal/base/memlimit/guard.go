package memlimit

import (
	"runtime"
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
)

const (
	// sampleInterval is the least time between two readings of the heap's size.
	sampleInterval = 2 * time.Millisecond
	// maxCollectionWait is how long a caller waits for a collection.
	maxCollectionWait = time.Second
	// A process that refuses messages allocates little, so nothing would make the collector notice a purge. The guard
	// then collects every minRecheckInterval, but for at most one part in recheckDivisor of the time.
	minRecheckInterval = 500 * time.Millisecond
	recheckDivisor     = 10
)

// IsShort reports whether live data leaves no more of the container's memory than the server needs to work with. Memory
// streams must then refuse messages. It may wait for a collection, which slows down the caller.
func IsShort() bool {
	g := guard.Load()
	return g != nil && g.exceeds(g.shortBytes)
}

// IsExhausted is like IsShort, but for the higher level at which file streams must refuse messages too, because their
// indexes and message IDs take memory. It counts spikeBytes, which the caller may need for a moment, as live.
func IsExhausted(spikeBytes int64) bool {
	g := guard.Load()
	return g != nil && g.exceeds(g.exhaustedBytes-spikeBytes)
}

// reserveBytes returns the part of the usable memory that is kept for queues, garbage and the copy of a growing index.
func reserveBytes(usable int64) int64 { return max(usable/8, min(usable/5*2, 256<<20)) }

// heapGuard tracks the size of the live heap. That size is known only after a collection, and the runtime lets the heap
// double between two. So near the limit the guard starts one whenever the heap has grown by stepBytes. It works only
// when it is asked, so an idle server does not wake up for it.
type heapGuard struct {
	// Immutable after construction.
	shortBytes, exhaustedBytes, stepBytes int64
	start                                 time.Time
	readHeap                              func() (live, withGarbage int64) // called with mu held
	collect                               func()
	collections                           group.Group

	nextSample atomic.Int64 // time since start
	liveBytes  atomic.Int64
	isOutrun   atomic.Bool // the heap has grown by another step during the collection

	mu        sync.Mutex    // guards the fields below
	collected chan struct{} // closed when the guard's collection ends; nil if none is running
	recheckAt time.Time
}

func newHeapGuard(usable int64) *heapGuard {
	reserve := reserveBytes(usable)
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/objects:bytes"}}
	return &heapGuard{
		shortBytes: usable - reserve, exhaustedBytes: usable - reserve/3*2, stepBytes: reserve / 8, start: time.Now(), collect: runtime.GC,
		readHeap: func() (live, withGarbage int64) {
			metrics.Read(samples)
			return int64(samples[0].Value.Uint64()), int64(samples[1].Value.Uint64())
		},
	}
}

// exceeds reports whether the live heap is larger than level bytes.
func (g *heapGuard) exceeds(level int64) bool {
	g.sampleIfDue()
	if g.liveBytes.Load() <= level && !g.isOutrun.Load() {
		return false
	}
	g.mu.Lock()
	if g.liveBytes.Load() > level && !time.Now().Before(g.recheckAt) {
		g.startCollectionLocked()
	}
	collected := g.collected
	g.mu.Unlock()
	if collected != nil {
		select {
		case <-collected:
		case <-time.After(maxCollectionWait):
		}
	}
	return g.liveBytes.Load() > level
}

// sampleIfDue reads the size of the heap, and starts a collection if it may have grown too much.
func (g *heapGuard) sampleIfDue() {
	now, due := int64(time.Since(g.start)), g.nextSample.Load()
	if now < due || !g.nextSample.CompareAndSwap(due, now+int64(sampleInterval)) {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	live, withGarbage := g.readHeap()
	g.liveBytes.Store(live)
	if excess := withGarbage - max(g.shortBytes, live+g.stepBytes); excess > 0 {
		g.isOutrun.Store(excess > g.stepBytes)
		g.startCollectionLocked()
	}
}

// startCollectionLocked starts a collection, unless one is running.
func (g *heapGuard) startCollectionLocked() {
	if g.collected != nil {
		return
	}
	g.collected = make(chan struct{})
	g.collections.Go("measure the heap", func() {
		began := time.Now()
		g.collect()
		g.mu.Lock()
		defer g.mu.Unlock()
		live, _ := g.readHeap()
		g.liveBytes.Store(live)
		g.isOutrun.Store(false)
		g.recheckAt = time.Now().Add(max(minRecheckInterval, recheckDivisor*time.Since(began)))
		close(g.collected)
		g.collected = nil
	})
}
