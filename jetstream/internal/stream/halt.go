package stream

// A panic in a turn may leave the stream, its consumers and its store half changed. So the stream
// halts as if the process had been killed: nothing more is committed, nothing that waits is
// acknowledged, and the store is closed without a write. The host then opens it from disk, where
// there are only whole commits.

// guard runs a turn while busy is held, and reports whether it ended without a panic. After a panic
// busy is still held, and the stream must halt.
func (s *Stream) guard(turn func()) bool {
	err := s.publisher.Guard("JetStream stream", s.Name, turn)
	if err == nil {
		return true
	}
	if f := s.FileStore(); f != nil {
		f.Abandon(err)
	}
	s.halted = err
	s.stopping.Store(true)
	s.failed.CompareAndSwap(nil, &s.halted)
	return false
}

// halt ends the stream's work after a panic. It runs on the stream's goroutine, which then ends, so
// that callers who wait get ErrStreamGone.
func (s *Stream) halt() {
	s.inbox.close()
	s.unsubscribe()
	s.effects, s.waiting = nil, nil
	// The steps below only release resources, but their state may be corrupt, so each is guarded.
	release := func(f func()) { _ = s.publisher.Guard("halted JetStream stream", s.Name, f) }
	for _, c := range s.consumers {
		release(func() { c.EndPulls("409 Server Shutdown", true) })
		release(func() { c.Close() })
	}
	for _, src := range s.sources {
		release(src.Leave)
	}
	release(s.closeBatches)
	s.publisher.EndBatch()
	switch {
	case s.stepDown != nil:
		s.stepDown(s.halted) // another replica leads, and this one is reopened like any that has failed
	case s.Env.Halted != nil:
		s.Env.Halted(s)
	}
}
