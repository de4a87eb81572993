package stream

import "github.com/midge-nats/midge/jetstream/api"

// On a disk that is low on space, a stream frees space before it takes more input. Its publishers are thus slowed to
// the pace of the compaction, instead of being refused for space that only removed messages take. [J-70]

// reclaimingHost is an optional interface that a Host implements if it knows the free disk space.
type reclaimingHost interface {
	// ReclaimBudget returns how many bytes a compaction may write, or 0 if the disk is not low on space.
	ReclaimBudget() int64
	// ReclaimSpace calls Stream.Reclaim while the disk is low on space, for first and then for the other streams.
	ReclaimSpace(first *Stream)
}

// spaceCheckBytes is how much a stream writes between two checks of the free space.
const spaceCheckBytes = 1 << 20

// isSpaceCheckDue reports whether reclaimSpaceIfLow may have to wait for the disk.
func (s *Stream) isSpaceCheckDue() bool {
	f := s.FileStore()
	return f != nil && s.Config().Storage != api.MemoryStorage && f.LoggedBytes() >= s.loggedAtSpaceCheck+spaceCheckBytes
}

// reclaimSpaceIfLow frees disk space if necessary. It returns false if the stream must take no input yet, because its
// store can free none until the group has committed the leader's changes.
func (s *Stream) reclaimSpaceIfLow() (mayContinue bool) {
	if !s.isSpaceCheckDue() {
		return true
	}
	f := s.FileStore()
	if host, ok := s.Env.Host.(reclaimingHost); ok {
		if budget := host.ReclaimBudget(); budget > 0 {
			if s.hasUncommittedChanges() && f.CanReclaim(budget) && !s.commitAll() {
				return false
			}
			host.ReclaimSpace(s)
		}
	}
	s.loggedAtSpaceCheck = f.LoggedBytes()
	return true
}

// commitAll proposes the staged changes without waiting for lazyCommitDelay, and reports whether all are committed.
func (s *Stream) commitAll() bool {
	s.mustCommit = s.mustCommit || s.hasStagedChanges
	s.commitTurn()
	return !s.hasUncommittedChanges()
}

// Reclaim is file.Store.Reclaim. Any goroutine may call it.
func (s *Stream) Reclaim(budget int64) bool {
	f := s.FileStore()
	if f == nil || s.Config().Storage == api.MemoryStorage {
		return false
	}
	hasFreed, err := f.Reclaim(budget)
	s.handleMaintenanceError(err)
	return hasFreed && err == nil
}
