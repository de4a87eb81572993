package stream

import (
	"slices"
	"time"
)

// lastCommitTimeout is how long the leader of a deleted stream waits for its pending changes to be committed, so that
// their publishers still get responses.
const lastCommitTimeout = 10 * time.Millisecond

// DeleteReplicatedConsumers deletes the consumers of a replicated stream. It is called on the stream's leader, after
// the meta group has committed the stream's deletion. It notifies the consumers' clients without waiting for a Raft
// commit: the followers may have removed their replicas already, so that commit might never happen. The only possible
// error is ErrStreamGone.
func (s *Stream) DeleteReplicatedConsumers() error {
	notified, committed := make(chan struct{}), make(chan struct{})
	ok := s.inbox.push(inboxItem{kind: itemCall, call: func() {
		first := len(s.effects)
		if s.IsLeader() {
			s.mustCommit = true
			s.DeleteConsumers()
		}
		for i := first; i < len(s.effects); i++ {
			s.runPostCommitEffect(&s.effects[i], nil)
		}
		s.effects = append(slices.Delete(s.effects, first, len(s.effects)), postCommitEffect{fn: func(error) { close(committed) }})
		close(notified)
	}})
	if !ok {
		return ErrStreamGone
	}
	select {
	case <-notified:
	case <-s.done:
		return ErrStreamGone
	}
	select {
	case <-committed:
	case <-time.After(lastCommitTimeout):
	}
	return nil
}
