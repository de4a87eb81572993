package meter

import (
	"sync/atomic"

	"github.com/midge-nats/midge/internal/base/memlimit"
)

// The memory of a server's meters, beyond what each connection gets for free. A memory limit lowers both.
const (
	maxFlowBytes   = 6 << 20
	maxBucketBytes = 2 << 20
	limitDivisor   = 64
)

// About what the parts of a meter take.
const (
	flowBytes     = 448
	interestBytes = 64
	timeBytes     = 32
	bucketBytes   = 272
)

// Budget is the memory of all meters of a server. The zero value is ready, and it is safe for concurrent use.
type Budget struct {
	// Wake is called when a meter begins to count after a Take. It must not block, and may be nil.
	Wake func()

	flows, buckets atomic.Int64
	lacksMemory    atomic.Bool
}

// SetLacksMemory sets whether the server is short of memory. The meters then grow only by what each gets for free. They
// cannot ask for themselves, because the answer may wait for a garbage collection.
func (b *Budget) SetLacksMemory(lacks bool) { b.lacksMemory.Store(lacks) }

// Bytes returns how much is in use.
func (b *Budget) Bytes() int { return int(b.flows.Load() + b.buckets.Load()) }

// share is an account's part of one of the sums of a Budget.
type share struct {
	all   *atomic.Int64
	own   atomic.Int64
	limit int
}

func (s *share) add(n int) {
	s.all.Add(int64(n))
	s.own.Add(int64(n))
}

// hasRoom reports whether the account may take n more bytes of the given limit. It gets at most three quarters of what
// the others leave, so that it cannot starve them.
func (s *share) hasRoom(n, limit int) bool {
	free := int64(limit-n) - s.all.Load()
	return s.own.Load() < 3*free
}

func (s *share) capacity() int { return memlimit.Cap(s.limit, limitDivisor) }
