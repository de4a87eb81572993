package backup

import (
	"fmt"
	"sync/atomic"
)

// PoolBytes is the memory that all restores of a server may hold together.
const PoolBytes = 1 << 30

// ErrNoMemory means that the restores of a server have reached PoolBytes.
var ErrNoMemory = fmt.Errorf("the restores on this server need more than %d MiB of memory together: "+
	"retry when the others have ended, or back up the stream without its consumers", PoolBytes>>20)

// Pool counts the memory of a server's restores. The zero value is ready for concurrent use.
type Pool struct{ bytes atomic.Int64 }

// Share is one restore's part of a pool.
type Share struct {
	pool  *Pool
	bytes int64
}

// NewShare returns an empty share, which the caller has to release.
func (p *Pool) NewShare() *Share { return &Share{pool: p} }

// Resize sets the size of the share in bytes, or returns ErrNoMemory and leaves it as it is.
func (s *Share) Resize(bytes int64) error {
	for {
		used, more := s.pool.bytes.Load(), bytes-s.bytes
		if more > PoolBytes-used {
			return ErrNoMemory
		}
		if more == 0 || s.pool.bytes.CompareAndSwap(used, used+more) {
			s.bytes = bytes
			return nil
		}
	}
}

// Release returns all of the share to the pool.
func (s *Share) Release() {
	s.pool.bytes.Add(-s.bytes)
	s.bytes = 0
}
