package stream

import "github.com/midge-nats/midge/core"

// Position returns how far this replica has the committed changes of the stream. Any goroutine may
// call it.
func (s *Stream) Position() core.Position {
	if s.events == nil {
		return s.positionAt(s.Messages.State().Applied)
	}
	// In this order: a former leader raises committedIndex when it has rolled back what it had beyond it.
	committed := s.committedIndex.Load()
	return s.positionAt(min(committed, s.Messages.State().Applied))
}

func (s *Stream) positionAt(index uint64) core.Position {
	if s.Dir == "" {
		index = min(index, 1) // the index restarts when the stream moves to disk to be replicated
	}
	if s.key.Load() == 0 {
		s.key.Store(core.StreamKey(s.Env.Account.Name(), []byte(s.Name)))
	}
	return core.Position{Stream: s.key.Load(), Created: s.Created.UnixNano(), Index: index}
}

// HasReached reports whether a direct get that must not miss a position may be answered from this
// replica: it has the changes up to there, or is of a stream that has replaced that one. Any goroutine
// may call it. [JC-83]
func (s *Stream) HasReached(at core.Position) bool { return !s.Position().Before(at) }

// Snapshots returns how many snapshots this replica has begun to install. What is read while the
// number changes may lack messages.
func (s *Stream) Snapshots() uint32 { return s.snapshots.Load() }

// acknowledge sends the response to a write whose turn is committed.
func (s *Stream) acknowledge(reply, body []byte) {
	var at core.Position
	if s.Env.Clustered && s.Config().AllowDirect { // a replica that begins to answer later has this write
		at = s.positionAt(s.committed)
	}
	s.publisher.PublishAck(core.IntentOutput, at, s.Env.Account, reply, nil, body)
}
