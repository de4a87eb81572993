package jetstream

import (
	"runtime/debug"
	"runtime/metrics"
	"sync/atomic"

	"github.com/midge-nats/midge/internal/base/group"
)

// memoryReleaser returns memory to the operating system a few seconds after a burst of allocations, such as a mirror's
// catch-up. Without it, an idle server would keep that memory for a long time: the Go runtime collects garbage only
// when the heap has doubled or after two minutes, and then releases pages slowly.
type memoryReleaser struct {
	samples           [4]metrics.Sample
	allocated         uint64 // total bytes allocated by the process, as of the last sample
	baselineHeapBytes uint64 // smallest heap size since memory was last released, in bytes
	baselineIsStale   bool   // memory has been released since the last sample
	peakAllocBytes    uint64 // most bytes allocated between two samples, since the last burst's memory was released
	releasesLeft      int    // how many more times memory is to be released after the last burst
	releasedEarly     bool   // the process was still allocating when memory was last released

	// releases runs the goroutines that call debug.FreeOSMemory. Shutdown does not wait for them, because they finish
	// on their own and do not use the server's state.
	releases group.Group
}

const (
	// minHeapGrowth is how much the heap must have grown, in bytes, before memory is released. A large heap must also
	// have grown by a quarter, since collecting it takes longer.
	minHeapGrowth = 32 << 20
	// These constants define the end of a burst of allocations. The burst is over when the bytes allocated between two
	// samples drop to quietAllocBytes, or to the burst's peak divided by quietPeakDivisor. The second condition is for
	// a server that keeps allocating for other work. A steady load meets neither condition.
	quietAllocBytes  = 2 << 20
	quietPeakDivisor = 4
	// releasesPerBurst is how many times memory is released after a burst. Once is not enough, because pools, caches
	// and streams each drop their buffers only after they have been idle for a while.
	releasesPerBurst = 4
)

// releasingMemory is set while memory is being released. All servers of a process share one heap.
var releasingMemory atomic.Bool

// releaseIfDue samples the heap, and starts to release memory if that is due. It is called about once a second. The
// release runs in the background: in a busy process it can take seconds, and must not delay syncs or a shutdown.
func (g *memoryReleaser) releaseIfDue() {
	if releasingMemory.Load() {
		return
	}
	allocated, held := g.readHeap()
	if g.baselineIsStale {
		g.baselineHeapBytes = held
	}
	g.baselineIsStale = g.sampleHeap(allocated, held)
	if g.baselineIsStale && !releasingMemory.Swap(true) {
		g.releases.Go("release memory", func() {
			defer releasingMemory.Store(false)
			debug.FreeOSMemory()
		})
	}
}

// readHeap returns the total number of bytes allocated so far, and the current size of the heap.
func (g *memoryReleaser) readHeap() (allocated, held uint64) {
	s := &g.samples
	s[0].Name, s[1].Name = "/gc/heap/allocs:bytes", "/memory/classes/heap/objects:bytes"
	s[2].Name, s[3].Name = "/memory/classes/heap/unused:bytes", "/memory/classes/heap/free:bytes"
	metrics.Read(s[:])
	return s[0].Value.Uint64(), s[1].Value.Uint64() + s[2].Value.Uint64() + s[3].Value.Uint64()
}

// sampleHeap records one sample of the heap, and reports whether to release memory now.
func (g *memoryReleaser) sampleHeap(allocated, held uint64) bool {
	fresh := allocated - g.allocated
	g.peakAllocBytes = max(g.peakAllocBytes, fresh)
	g.allocated, g.baselineHeapBytes = allocated, min(g.baselineHeapBytes, held)
	// Schedule releases of memory if the heap has grown enough. Also schedule them if the process is idle now but was
	// still allocating during the last release, because that release may have left unused memory in the heap.
	if held > g.baselineHeapBytes+max(minHeapGrowth, g.baselineHeapBytes/4) || (g.releasedEarly && fresh <= quietAllocBytes) {
		g.releasesLeft, g.releasedEarly = releasesPerBurst, false
	}
	if fresh > max(quietAllocBytes, g.peakAllocBytes/quietPeakDivisor) || g.releasesLeft == 0 {
		return false
	}
	g.releasesLeft--
	if g.releasesLeft == 0 {
		g.peakAllocBytes, g.releasedEarly = 0, fresh > quietAllocBytes
	}
	return true
}
