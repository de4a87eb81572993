package jetstream

import (
	"math"
	"sync"
	"sync/atomic"
)

// A replicated message cannot be refused once it is in the log, and is written twice, to the journal
// and to its stream. So a cluster member looks at the free space before it takes messages.

const (
	// lookBytes is how much may be written or promised between two looks at the disk.
	lookBytes = 512 << 10
	// The disk counts as full when less than 1/headroomShare of what streams could use is free, but
	// at least lookBytes and at most maxHeadroom.
	headroomShare = 8
	maxHeadroom   = 256 << 20
	// retryUpdates is more seconds than a leader takes to send again what was not taken.
	retryUpdates = 4
)

// diskSpace is what was seen at the last look at the disk.
type diskSpace struct {
	full     atomic.Bool
	spare    atomic.Int64 // bytes that messages may take: what is free, and the reserve but for half its size
	nextLook atomic.Int64 // in terms of Reserve.written

	mu       sync.Mutex // held during a look; guards the fields below
	taken    int64      // bytes that Takes has promised, and that are not written yet
	written  int64      // Reserve.written when taken was last reduced
	refusing int        // see stayFull
}

// IsFull reports whether the server has to refuse new messages.
func (r *reserve) IsFull() bool { return r.space.full.Load() }

// Admits reports whether the leader of a stream may accept messages of size bytes that it has not written yet.
func (r *reserve) Admits(size int64) bool {
	s := &r.space
	if r.opt.Free == nil || s.full.Load() {
		return !s.full.Load()
	}
	r.lookIfDue(size)
	if 2*size > s.spare.Load() {
		r.stayFull(1)
	}
	return !s.full.Load()
}

// Takes reports whether there is space for size bytes that are written twice, and counts them if so. It
// goes on where Admits has stopped, into the reserve, for what a leader has admitted already.
func (r *reserve) Takes(size int) bool {
	s, need := &r.space, 2*int64(size)
	s.mu.Lock()
	written := r.written.Load()
	s.taken, s.written = max(s.taken-(written-s.written), 0), written
	promised := s.taken + need
	s.mu.Unlock()
	r.lookIfDue(promised)
	if promised > s.spare.Load() {
		r.stayFull(retryUpdates)
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.taken += need
	return true
}

// stayFull has the disk count as full for some calls of Update, whatever is free.
func (r *reserve) stayFull(updates int) {
	r.space.mu.Lock()
	r.space.refusing = max(r.space.refusing, updates)
	r.space.mu.Unlock()
	r.look()
}

// forgetTaken lets promises expire: some are never used, as for entries that the log rejects.
func (r *reserve) forgetTaken() {
	r.space.mu.Lock()
	r.space.taken /= 2
	r.space.refusing = max(r.space.refusing-1, 0)
	r.space.mu.Unlock()
	r.look()
}

func (r *reserve) lookIfDue(promised int64) {
	if at := r.written.Load() + promised; at >= r.space.nextLook.Load() {
		r.look()
		r.space.nextLook.Store(at + lookBytes)
	}
}

// look finds out how much space there is.
func (r *reserve) look() {
	s := &r.space
	s.mu.Lock()
	free, full := int64(math.MaxInt64/2), s.refusing > 0
	if r.gone.Load() { // also under a quota, of which Free knows nothing
		free, full = 0, true
	} else if r.opt.Free != nil {
		free = r.opt.Free()
		full = full || free < min(max((free+r.opt.Used())/headroomShare, lookBytes), maxHeadroom)
	}
	s.spare.Store(free + max(r.left.Load()-r.opt.Size/2, 0))
	s.nextLook.Store(r.written.Load() + lookBytes)
	changed := s.full.Swap(full) != full
	s.mu.Unlock()
	if changed && r.opt.Changed != nil {
		r.opt.Changed()
	}
}
