package jetstream

import (
	"math"
	"sync"
	"sync/atomic"
)

// A replicated message cannot be refused once it is in the log, and is written twice, to the journal and to
// its stream. So a clustered server checks the free space before it accepts messages.

const (
	// checkIntervalBytes is how much may be written or claimed between two checks of the free space.
	checkIntervalBytes = 512 << 10
	// The disk counts as full when less than 1/headroomShare of what streams could use is free, but
	// at least checkIntervalBytes and at most maxHeadroom.
	headroomShare = 8
	maxHeadroom   = 256 << 20
	// retryUpdates is a number of calls of update, and so of seconds. It outlasts the time that a leader takes
	// to resend refused entries.
	retryUpdates = 4
)

// diskSpace is the result of the last check of the free space.
type diskSpace struct {
	full      atomic.Bool
	spare     atomic.Int64 // bytes that messages may take: the free space, plus the reserve beyond half its size
	nextCheck atomic.Int64 // in terms of reserve.written

	mu       sync.Mutex // held during a check; guards the fields below
	claimed  int64      // bytes that claimSpace has claimed, and that are not written yet
	written  int64      // reserve.written when claimed was last reduced
	refusing int        // see stayFull
}

// isFull reports whether the server has to refuse new messages.
func (r *reserve) isFull() bool { return r.space.full.Load() }

// admits reports whether the leader of a stream may accept messages of size bytes that it has not written yet.
func (r *reserve) admits(size int64) bool {
	s := &r.space
	if r.opt.Free == nil || s.full.Load() {
		return !s.full.Load()
	}
	r.checkSpaceIfDue(size)
	if 2*size > s.spare.Load() {
		r.stayFull(1)
	}
	return !s.full.Load()
}

// claimSpace reports whether there is space to write size bytes twice, and claims it if so. Unlike admits it
// draws on the reserve, since it is for entries that a leader has already accepted.
func (r *reserve) claimSpace(size int) bool {
	s, need := &r.space, 2*int64(size)
	s.mu.Lock()
	written := r.written.Load()
	s.claimed, s.written = max(s.claimed-(written-s.written), 0), written
	promised := s.claimed + need
	s.mu.Unlock()
	r.checkSpaceIfDue(promised)
	if promised > s.spare.Load() {
		r.stayFull(retryUpdates)
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.claimed += need
	return true
}

// stayFull makes the disk count as full for a number of calls of update, regardless of the free space.
func (r *reserve) stayFull(updates int) {
	r.space.mu.Lock()
	r.space.refusing = max(r.space.refusing, updates)
	r.space.mu.Unlock()
	r.checkSpace()
}

// expireClaims lets claims expire: some are never used, as for entries that the log rejects.
func (r *reserve) expireClaims() {
	r.space.mu.Lock()
	r.space.claimed /= 2
	r.space.refusing = max(r.space.refusing-1, 0)
	r.space.mu.Unlock()
	r.checkSpace()
}

func (r *reserve) checkSpaceIfDue(promised int64) {
	if at := r.written.Load() + promised; at >= r.space.nextCheck.Load() {
		r.checkSpace()
		r.space.nextCheck.Store(at + checkIntervalBytes)
	}
}

// checkSpace measures the free space and updates isFull.
func (r *reserve) checkSpace() {
	s := &r.space
	s.mu.Lock()
	free, full := int64(math.MaxInt64/2), s.refusing > 0
	if r.depleted.Load() { // also under a quota, of which Free knows nothing
		free, full = 0, true
	} else if r.opt.Free != nil {
		free = r.opt.Free()
		full = full || free < min(max((free+r.opt.Used())/headroomShare, checkIntervalBytes), maxHeadroom)
	}
	s.spare.Store(free + max(r.left.Load()-r.opt.Size/2, 0))
	s.nextCheck.Store(r.written.Load() + checkIntervalBytes)
	changed := s.full.Swap(full) != full
	s.mu.Unlock()
	if changed && r.opt.Changed != nil {
		r.opt.Changed()
	}
}
