package stream

import (
	"slices"
	"time"
)

// lastCommitTimeout is how long the leader of a deleted stream waits for its pending changes to be committed, so that
// their publishers still get responses.
const lastCommitTimeout = 10 * time.Millisecond

// DeleteReplicatedConsumers calls DeleteConsumers on the leader of a replicated stream whose deletion the meta group has
// committed. The followers may have removed their replicas already, and then the stream's own group commits nothing more.
// The consumers' clients are therefore notified without a commit. The only possible error is ErrStreamGone.
func (s *Stream) DeleteReplicatedConsumers() error {
	notified, committed := make(chan struct{}), make(chan struct{})
	ok := s.inbox.push(inboxItem{kind: itemCall, call: func() {
		first := len(s.effects)
		if s.isLeading() {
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
