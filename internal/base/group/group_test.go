package group

import (
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestGroupWaitsForAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Group
		stop := make(chan struct{})
		for range 3 {
			g.Go("read", func() { <-stop })
		}
		g.Go("accept", func() {
			<-stop
			g.Go("late", func() { <-time.After(time.Hour) }) // fake time
		})
		synctest.Wait()
		if got, want := g.RunningNames(), []string{"accept", "read x 3"}; !slices.Equal(got, want) {
			t.Errorf("Running() = %q, want %q", got, want)
		}
		begin := time.Now()
		close(stop)
		g.Wait()
		if got := time.Since(begin); got != time.Hour {
			t.Errorf("waited %v, want the hour of the goroutine started meanwhile", got)
		}
		if got := g.String(); got != "nothing running" {
			t.Errorf("afterwards: %s", got)
		}
	})
}

func TestGroupCountsAbortedGoroutines(t *testing.T) {
	var g Group
	g.Go("aborted", func() { runtime.Goexit() })
	g.Wait()
	if got := g.RunningNames(); len(got) != 0 {
		t.Errorf("Running() = %q, want none", got)
	}
}

// Go may be called while another goroutine is in Wait, even when the group is briefly empty. This causes no data race
// or panic, and the final Wait waits for every goroutine.
func TestGroupGoDuringWait(t *testing.T) {
	var g Group
	var ran atomic.Int32
	var starters sync.WaitGroup
	for range 4 {
		starters.Go(func() {
			for range 200 {
				g.Go("x", func() { ran.Add(1) })
			}
		})
	}
	for range 50 {
		g.Wait()
	}
	starters.Wait()
	g.Wait()
	if got := ran.Load(); got != 800 {
		t.Errorf("%d of 800 had ended when Wait returned", got)
	}
}

func BenchmarkGo(b *testing.B) {
	var g Group
	b.ReportAllocs()
	for b.Loop() {
		g.Go("bench", func() {})
	}
	g.Wait()
}
