// Package bufpool is a pool of byte blocks in four sizes. The smallest holds a few protocol control lines. The largest
// is big enough for all the messages that one read from a publisher can produce for one receiver. Blocks contain no
// pointers, so the garbage collector does not scan them.
package bufpool

// This file is on the hot path of message handling.

import "sync"

// The capacities of pooled blocks, in bytes.
const (
	Small  = 512
	Medium = 4 << 10
	Large  = 64 << 10
	Huge   = 160 << 10
)

// The pools hold pointers to arrays, because putting a slice into a sync.Pool would allocate each time.
var (
	small  = sync.Pool{New: func() any { return new([Small]byte) }}
	medium = sync.Pool{New: func() any { return new([Medium]byte) }}
	large  = sync.Pool{New: func() any { return new([Large]byte) }}
	huge   = sync.Pool{New: func() any { return new([Huge]byte) }}
)

// Read buffers for large messages grow by doubling, and shrink again after the message. These pools hold such blocks,
// as *[]byte. A fresh block costs a page fault for every 4 KiB.
var oversized = map[int]*sync.Pool{256 << 10: {}, 512 << 10: {}, 1 << 20: {}, 2 << 20: {}}

// Get returns a block of length size. Its capacity is the smallest pooled size that fits, or exactly size if size
// exceeds Huge. The block is not zeroed.
func Get(size int) []byte {
	switch {
	case size <= Small:
		return small.Get().(*[Small]byte)[:size]
	case size <= Medium:
		return medium.Get().(*[Medium]byte)[:size]
	case size <= Large:
		return large.Get().(*[Large]byte)[:size]
	case size <= Huge:
		return huge.Get().(*[Huge]byte)[:size]
	}
	if pool := oversized[size]; pool != nil {
		if b, ok := pool.Get().(*[]byte); ok {
			return *b
		}
	}
	return make([]byte, size)
}

// Put returns a block that was obtained from Get to the pool. The block must not be used afterwards. Put ignores a
// slice whose capacity is not a pooled size, such as nil or the tail of a block.
func Put(b []byte) {
	switch cap(b) {
	case Small:
		small.Put((*[Small]byte)(b[:Small]))
	case Medium:
		medium.Put((*[Medium]byte)(b[:Medium]))
	case Large:
		large.Put((*[Large]byte)(b[:Large]))
	case Huge:
		huge.Put((*[Huge]byte)(b[:Huge]))
	default:
		if pool := oversized[cap(b)]; pool != nil {
			pool.Put(new(b[:cap(b)]))
		}
	}
}
