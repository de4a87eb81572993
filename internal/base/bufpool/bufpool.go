// Package bufpool is a pool of byte blocks. Blocks contain no pointers, so the garbage collector does not scan them.
//
// It also keeps scratch buffers from staying as large as the largest message that they have seen: their owner fills
// them with Append, and calls Trim before it may become idle.
package bufpool

// This file is on the hot path of message handling.

import (
	"math/bits"
	"slices"
	"sync"
	"unsafe"
)

// Some capacities of pooled blocks, in bytes. Small holds a few protocol control lines. Huge holds all the messages
// that one read from a publisher can produce for one receiver. Above Medium there are four capacities for each power of
// two, so that at most a fifth of a block is wasted.
const (
	Small  = 512
	Medium = 4 << 10
	Large  = 64 << 10
	Huge   = 160 << 10

	maxPooled = Medium << numDoublings
)

const numDoublings = 10

// The pools hold the address of a block's first byte, because putting a slice into a sync.Pool would allocate each
// time.
var pools [2 + 4*numDoublings]sync.Pool

// classOf returns the index in pools and the capacity of the smallest block for size, which is at most maxPooled.
func classOf(size int) (index, capacity int) {
	switch {
	case size <= Small:
		return 0, Small
	case size <= Medium:
		return 1, Medium
	}
	const firstShift = 10 // the steps above Medium are 1 KiB
	shift := bits.Len(uint(size-1)) - 3
	steps := (size-1)>>shift + 1 // 5 to 8
	return 2 + 4*(shift-firstShift) + steps - 5, steps << shift
}

// Get returns a block of length size. Its capacity is the smallest pooled size that fits, or exactly size if there is
// none. The block is not zeroed.
func Get(size int) []byte {
	if size > maxPooled {
		return make([]byte, size)
	}
	index, capacity := classOf(size)
	if first, ok := pools[index].Get().(*byte); ok {
		return unsafe.Slice(first, capacity)[:size]
	}
	return make([]byte, size, capacity)
}

// Put gives a block to the pool. The block must not be used afterwards. Put ignores a slice whose capacity is not a
// pooled size, such as nil.
func Put(b []byte) {
	if cap(b) > maxPooled {
		return
	}
	if index, capacity := classOf(cap(b)); capacity == cap(b) {
		pools[index].Put(unsafe.SliceData(b))
	}
}

// Grow is like slices.Grow, but takes a buffer above Medium from the pool. If it replaces b, then b must not be used
// afterwards.
func Grow(b []byte, n int) []byte {
	if len(b)+n <= cap(b) {
		return b
	}
	grown := copyWithRoom(b, n)
	Put(b)
	return grown
}

// Append appends the parts to b, which grows as with Grow. A part may point into b.
func Append(b []byte, parts ...[]byte) []byte {
	n := 0
	for _, part := range parts {
		n += len(part)
	}
	old := b
	if len(b)+n > cap(b) {
		b = copyWithRoom(b, n)
	}
	for _, part := range parts {
		b = append(b, part...)
	}
	if cap(b) != cap(old) {
		Put(old)
	}
	return b
}

func copyWithRoom(b []byte, n int) []byte {
	if len(b)+n <= Medium {
		return slices.Grow(b, n)
	}
	return append(Get(len(b) + max(n, len(b)))[:0], b...)
}

// Trim empties a scratch buffer, whose contents must not be used afterwards. It gives a buffer above Medium to the
// pool, and then returns nil.
func Trim(b []byte) []byte {
	if cap(b) <= Medium {
		return b[:0]
	}
	Put(b)
	return nil
}
