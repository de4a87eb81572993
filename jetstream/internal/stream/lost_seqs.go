package stream

// If a sequence were used again, consumers, mirrors and watchers that have passed it would skip the new message. So a
// stream that may have lost acknowledged messages continues after all sequences that they can have had. [JC-59]

import "github.com/midge-nats/midge/jetstream/api"

// maxLostSeqs is how far the replicas that have lost messages can have been ahead of what another replica knows. Those
// of a memory stream have reserved no more, and those of a file stream lose only the last seconds.
const maxLostSeqs = numReservedSeqs / 2

// NoteMessagesMayBeLost is called if the next leader may lack acknowledged messages. If that is this replica, it skips
// their sequences, unless another leader has done so.
func (sm *StateMachine) NoteMessagesMayBeLost() {
	s := sm.stream
	switch c := s.Config(); {
	case c.Mirror != nil || c.Sealed: // a mirror gets the same messages again
	case s.Memory != nil:
		s.lostSeq = s.Memory.load().ReservedSeq
	default:
		s.lostSeq = s.Messages.State().LastSeq + maxLostSeqs
	}
}

// SkipLostSeqs makes a stream continue after the sequences of the messages that were lost. Call it before the consumers
// are opened.
func (s *Stream) SkipLostSeqs() {
	last := s.lostSeq
	if m := s.Memory; m != nil {
		last = max(last, m.lostSeq.Load())
	}
	if last <= s.lastSeq {
		return
	}
	if s.Replicated {
		last += maxLostSeqs
	}
	s.AdvanceLastSeq(last)
	log, name := s.Env.Log, s.Env.Account.Name()+" > "+s.Name
	switch {
	case s.Config().Storage != api.MemoryStorage:
		log.Warnf("JetStream stream '%s' may have lost its latest messages in a power failure, and continues at sequence %d", name, last+1)
	case s.Messages.State().Messages > 0:
		log.Warnf("JetStream stream '%s' may have lost its latest messages, which were in memory, and continues at sequence %d", name, last+1)
	default:
		log.Noticef("JetStream stream '%s' has lost its messages, which were in memory, and continues at sequence %d", name, last+1)
	}
}
