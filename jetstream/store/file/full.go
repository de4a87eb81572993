package file

import (
	"errors"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// tightBytes is the least garbage for which a store on a full disk writes a checkpoint.
const tightBytes = 32 << 10

// isTight reports whether the disk is short of space. REQUIRES: wmu.
func (s *Store) isTight() bool { return s.tight || s.opt.DiskFull != nil && s.opt.DiskFull() }

// hasGarbageLocked reports whether a checkpoint would free space, or let a compaction do so.
func (s *Store) hasGarbageLocked() bool {
	g := s.active
	return len(s.trash) > 0 || g != nil && g.end-g.liveBytes >= max(g.liveBytes, tightBytes)
}

// noteShortage has the next Maintain free what it can, if err is that of a full disk. It returns err.
// REQUIRES: wmu.
func (s *Store) noteShortage(err error) error {
	s.tight = s.tight || err != nil && vfs.NoRoom(err)
	return err
}

// prepareToRemove is prepare for everything but new messages. REQUIRES: wmu.
func (s *Store) prepareToRemove() error { return s.noteShortage(s.prepare(batchSlack)) }

// spoil has the next Commit keep nothing of the batch, because one of its changes could not be
// staged, and returns the error. What belongs together, such as an acknowledgement and the
// removal of its message, is kept whole or not at all, also if the disk works again by then.
func (s *Store) spoil(err error) error {
	if errors.Is(err, store.ErrFull) {
		s.spoiled = err
	} else if s.writable() == nil {
		return s.fail(err)
	}
	return err
}
