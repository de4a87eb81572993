package monitor

import (
	"bytes"
	"os"
	"runtime"
	"strconv"
	"sync"
	"time"
)

// residentBytes returns the resident memory of the process. If the operating system does not report it, the result is
// the memory that the Go runtime has obtained from the system.
func residentBytes() int64 {
	if text, err := os.ReadFile("/proc/self/statm"); err == nil {
		if f := bytes.Fields(text); len(f) > 1 {
			if pages, err := strconv.ParseInt(string(f[1]), 10, 64); err == nil {
				return pages * int64(os.Getpagesize())
			}
		}
	}
	var ms runtime.MemStats
	runtime.ReadMemStats(&ms)
	return int64(ms.Sys)
}

// cpuMeter measures the CPU usage of the process between two readings, in percent of one CPU.
type cpuMeter struct {
	mu          sync.Mutex
	lastReadAt  time.Time
	lastCPUTime time.Duration
	lastPercent float64
}

// minCPUInterval is the shortest interval over which CPU usage is measured. A reading that comes sooner returns the
// previous value.
const minCPUInterval = 100 * time.Millisecond

func (c *cpuMeter) percent(now time.Time) float64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	used := processorTime()
	if passed := now.Sub(c.lastReadAt); passed >= minCPUInterval {
		if !c.lastReadAt.IsZero() {
			c.lastPercent = float64((used-c.lastCPUTime)*1000/passed) / 10
		}
		c.lastReadAt, c.lastCPUTime = now, used
	}
	return c.lastPercent
}
