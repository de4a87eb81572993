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

// findLostSeq returns the highest sequence that a lost message can have had, as far as this replica knows.
func (s *Stream) findLostSeq() uint64 {
	if s.Memory == nil {
		return s.lostSeq
	}
	return max(s.lostSeq, s.Memory.lostSeq.Load())
}

// inheritLostSeq takes over the skip that the sender of a memory stream's snapshot has yet to make. The snapshot lets
// this replica win the next election, and the sender may fail before it has skipped.
func (s *Stream) inheritLostSeq(seq uint64) {
	m := s.Memory
	if m == nil {
		return
	}
	s.lostSeq = max(s.lostSeq, seq)
	meta := m.load()
	meta.ReservedSeq = max(meta.ReservedSeq, seq)
	m.store(meta)
	m.lostSeq.Store(meta.ReservedSeq)
}

// SkipLostSeqs makes a stream continue after the sequences of the messages that were lost. Call it before the consumers
// are opened.
func (s *Stream) SkipLostSeqs() {
	last := s.findLostSeq()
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
