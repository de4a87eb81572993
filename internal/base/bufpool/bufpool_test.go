package bufpool

import (
	"bytes"
	"testing"
)

func TestGetRoundsCapacityUpToPooledSize(t *testing.T) {
	for _, c := range []struct{ size, capacity int }{
		{0, Small}, {1, Small}, {Small, Small},
		{Small + 1, Medium}, {Medium, Medium},
		{Medium + 1, 5 << 10}, {7<<10 + 1, 8 << 10}, {8<<10 + 1, 10 << 10}, {Large, Large},
		{Large + 1, 80 << 10}, {Huge, Huge},
		{Huge + 1, 192 << 10}, {1 << 20, 1 << 20},
		{maxPooled, maxPooled}, {maxPooled + 1, maxPooled + 1},
	} {
		b := Get(c.size)
		if len(b) != c.size || cap(b) != c.capacity {
			t.Errorf("Get(%d): len %d cap %d, want cap %d", c.size, len(b), cap(b), c.capacity)
		}
		Put(b)
	}
}

func TestPutIgnoresUnpooledSizes(t *testing.T) {
	Put(nil)
	Put(make([]byte, 0, 100))
	Put(Get(Small)[10:]) // the tail of a block, whose capacity is not a pooled size
	for range 10 {
		if b := Get(1); cap(b) != Small {
			t.Fatalf("got a block of %d bytes", cap(b))
		}
	}
}

func TestPutTakesEmptiedBlocks(t *testing.T) {
	b := append(Get(0), "PING\r\n"...)
	Put(b[:0])
	if got := Get(Small); len(got) != Small {
		t.Errorf("len %d", len(got))
	}
}

func TestAllocs(t *testing.T) {
	if raceEnabled {
		t.Skip("the race detector makes sync.Pool drop blocks at random")
	}
	for _, size := range []int{Small, Medium, Large, Huge, 1_000_000} {
		Put(Get(size))
		if n := testing.AllocsPerRun(100, func() { Put(Get(size)) }); n != 0 {
			t.Errorf("%d bytes: %v allocations, want 0", size, n)
		}
	}
}

// Blocks are made from a pointer, so two capacities must never share a pool.
func TestEachPoolHasOneCapacity(t *testing.T) {
	var capacities [len(pools)]int
	for size := 0; size <= maxPooled; size += 127 {
		index, capacity := classOf(size)
		if capacity < size || (capacities[index] != 0 && capacities[index] != capacity) {
			t.Fatalf("size %d gets capacity %d from pool %d, which has %d", size, capacity, index, capacities[index])
		}
		capacities[index] = capacity
	}
}

func TestScratchBuffer(t *testing.T) {
	b := Append(nil, []byte("ab"), []byte("c"))
	if kept := Trim(b); len(kept) != 0 || cap(kept) != cap(b) {
		t.Errorf("a small buffer is trimmed to length %d and capacity %d", len(kept), cap(kept))
	}
	for range 12 {
		b = Append(b, b)
	}
	b = Grow(b, Huge)
	if !bytes.Equal(b, bytes.Repeat([]byte("abc"), 1<<12)) || cap(b)-len(b) < Huge {
		t.Errorf("length %d, capacity %d", len(b), cap(b))
	}
	b = Trim(b)
	if b != nil {
		t.Errorf("a large buffer keeps %d bytes", cap(b))
	}
}

func TestInternSharesEqualPayloads(t *testing.T) {
	source := make([]byte, MinInterned)
	first := Intern(source)
	source[9] = 1
	other := Intern(source)
	if first[9] != 0 || other[9] != 1 {
		t.Fatal("a copy has changed with its source")
	}
	copies := make(map[*byte]bool)
	for range 100 {
		copies[&Intern(source)[0]] = true
	}
	if len(copies) > 10 { // each garbage collection may add one
		t.Errorf("%d copies", len(copies))
	}
}

func BenchmarkGetPut(b *testing.B) {
	b.ReportAllocs()
	for b.Loop() {
		Put(Get(Medium))
	}
}
