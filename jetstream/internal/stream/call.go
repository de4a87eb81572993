package stream

import "errors"

// This file lets other goroutines run a function on the stream's goroutine.

// Call runs fn on the stream's goroutine and returns when the changes that fn made are durable. It returns
// ErrFollower on a follower, ErrStreamGone if the stream stops first, or the error of the commit.
func (s *Stream) Call(fn func()) error {
	return s.RunLinearizableRead(func() {
		s.mustCommit = true
		fn()
	})
}

// RunLinearizableRead runs fn on the stream's goroutine if this replica is the leader. It then waits for the Raft group
// to confirm the leadership. The confirmation proves that fn read no stale data.
func (s *Stream) RunLinearizableRead(fn func()) error {
	err := ErrFollower
	if failed := s.RunAndAwaitCommit(func() {
		if s.RequireLeadership() {
			err = nil
			fn()
		}
	}, nil); failed != nil {
		return failed
	}
	return err
}

// RequireLeadership reports whether this replica is the leader. If so, it makes the responses to the current batch of
// input wait until the Raft group has confirmed the leadership. Call it on the stream's goroutine.
func (s *Stream) RequireLeadership() bool {
	s.needsLeaderCheck = s.IsLeader()
	return s.needsLeaderCheck
}

// Inspect runs fn on the stream's goroutine and waits for it. fn must not change the store. Unlike Call, Inspect also
// works on a follower and on a read-only stream.
func (s *Stream) Inspect(fn func()) error {
	if err := s.RunAndAwaitCommit(fn, nil); errors.Is(err, ErrStreamGone) {
		return err
	}
	return nil
}

// readIfIdle calls read on the caller's goroutine if a turn would have nothing else to do, and reports whether it has.
// A list of many idle streams thus neither wakes them nor makes their maintenance due. read must change nothing.
func (s *Stream) readIfIdle(read func()) bool {
	if !s.busy.TryLock() {
		return false
	}
	defer s.busy.Unlock()
	hasInput := !s.inbox.isOpenAndEmpty() || (s.groupEvents != nil && s.groupEvents.Len() > 0)
	awaitsCommit := s.mustCommit || len(s.waitingTurns) > 0 || s.hasUncommittedChanges()
	if s.haltErr != nil || hasInput || awaitsCommit || s.clock.HasJumped() {
		return false
	}
	read()
	return true
}

// RunAndAwaitCommit runs fn on the stream's goroutine, waits for any pending commit, and returns that commit's error.
// If there is no error and onSuccess is not nil, onSuccess is called on the same goroutine before the stream does
// anything else.
func (s *Stream) RunAndAwaitCommit(fn, onSuccess func()) error {
	finished := make(chan error, 1)
	ok := s.inbox.push(inboxItem{kind: itemCall, call: func() {
		fn()
		s.effects = append(s.effects, postCommitEffect{fn: func(err error) {
			if err == nil && onSuccess != nil {
				onSuccess()
			}
			finished <- err
		}})
	}})
	if !ok {
		return ErrStreamGone
	}
	select {
	case err := <-finished:
		return err
	case <-s.done:
		select {
		case err := <-finished:
			return err
		default:
			return ErrStreamGone
		}
	}
}
