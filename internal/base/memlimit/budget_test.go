package memlimit

import (
	"sync"
	"testing"
	"testing/synctest"
)

// limitTo256MiB gives one test the budget of such a container, with a fake heap.
func limitTo256MiB(t *testing.T) *fakeHeap {
	SizeBuffers(usableBytes(256 * mib))
	t.Cleanup(func() { SizeBuffers(None) })
	h := guardFakeHeap(t)
	t.Cleanup(tables.shedders.Wait)
	return h
}

// keep makes the heap hold n bytes, and has them measured.
func (h *fakeHeap) keep(n int64) {
	h.used, h.measured = n, n
	pass(sampleInterval)
	guard.Load().sampleIfDue()
	pass(2 * shedInterval)
}

func fillShare(s *Share) (gotMiB int64) {
	for s.TryAdd(mib) {
		gotMiB++
	}
	return gotMiB
}

// Each kind of queue leaves space for the next, and together they have what the kept data leaves.
func TestSharesDivideWhatIsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := limitTo256MiB(t)
		for _, c := range []struct {
			keptMiB int64
			want    [4]int64
		}{{20, [...]int64{152, 19, 2, 1}}, {100, [...]int64{82, 10, 1, 1}}, {200, [...]int64{12, 2, 1, 1}}, {20, [...]int64{152, 19, 2, 1}}} {
			h.keep(c.keptMiB * mib)
			var shares [4]Share
			var got [4]int64
			for i := range shares {
				got[i] = fillShare(&shares[i])
			}
			if got != c.want {
				t.Errorf("beside %d MiB, the shares get %v MiB, want %v", c.keptMiB, got, c.want)
			}
			for i := range shares {
				shares[i].Close()
				shares[i].Add(-mib) // a late refund
			}
			if n := queuedBytes.Load(); n != 0 {
				t.Fatalf("closed shares hold %d bytes", n)
			}
			pass(sampleInterval)
		}
	})
}

// fakeTable is a table of diagnostic records that sheds exactly what it is asked to.
type fakeTable struct {
	mu sync.Mutex
	Records
}

func newFakeTable(t *testing.T, size int64) *fakeTable {
	f := new(fakeTable)
	f.Shed = f.resize
	f.resize(size)
	t.Cleanup(func() { f.resize(0) })
	return f
}

func (f *fakeTable) resize(size int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.Set(size)
}

func TestBusyTablesAreShedBeforeQuietOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limitTo256MiB(t)
		quiet := newFakeTable(t, mib/4)
		busy := []*fakeTable{newFakeTable(t, 10*mib), newFakeTable(t, 40*mib)}
		pass(2 * shedInterval)
		got := [...]int64{quiet.bytes.Load() * 4 / mib, busy[0].bytes.Load() / mib, busy[1].bytes.Load() / mib}
		if got != [...]int64{1, 5, 5} || !MayRecord() {
			t.Errorf("the quiet table has %d quarters of a MiB, and the busy ones %v MiB", got[0], got[1:])
		}
	})
}

// Records make way for queues and for kept data, and never cause a refusal.
func TestRecordsGoFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := limitTo256MiB(t)
		table := newFakeTable(t, 14*mib)
		h.keep(30 * mib)
		if n := table.bytes.Load(); n != 14*mib {
			t.Fatalf("%d bytes are left although memory is free", n)
		}
		var first, second Share
		if got := fillShare(&first) + fillShare(&second); got != 175 {
			t.Errorf("beside records, queues get %d MiB", got)
		}
		pass(2 * shedInterval)
		if n := table.bytes.Load(); n > 6*mib {
			t.Errorf("beside full queues, %d bytes are left", n)
		}
		first.Close()
		second.Close()

		table.resize(14 * mib)
		h.keep((183 + 14) * mib)
		if IsShort() || IsFull(true) {
			t.Error("data is refused for the sake of records")
		}
		if n := table.bytes.Load(); n == 0 || n > 2*mib || CapRecords(64*mib) > mib {
			t.Errorf("beside much data, %d bytes are left, and a table may have %d", n, CapRecords(64*mib))
		}
		h.keep(30 * mib)
		if CapRecords(64*mib) < 3*mib {
			t.Errorf("after a purge, a table may have %d bytes", CapRecords(64*mib))
		}
	})
}

// A flood of newcomers is stopped before file streams refuse messages, and streams do not lock their operator out.
func TestOrderOfRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := limitTo256MiB(t)
		for keptMiB, want := range map[int64][4]bool{
			180: {},
			185: {true},
			195: {true, true},
			205: {true, true, true},
			215: {true, true, true, true},
		} {
			h.keep(keptMiB * mib)
			if got := [...]bool{IsShort(), IsFull(true), IsExhausted(0), IsFull(false)}; got != want {
				t.Errorf("with %d MiB, memory streams, one of many, file streams and one of few are refused: %v", keptMiB, got)
			}
		}
	})
}

// After the limit has been lowered below what is kept, an operator can still connect, to purge.
func TestLoweredLimitLeavesRoomForFew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := limitTo256MiB(t)
		guard.Load().leaveRoomForFew(215*mib, usableBytes(256*mib))
		for keptMiB, want := range map[int64][2]bool{215: {true}, 230: {true, true}} {
			h.keep(keptMiB * mib)
			if got := [...]bool{IsFull(true), IsFull(false)}; got != want {
				t.Errorf("with %d MiB, one of many and one of few are refused: %v", keptMiB, got)
			}
		}
	})
}

// Newcomers cannot take the memory that queues hold.
func TestQueuesCountAgainstNewcomers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := limitTo256MiB(t)
		var queue Share
		queue.Add(150 * mib)
		defer queue.Close()
		for _, c := range []struct {
			usedMiB int64
			want    [2]bool
		}{{195, [2]bool{}}, {205, [2]bool{true}}, {220, [2]bool{true, true}}} {
			h.keep(c.usedMiB * mib)
			if got := [...]bool{IsFull(true), IsFull(false)}; got != c.want {
				t.Errorf("with %d MiB, one of many and one of few are refused: %v", c.usedMiB, got)
			}
		}
	})
}

// Buffers that a queue has given back are no reason to refuse, although the last collection has found them alive.
func TestDrainedQueuesAreNotKeptData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := limitTo256MiB(t)
		var queue Share
		queue.Add(150 * mib)
		h.keep(190 * mib)
		guard.Load().recheck()
		pass(2 * sampleInterval)
		queue.Close()
		h.measured, h.used = 191*mib, 40*mib
		pass(sampleInterval)
		if IsShort() {
			t.Error("memory is still short")
		}
	})
}

func TestSocketsCountAsKeptData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := limitTo256MiB(t)
		var leftToKernel int64
		guard.Load().leaveToKernel = func(n int64) { leftToKernel = n }
		AddSockets(12_000)
		h.keep(140 * mib)
		if !IsFull(true) || leftToKernel != 12_000*socketBytes {
			t.Errorf("more connections are accepted, or the collector leaves %d bytes", leftToKernel)
		}
		AddSockets(-12_000)
		h.keep(140 * mib)
		if IsFull(true) || leftToKernel != 0 {
			t.Errorf("connections are still refused, or the collector leaves %d bytes", leftToKernel)
		}
	})
}
