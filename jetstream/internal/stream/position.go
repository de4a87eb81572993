package stream

import "github.com/midge-nats/midge/internal/core"

// Position returns the position of the last committed change that this replica has applied. Any goroutine may call it.
func (s *Stream) Position() core.StreamPosition {
	if s.groupEvents == nil {
		return s.positionAt(s.Messages.State().Applied)
	}
	// Load committedIndex before the applied index. When a leader steps down, it rolls back its uncommitted changes and
	// then raises committedIndex. Loading in the opposite order could count those changes as committed.
	committed := s.committedIndex.Load()
	index := min(committed, s.Messages.State().Applied)
	if index < s.completeIndex.Load() {
		// The snapshot may have left out a key's value, and the value that replaces it has not been applied yet.
		index = 0
	}
	return s.positionAt(index)
}

func (s *Stream) positionAt(index uint64) core.StreamPosition {
	if s.FileStore() == nil {
		// Cap the index of a memory store at 1. It starts over if the stream is replicated or its server restarts, and
		// the cap keeps the position from going backwards then.
		index = min(index, 1)
	}
	if s.positionKey.Load() == 0 {
		s.positionKey.Store(core.StreamKey(s.Env.Account.Name(), []byte(s.Name)))
	}
	return core.StreamPosition{Stream: s.positionKey.Load(), Created: s.Created.UnixNano(), Index: index}
}

// HasReached reports whether this replica has all writes up to the given position. It also returns true if the stream
// was recreated after those writes. A direct get that carries the position may be served only if the result is true.
// Any goroutine may call it. [JC-83]
func (s *Stream) HasReached(at core.StreamPosition) bool { return !s.Position().Before(at) }

// SnapshotInstallCount returns how many snapshots this replica has begun to install. If the number changes during a
// read, the read may have missed messages.
func (s *Stream) SnapshotInstallCount() uint32 { return s.snapshotInstalls.Load() }

// respondToCommittedWrite sends the response to a committed write.
func (s *Stream) respondToCommittedWrite(reply, body []byte) {
	var at core.StreamPosition
	// Attach the stream's position to the response. The client's later direct gets are then served only by replicas
	// that have this write. The position is not needed while direct gets are disabled: a replica applies this write
	// before any later update that enables them.
	if s.Env.Clustered && s.Config().AllowDirect {
		at = s.positionAt(s.committed)
		at.NextSeq = s.lastSeq + 1
	}
	s.publisher.PublishAck(s.outputIntent(), at, s.Env.Account, reply, nil, body)
}

// IsRelocated reports whether s is about to be closed, although its stream goes on: in another Stream, or on other
// servers.
func (s *Stream) IsRelocated() bool { return s.isRelocated.Load() }
