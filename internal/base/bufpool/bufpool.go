// Package bufpool is a pool of byte blocks in four sizes. The smallest has space for a few control lines, and the
// largest for everything that a publisher writes to one receiver after a full read. Blocks contain no pointers, so
// the garbage collector does not scan them.
package bufpool

// Hot path.

import "sync"

// The capacities of pooled blocks, in bytes.
const (
	Small  = 512
	Medium = 4 << 10
	Large  = 64 << 10
	Full   = 160 << 10
)

// The pools keep pointers to arrays: a slice would be boxed, and so allocated,
// at each Put.
var (
	small  = sync.Pool{New: func() any { return new([Small]byte) }}
	medium = sync.Pool{New: func() any { return new([Medium]byte) }}
	large  = sync.Pool{New: func() any { return new([Large]byte) }}
	full   = sync.Pool{New: func() any { return new([Full]byte) }}
)

// Get returns a block of length size. Its capacity is the smallest pooled size that fits, or exactly size if size
// exceeds Full. The block is not zeroed.
func Get(size int) []byte {
	switch {
	case size <= Small:
		return small.Get().(*[Small]byte)[:size]
	case size <= Medium:
		return medium.Get().(*[Medium]byte)[:size]
	case size <= Large:
		return large.Get().(*[Large]byte)[:size]
	case size <= Full:
		return full.Get().(*[Full]byte)[:size]
	default:
		return make([]byte, size)
	}
}

// Put returns a block from Get to the pool; nothing may use it afterwards. Slices of
// other capacities (nil, an oversized block, the rest of a block) are ignored.
func Put(b []byte) {
	switch cap(b) {
	case Small:
		small.Put((*[Small]byte)(b[:Small]))
	case Medium:
		medium.Put((*[Medium]byte)(b[:Medium]))
	case Large:
		large.Put((*[Large]byte)(b[:Large]))
	case Full:
		full.Put((*[Full]byte)(b[:Full]))
	}
}
