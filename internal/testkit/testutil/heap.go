package testutil

import "runtime"

// LiveHeapBytes returns the size of the heap without its garbage and its pools. No other test may run meanwhile.
func LiveHeapBytes() int {
	runtime.GC()
	runtime.GC() // a sync.Pool outlasts one collection
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}
