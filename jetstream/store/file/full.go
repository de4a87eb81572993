package file

import (
	"errors"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// minGarbageBytes is the least garbage for which a store on a full disk writes a checkpoint.
const minGarbageBytes = 32 << 10

// isDiskFull reports whether the disk is short of space. REQUIRES: wmu.
func (s *Store) isDiskFull() bool { return s.diskFull || s.opt.DiskFull != nil && s.opt.DiskFull() }

// hasGarbageLocked reports whether a checkpoint would free space, or let a compaction do so.
func (s *Store) hasGarbageLocked() bool {
	g := s.active
	return len(s.trash) > 0 || g != nil && g.end-g.liveBytes >= max(g.liveBytes, minGarbageBytes)
}

// noteShortage makes the next Maintain free what it can if err is that of a full disk. It returns err.
// REQUIRES: wmu.
func (s *Store) noteShortage(err error) error {
	s.diskFull = s.diskFull || err != nil && vfs.IsNoSpace(err)
	return err
}

// prepareToRemove is prepare for everything but new messages. REQUIRES: wmu.
func (s *Store) prepareToRemove() error { return s.noteShortage(s.prepare(batchSlack)) }

// spoil makes the next Commit discard the whole batch, because one of its changes could not be staged, and
// returns the error. Changes that belong together, such as an acknowledgement and the removal of its
// message, are kept all or none, even if the disk works again by then.
func (s *Store) spoil(err error) error {
	if errors.Is(err, store.ErrFull) {
		s.spoiled = err
	} else if s.writable() == nil {
		return s.fail(err)
	}
	return err
}
