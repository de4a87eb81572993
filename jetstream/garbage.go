package jetstream

import (
	"runtime/debug"
	"runtime/metrics"
)

// garbageCollector returns memory to the operating system a few seconds after a burst of allocations. The
// runtime collects only when the heap has doubled or after two minutes, and then releases pages slowly. Until
// then an idle server would keep all the memory that, say, a mirror needed to catch up.
type garbageCollector struct {
	samples           [4]metrics.Sample
	allocated         uint64 // total bytes allocated by the process, as of the last sample
	baselineHeapBytes uint64 // smallest heap size since memory was last released, in bytes
	peakAllocBytes    uint64 // most bytes allocated between two samples, since the last burst's memory was released
	releasesLeft      int    // how many more times memory is to be released after the last burst
	releasedEarly     bool   // the process was still allocating when memory was last released
}

const (
	// minHeapGrowth is how much the heap must have grown, in bytes, before memory is released. A large heap must also
	// have grown by a quarter, since collecting it takes longer.
	minHeapGrowth = 32 << 20
	// A burst is over when the bytes allocated between two samples drop to quietAllocBytes, or to 1/quietPeakDivisor of the
	// burst's peak. The second condition allows for the other work of a server. Under a steady load, a burst never
	// counts as over.
	quietAllocBytes  = 2 << 20
	quietPeakDivisor = 4
	// releasesPerBurst is how many times memory is released after a burst. Once is not enough, because pools, caches
	// and streams each drop their buffers only after they have been idle for a while.
	releasesPerBurst = 4
)

// collect samples the heap and releases memory if that is due. It is called about once a second.
func (g *garbageCollector) collect() {
	if g.isDue(g.readHeap()) {
		debug.FreeOSMemory()
		_, g.baselineHeapBytes = g.readHeap()
	}
}

// readHeap returns the total number of bytes allocated so far, and the current size of the heap.
func (g *garbageCollector) readHeap() (allocated, held uint64) {
	s := &g.samples
	s[0].Name, s[1].Name = "/gc/heap/allocs:bytes", "/memory/classes/heap/objects:bytes"
	s[2].Name, s[3].Name = "/memory/classes/heap/unused:bytes", "/memory/classes/heap/free:bytes"
	metrics.Read(s[:])
	return s[0].Value.Uint64(), s[1].Value.Uint64() + s[2].Value.Uint64() + s[3].Value.Uint64()
}

// isDue records one sample of the heap, and reports whether to release memory now.
func (g *garbageCollector) isDue(allocated, held uint64) bool {
	fresh := allocated - g.allocated
	g.peakAllocBytes = max(g.peakAllocBytes, fresh)
	g.allocated, g.baselineHeapBytes = allocated, min(g.baselineHeapBytes, held)
	// Schedule releases of memory if the heap has grown enough. Also schedule them if the process has now become quiet
	// but was still allocating at the last release, because that release may have left part of the burst's memory in
	// the heap.
	if held > g.baselineHeapBytes+max(minHeapGrowth, g.baselineHeapBytes/4) || g.releasedEarly && fresh <= quietAllocBytes {
		g.releasesLeft, g.releasedEarly = releasesPerBurst, false
	}
	if fresh > max(quietAllocBytes, g.peakAllocBytes/quietPeakDivisor) || g.releasesLeft == 0 {
		return false
	}
	if g.releasesLeft--; g.releasesLeft == 0 {
		g.peakAllocBytes, g.releasedEarly = 0, fresh > quietAllocBytes
	}
	return true
}
