package stream

import (
	"github.com/midge-nats/midge/trace"
)

// A panic during processing may leave the stream, its consumers and its store inconsistent. So the stream halts as if
// the process had been killed: nothing more is committed, no pending request is acknowledged, and the store is closed
// without writing. The server then reopens the stream from disk, which contains only complete commits.

// runWithPanicRecovery calls a function that processes the stream's input, and recovers from any panic in it. It
// returns false after a panic. The caller holds s.busy. After a panic s.busy is still held, and the stream must halt.
func (s *Stream) runWithPanicRecovery(turn func()) bool {
	err := s.publisher.RunWithRecovery("JetStream stream", s.Name, turn)
	if err == nil {
		return true
	}
	if f := s.FileStore(); f != nil {
		f.DisableWrites(err)
	}
	s.haltErr = err
	s.stopping.Store(true)
	s.readOnlyErr.CompareAndSwap(nil, &s.haltErr)
	return false
}

// haltAfterPanic shuts the stream down after a panic. It runs on the stream's goroutine. That goroutine exits
// afterwards, and callers that still wait for it get ErrStreamGone.
func (s *Stream) haltAfterPanic() {
	s.inbox.close()
	s.unsubscribe()
	s.effects, s.waitingTurns = nil, nil
	// The steps below only release resources, but they work on state that may be corrupt, so each step recovers from
	// its own panic.
	release := func(f func()) { _ = s.publisher.RunWithRecovery("halted JetStream stream", s.Name, f) }
	for _, c := range s.consumers {
		release(func() { s.endPullsForShutdown(c) })
		release(func() { c.Close() })
	}
	for _, src := range s.sources {
		release(src.StopKeepingOriginConsumer)
	}
	release(s.batcher.closeAll)
	release(func() { s.followed.endAll(trace.FollowStopped) })
	s.records.Set(0)
	s.publisher.EndBatch()
	switch {
	case s.stepDown != nil:
		// Another replica becomes the leader, and this replica is reopened as after any other failure.
		s.stepDown(s.haltErr)
	case s.Env.OnHalt != nil:
		s.Env.OnHalt(s)
	}
}
