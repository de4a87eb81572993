package file

import (
	"errors"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// On a disk that is full nothing can be written, not even that messages are
// removed, which is what would make room again. So whoever runs the store keeps some
// room back, and gives it for that: never for new messages.

// relieved reports whether room was made after an error, so that what has failed is
// worth another try.
func (s *Store) relieved(err error) bool {
	if !vfs.NoRoom(err) {
		return false
	}
	s.tight = true
	return !s.growing && s.opt.Relief != nil && s.opt.Relief()
}

// prepareToRemove is prepare for everything but new messages. REQUIRES: wmu.
func (s *Store) prepareToRemove() error {
	err := s.prepare(batchSlack)
	if err != nil && s.relieved(err) {
		err = s.prepare(batchSlack)
	}
	return err
}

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
