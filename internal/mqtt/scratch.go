package mqtt

// This file is on the hot path of message handling.

import "sync"

// maxScratchBytes is the capacity above which a scratch buffer is not reused.
const maxScratchBytes = 16 << 10

// scratch is a reusable buffer for subjects and headers that are copied before it is released. It does not belong to a
// connection, so that an idle one needs no memory for it.
type scratch struct{ bytes []byte }

var scratchPool = sync.Pool{New: func() any { return new(scratch) }}

// borrowScratch returns an empty buffer.
func borrowScratch() *scratch { return scratchPool.Get().(*scratch) }

// release gives s back. Its bytes must not be used afterwards.
func (s *scratch) release() {
	s.bytes = s.bytes[:0]
	if cap(s.bytes) <= maxScratchBytes {
		scratchPool.Put(s)
	}
}
