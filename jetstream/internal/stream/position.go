package stream

import "github.com/midge-nats/midge/core"

// Position returns the position in the stream's history up to which this replica has the committed changes. Any
// goroutine may call it.
func (s *Stream) Position() core.Position {
	if s.groupEvents == nil {
		return s.positionAt(s.Messages.State().Applied)
	}
	// Load committedIndex before the applied index. A leader that steps down first rolls back its uncommitted changes
	// and then raises committedIndex, so the opposite order could count them as committed.
	committed := s.committedIndex.Load()
	return s.positionAt(min(committed, s.Messages.State().Applied))
}

func (s *Stream) positionAt(index uint64) core.Position {
	if s.Dir == "" {
		// The log index starts over when a memory stream is moved to disk to be replicated, so never report an index
		// above 1.
		index = min(index, 1)
	}
	if s.positionKey.Load() == 0 {
		s.positionKey.Store(core.StreamKey(s.Env.Account.Name(), []byte(s.Name)))
	}
	return core.Position{Stream: s.positionKey.Load(), Created: s.Created.UnixNano(), Index: index}
}

// HasReached reports whether this replica may serve a direct get that must see all writes up to the given position.
// It may if it has the changes up to that position, or if the stream has been recreated since. Any goroutine may call
// it. [JC-83]
func (s *Stream) HasReached(at core.Position) bool { return !s.Position().Before(at) }

// SnapshotInstallCount returns how many snapshots this replica has begun to install. If the number changes during a read, the
// read may have missed messages.
func (s *Stream) SnapshotInstallCount() uint32 { return s.snapshotInstalls.Load() }

// acknowledge sends the response to a write whose turn is committed.
func (s *Stream) acknowledge(reply, body []byte) {
	var at core.Position
	// Attach the position whenever direct gets are allowed. Otherwise none is needed: a replica that starts to serve
	// them later already has this write.
	if s.Env.Clustered && s.Config().AllowDirect {
		at = s.positionAt(s.committed)
	}
	s.publisher.PublishAck(core.IntentOutput, at, s.Env.Account, reply, nil, body)
}
