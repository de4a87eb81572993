package core

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// The owner processes a short batch alone, and helpers share a long one. The synctest clock counts only the simulated
// work, so the test can model more processors than the machine has.
func TestLongBatchesAreShared(t *testing.T) {
	for _, c := range []struct {
		processors, items int
		each              time.Duration
		atLeast, atMost   float64 // bounds for the speedup over one processor
	}{
		{1, 1000, 10 * time.Microsecond, 1, 1},
		{2, 90, 10 * time.Microsecond, 1, 1}, // no helper: the second processor is left for the receivers
		{2, 1000, 10 * time.Microsecond, 1.7, 2},
		{4, 1000, 10 * time.Microsecond, 3, 4},
		{16, 10, 3 * time.Microsecond, 1, 1},  // finished before a helper would be started
		{16, 8, 100 * time.Microsecond, 2, 8}, // few items, but slow ones
		{16, 1000, 10 * time.Microsecond, 10, 16},
	} {
		t.Run(fmt.Sprintf("%d processors, %d of %v", c.processors, c.items, c.each), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var helpers sync.WaitGroup
				done := make([]int, c.items)
				w := newParallelBatch(c.processors, helpers.Go, func(item int) {
					<-time.After(c.each)
					done[item]++
				})
				for range 3 { // batches
					began := time.Now()
					for item := range c.items {
						w.Do(item)
					}
					w.Finish()
					helpers.Wait()
					faster := float64(time.Duration(c.items)*c.each) / float64(time.Since(began))
					if faster < c.atLeast || faster > c.atMost {
						t.Errorf("%.1f times as fast as one processor, want %g to %g", faster, c.atLeast, c.atMost)
					}
				}
				for item, times := range done {
					if times != 3 {
						t.Errorf("item %d was done %d times in 3 batches", item, times)
					}
				}
			})
		})
	}
}
