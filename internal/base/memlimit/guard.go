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

// IsShort reports whether kept data leaves no more of the container's memory than the server needs to work with. Memory
// streams must then refuse messages. It may wait for a collection, which slows down the caller.
func IsShort() bool {
	g := guard.Load()
	return g != nil && g.exceeds(&g.keptBytes, g.shortBytes)
}

// IsExhausted is like IsShort, but for the higher level at which file streams must refuse messages too, because their
// indexes and message IDs take memory. It counts the queues too, and spikeBytes, which the caller may need briefly.
func IsExhausted(spikeBytes int64) bool {
	g := guard.Load()
	return g != nil && g.exceeds(&g.dataBytes, g.exhaustedBytes-spikeBytes)
}

// IsFull is like IsShort, but tells whether to refuse a new connection, subscription, consumer or the like. One of many
// of its kind is refused before file streams have to refuse messages. One of few is refused only after that, so that
// users can still come to read and purge the streams. Queues count too, because they may have taken all that was free.
func IsFull(isOneOfMany bool) bool {
	g := guard.Load()
	switch {
	case g == nil:
		return false
	case isOneOfMany:
		return g.exceeds(&g.keptBytes, g.exhaustedBytes-g.stepBytes*5/2) || g.exceeds(&g.dataBytes, g.exhaustedBytes)
	}
	return g.exceeds(&g.keptBytes, g.fewBytes) || g.exceeds(&g.dataBytes, g.fewBytes+g.stepBytes)
}

// reservedBytes is the sum of all reservations.
var reservedBytes atomic.Int64

// Reservation is memory that its owner will need at times, and cannot do without. It counts as kept data. The zero
// value is empty. The owner guards it.
type Reservation struct{ bytes int64 }

// Set changes the size of the reservation.
func (r *Reservation) Set(n int64) {
	if n != r.bytes {
		reservedBytes.Add(n - r.bytes)
		r.bytes = n
	}
}

// reserveBytes returns the part of the usable memory that is kept for queues, garbage and the copy of a growing index.
func reserveBytes(usable int64) int64 {
	return max(usable/8, min(usable/5, 256<<20), min(usable/3, 40<<20))
}

// heapGuard tracks the size of the live heap. That size is known only after a collection, and the runtime lets the heap
// double between two. So near the limit the guard starts one whenever the heap has grown by stepBytes. It works only
// when it is asked, so an idle server does not wake up for it.
type heapGuard struct {
	// Immutable after construction.
	shortBytes, exhaustedBytes, stepBytes int64
	start                                 time.Time
	readHeap                              func() heapSize // called with mu held
	fewBytes                              int64           // the level for IsFull(false)
	collect                               func()
	collections                           group.Group

	nextSample atomic.Int64 // time since start
	recheckAt  atomic.Int64 // time since start
	dataBytes  atomic.Int64 // the live heap and what is in use besides, without diagnostic records
	keptBytes  atomic.Int64 // dataBytes without the queues
	// peakQueuedBytes is the most that the queues have held since the guard's last collection; see hasDrained.
	peakQueuedBytes atomic.Int64
	isOutrun        atomic.Bool // the heap has grown by another step during the collection

	mu        sync.Mutex    // guards the fields below
	collected chan struct{} // closed when the guard's collection ends; nil if none is running
	// What the last collection found alive, and what was charged at that time.
	liveBytes, recordBytes, queuedBytes int64
	// leaveToKernel lowers the collector's limit by the given bytes. It is nil once the guard has been replaced.
	leaveToKernel func(int64)
	kernelBytes   int64 // its last argument
}

// heapSize is a reading of the runtime's memory, in bytes. Only a collection changes live. besides is what
// is in use outside the heap, such as stacks.
type heapSize struct{ live, withGarbage, besides int64 }

func newHeapGuard(usable int64) *heapGuard {
	reserve := reserveBytes(usable)
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"}}
	g := &heapGuard{
		shortBytes: usable - reserve, exhaustedBytes: usable - reserve/3*2, stepBytes: reserve / 8, start: time.Now(), collect: runtime.GC,
		readHeap: func() heapSize {
			metrics.Read(samples)
			return heapSize{live: int64(samples[0].Value.Uint64()), withGarbage: int64(samples[1].Value.Uint64()), besides: int64(samples[2].Value.Uint64())}
		},
	}
	g.leaveRoomForFew(0, usable)
	return g
}

// leaveRoomForFew sets fewBytes. keptBytes may be beyond the other levels already, if the limit has been lowered. Users
// must then still be able to come and purge.
func (g *heapGuard) leaveRoomForFew(keptBytes, usable int64) {
	g.fewBytes = min(max(g.exhaustedBytes, keptBytes)+g.stepBytes*2, usable+g.stepBytes*2)
}

// exceeds reports whether size, which is one of the guard's measurements, is larger than level bytes.
func (g *heapGuard) exceeds(size *atomic.Int64, level int64) bool {
	g.sampleIfDue()
	if size.Load() > level {
		g.recheck()
	} else if !g.isOutrun.Load() {
		return false
	}
	g.mu.Lock()
	collected := g.collected
	g.mu.Unlock()
	if collected != nil {
		select {
		case <-collected:
		case <-time.After(maxCollectionWait):
		}
	}
	return size.Load() > level
}

// recheck starts a collection, unless the last one is recent. Its caller is about to refuse something.
func (g *heapGuard) recheck() {
	due := g.recheckAt.Load()
	if (int64(time.Since(g.start)) >= due || g.hasDrained()) && due != None && g.recheckAt.CompareAndSwap(due, None) {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.startCollectionLocked()
	}
}

// hasDrained reports whether the queues have shrunk much. Their buffers may then have been measured as kept data.
func (g *heapGuard) hasDrained() bool {
	return g.peakQueuedBytes.Load()-queuedBytes.Load() > g.stepBytes
}

// sampleIfDue reads the size of the heap, and starts a collection if it may have grown too much.
func (g *heapGuard) sampleIfDue() {
	now, due := int64(time.Since(g.start)), g.nextSample.Load()
	if now < due || !g.nextSample.CompareAndSwap(due, now+int64(sampleInterval)) {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	h := g.measureLocked()
	if excess := h.withGarbage - max(g.shortBytes-h.besides, h.live+g.stepBytes); excess > 0 {
		g.isOutrun.Store(excess > g.stepBytes)
		g.startCollectionLocked()
	}
}

// measureLocked reads the size of the heap, and brings the measurements up to date.
func (g *heapGuard) measureLocked() heapSize {
	h := g.readHeap()
	if h.live != g.liveBytes {
		g.liveBytes = h.live
		g.recordBytes, g.queuedBytes = tables.bytes.Load(), queuedBytes.Load()
	}
	g.peakQueuedBytes.Store(max(g.peakQueuedBytes.Load(), queuedBytes.Load()))
	socketBuffers := socketBufferBytes.Load()
	kernel := countKernelBytes() + socketBuffers
	if change := kernel - g.kernelBytes; g.leaveToKernel != nil && max(change, -change) > g.stepBytes/4 {
		g.kernelBytes = kernel
		g.leaveToKernel(kernel)
	}
	h.besides += kernel + reservedBytes.Load()
	data := h.live + h.besides - g.recordBytes
	g.dataBytes.Store(data)
	g.keptBytes.Store(data - g.queuedBytes - socketBuffers)
	shedIfDue()
	return h
}

// startCollectionLocked starts a collection, unless one is running.
func (g *heapGuard) startCollectionLocked() {
	if g.collected != nil {
		return
	}
	g.collected = make(chan struct{})
	g.collections.Go("measure the heap", func() {
		began := time.Now()
		if g.hasDrained() {
			g.peakQueuedBytes.Store(0)
			g.collect() // the buffers are in a pool, which outlasts one collection
		}
		g.collect()
		g.mu.Lock()
		defer g.mu.Unlock()
		g.measureLocked()
		g.isOutrun.Store(false)
		g.recheckAt.Store(int64(time.Since(g.start) + max(minRecheckInterval, recheckDivisor*time.Since(began))))
		close(g.collected)
		g.collected = nil
	})
}
