package jetstream

import (
	"math"
	"sync"
	"sync/atomic"
)

// A replicated message cannot be refused once it is in the Raft log, and it is written twice: to the journal and to
// its stream's store. A clustered server therefore checks the free space before it accepts messages.

const (
	// checkIntervalBytes is how many bytes may be written or reserved (see claimSpace) between two checks of the free
	// space.
	checkIntervalBytes = 512 << 10
	// The disk counts as full when the free space falls below a headroom. The headroom is 1/headroomDivisor of the
	// space available to streams (free plus used), but at least checkIntervalBytes and at most maxHeadroom.
	headroomDivisor = 8
	maxHeadroom     = 256 << 20
	// fullSecondsAfterRefusal is how many seconds the disk counts as full after claimSpace has failed. The seconds are
	// counted in calls of diskReserve.maintain. The period is longer than a leader takes to resend refused Raft
	// entries.
	fullSecondsAfterRefusal = 4
	// peakSeconds covers a cycle in which the journal grows and is compacted.
	peakSeconds = 90
)

func headroom(free, used int64) int64 {
	return min(max((free+used)/headroomDivisor, checkIntervalBytes), maxHeadroom)
}

// diskSpace is the result of the last check of the free space.
type diskSpace struct {
	full atomic.Bool
	// spareBytes is the space that can be claimed. It is the free disk space plus part of the reserve file, which may
	// shrink to half of its configured Size for this purpose.
	spareBytes atomic.Int64
	// scratchBytes is the space that a stream needs in order to free any. Messages may not take it.
	scratchBytes atomic.Int64
	nextCheck    atomic.Int64 // value of diskReserve.writtenBytes at which the next check is due

	mu              sync.Mutex // held during a check; guards the fields below
	claimedBytes    int64      // bytes that claimSpace has set aside for writes that have not happened yet
	lastAllocated   int64      // diskReserve.allocatedBytes at the time when claimSpace last reduced claimedBytes
	fullSecondsLeft int        // seconds for which the disk still counts as full; see markFullFor
	// leastRoom is the lowest recent sum of the free space and the bytes in streams, or 0 before the first check. It is
	// forgotten when leastRoomAge reaches peakSeconds.
	leastRoom    int64
	leastRoomAge int
}

// isFull reports whether the server has to refuse new messages.
func (r *diskReserve) isFull() bool { return r.space.full.Load() }

// usableBytes returns how many of the disk's free bytes streams can take before the server refuses messages. The first
// refusal comes when the journal is at its largest, so what it has freed since then does not count.
func (r *diskReserve) usableBytes(free int64) int64 {
	switch {
	case r.isFull():
		return 0
	case r.opt.FreeBytes == nil:
		return free
	}
	used := r.opt.UsedBytes()
	r.space.mu.Lock()
	r.space.noteRoom(free + used)
	free = r.space.leastRoom - used
	r.space.mu.Unlock()
	return max(free-max(headroom(free, used), r.space.scratchBytes.Load()), 0)
}

// noteRoom updates leastRoom. The caller holds s.mu.
func (s *diskSpace) noteRoom(n int64) {
	if s.leastRoom == 0 || n <= s.leastRoom || s.leastRoomAge >= peakSeconds {
		s.leastRoom, s.leastRoomAge = n, 0
	}
}

// admitBytes reports whether a stream's leader may accept more messages. The size argument is the total bytes of the
// messages that have not been written yet.
func (r *diskReserve) admitBytes(size int64) bool {
	s := &r.space
	if r.opt.FreeBytes == nil || s.full.Load() {
		return !s.full.Load()
	}
	r.checkSpaceIfDue(size)
	if 2*size > s.spareBytes.Load()-s.scratchBytes.Load() {
		r.markFullFor(1)
	}
	return !s.full.Load()
}

// claimSpaceForMessages is claimSpace for the entries that a leader has already accepted, so it is more lenient than
// admitBytes. It leaves the scratch space, without which a purge could not help this replica to catch up.
func (r *diskReserve) claimSpaceForMessages(size int) bool {
	return r.claimSpace(size, r.space.scratchBytes.Load())
}

// protectScratchBytes keeps messages out of at least n bytes, until the next call of setScratchBytes. A replica that
// catches up after a restart would otherwise take them before its first maintenance.
func (r *diskReserve) protectScratchBytes(n int64) {
	r.space.mu.Lock()
	defer r.space.mu.Unlock()
	r.space.scratchBytes.Store(max(r.space.scratchBytes.Load(), n))
}

// claimSpace reserves the disk space to write size bytes twice: to the journal (the Raft log) and to a store. It
// returns false if fewer than keepBytes would be left. It counts part of the reserve file as free space, and may
// succeed even while isFull is true.
func (r *diskReserve) claimSpace(size int, keepBytes int64) bool {
	s, need := &r.space, 2*int64(size)
	s.mu.Lock()
	allocated := r.allocatedBytes.Load()
	s.claimedBytes, s.lastAllocated = max(s.claimedBytes-(allocated-s.lastAllocated), 0), allocated
	promised := s.claimedBytes + need
	s.mu.Unlock()
	r.checkSpaceIfDue(promised)
	if promised > s.spareBytes.Load()-keepBytes {
		r.markFullFor(fullSecondsAfterRefusal)
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.claimedBytes += need
	return true
}

// markFullFor makes the disk count as full for the given number of seconds, regardless of the free space. The seconds
// are counted in calls of diskReserve.maintain.
func (r *diskReserve) markFullFor(updates int) {
	r.space.mu.Lock()
	r.space.fullSecondsLeft = max(r.space.fullSecondsLeft, updates)
	r.space.mu.Unlock()
	r.checkSpace()
}

// halveClaimedSpace halves the disk space that claimSpace has set aside for future writes. Some of those writes never
// happen, for example if the Raft log rejects an entry, so the space must not stay set aside forever. halveClaimedSpace
// also counts the seconds of markFullFor and of leastRoom.
func (r *diskReserve) halveClaimedSpace() {
	r.space.mu.Lock()
	r.space.claimedBytes /= 2
	r.space.fullSecondsLeft = max(r.space.fullSecondsLeft-1, 0)
	r.space.leastRoomAge++
	r.space.mu.Unlock()
	r.checkSpace()
}

// checkSpaceIfDue calls checkSpace once per checkIntervalBytes written. The promised argument is the number of bytes
// about to be written.
func (r *diskReserve) checkSpaceIfDue(promised int64) {
	if at := r.writtenBytes.Load() + promised; at >= r.space.nextCheck.Load() {
		r.checkSpace()
		r.space.nextCheck.Store(at + checkIntervalBytes)
	}
}

// checkSpace measures the free space and updates the result of isFull.
func (r *diskReserve) checkSpace() {
	s := &r.space
	s.mu.Lock()
	free, full := int64(math.MaxInt64/2), s.fullSecondsLeft > 0
	// After a write has run out of space, FreeBytes is ignored, because it does not take disk quotas into account.
	if r.depleted.Load() {
		free, full = 0, true
	} else if r.opt.FreeBytes != nil {
		free = r.opt.FreeBytes()
		used := r.opt.UsedBytes()
		full = full || free < headroom(free, used)
		s.noteRoom(free + used)
	}
	s.spareBytes.Store(free + max(r.fileBytes.Load()-r.opt.Size/2, 0))
	s.nextCheck.Store(r.writtenBytes.Load() + checkIntervalBytes)
	changed := s.full.Swap(full) != full
	s.mu.Unlock()
	if changed && r.opt.OnFullChange != nil {
		r.opt.OnFullChange()
	}
}
