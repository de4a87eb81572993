package backup

import (
	"errors"
	"sync"

	"github.com/midge-nats/midge/internal/base/memlimit"
)

// PoolBytes is the maximum memory that all concurrent restores on a server may use together. A memory limit lowers it.
const PoolBytes = 1 << 30

// ErrNoMemory means that the restores on this server would together use more than PoolBytes of memory.
var ErrNoMemory = errors.New("the restores on this server need more memory together than it has for them: " +
	"retry when the others have ended, or back up the stream without its consumers")

// MemoryPool tracks the memory that the restores on a server use. The zero value is an empty pool, and is safe for
// concurrent use.
type MemoryPool struct {
	mu    sync.Mutex // held to add to bytes
	bytes memlimit.Share
}

// MemoryReservation is the memory that one restore has reserved from a MemoryPool.
type MemoryReservation struct {
	pool  *MemoryPool
	bytes int64
}

// NewReservation returns an empty reservation, which the caller must release.
func (p *MemoryPool) NewReservation() *MemoryReservation { return &MemoryReservation{pool: p} }

// Resize sets the size of the reservation in bytes. If the pool would exceed PoolBytes, it returns ErrNoMemory and
// leaves the reservation unchanged.
func (s *MemoryReservation) Resize(bytes int64) error {
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	if more := bytes - s.bytes; more > PoolBytes-s.pool.bytes.Used() || !s.pool.bytes.TryAdd(more) {
		return ErrNoMemory
	}
	s.bytes = bytes
	return nil
}

// Release returns all of the reservation to the pool.
func (s *MemoryReservation) Release() {
	s.pool.bytes.Add(-s.bytes)
	s.bytes = 0
}
