package memlimit

import (
	"testing"
	"testing/synctest"
	"time"
)

const mib = 1 << 20

// fakeHeap is a heap whose live size, like the runtime's, is known only after a collection.
type fakeHeap struct {
	used, garbage, measured int64
	collections             int
}

// guardFakeHeap installs the guard of a container of 256 MiB for one test.
func guardFakeHeap(t *testing.T) *fakeHeap {
	h, g := new(fakeHeap), newHeapGuard(usableBytes(256*mib))
	g.readHeap = func() heapSize { return heapSize{live: h.measured, withGarbage: h.used + h.garbage} }
	g.collect = func() {
		<-time.After(time.Millisecond)
		h.measured, h.garbage = h.used, 0
		h.collections++
	}
	guard.Store(g)
	t.Cleanup(func() {
		g.collections.Wait()
		guard.Store(nil)
	})
	return h
}

// pass lets time pass, and any collection that is due end.
func pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func TestGuardNoticesGrowthAndPurge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := guardFakeHeap(t)
		for _, level := range []struct {
			isReached func() bool
			from, to  int64
		}{{IsShort, 184 * mib, 192 * mib}, {func() bool { return IsExhausted(0) }, 199 * mib, 208 * mib}} {
			for !level.isReached() && h.used <= level.to {
				pass(sampleInterval)
				h.used += mib
			}
			if h.used < level.from || h.used > level.to {
				t.Errorf("refuses at %d MiB, want %d to %d", h.used/mib, level.from/mib, level.to/mib)
			}
		}
		pass(sampleInterval)
		h.used, h.garbage = 10*mib, h.used-10*mib
		pass(minRecheckInterval)
		if IsShort() {
			t.Error("still refuses after a purge")
		}
	})
}

func TestGuardIgnoresGarbage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := guardFakeHeap(t)
		h.used = 20 * mib
		for range 1000 {
			pass(sampleInterval)
			h.garbage += mib
			if IsShort() {
				t.Fatalf("refuses with %d MiB of garbage", h.garbage/mib)
			}
		}
		pass(sampleInterval)
		if h.collections < 5 || h.collections > 10 {
			t.Errorf("%d collections for 1000 MiB of garbage, want about 8", h.collections)
		}
	})
}

func TestSizes(t *testing.T) {
	var b Share
	b.Add(10 * mib)
	defer b.Add(-10 * mib)
	if Cap(32*mib, 128) != 32*mib || b.Free() != None || storableBytes(None, None) < 1<<60 {
		t.Error("a process without a limit is limited")
	}
	SizeBuffers(256 * mib)
	defer SizeBuffers(None)
	if got := [...]int64{int64(Cap(32*mib, 128)), int64(Cap(mib, 128)), b.Free()}; got != [...]int64{2 * mib, mib, 74 * mib} {
		t.Errorf("a large buffer, a small buffer and the free budget: %v", got)
	}
	for container, want := range map[int64]int64{64: 33, 256: 161, 1024: 673, 8192: 6387} {
		if got := storableBytes(container*mib, None) / mib; got != want {
			t.Errorf("a container of %d MiB offers %d MiB, want %d", container, got, want)
		}
	}
}
