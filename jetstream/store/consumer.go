package store

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"sort"
	"strings"
)

// Delivery is one delivery of a message to a client.
type Delivery struct {
	ConsumerSeq uint64
	StreamSeq   uint64
	Time        int64  // Unix nanoseconds
	Count       uint64 // how often the message has been delivered, including this delivery
}

// SeqPair is a consumer's position, given as a consumer sequence and a stream sequence.
type SeqPair struct{ Consumer, Stream uint64 }

// Pending is one message that waits for its acknowledgement.
type Pending struct {
	StreamSeq   uint64
	ConsumerSeq uint64 // consumer sequence of the first delivery
	Time        int64  // time of the last delivery, in Unix nanoseconds
}

// ConsumerState is the position of a consumer: the ack floor, the last delivery, the pending messages between the
// two, and how often messages were redelivered. Normal operation and recovery both change it through the same
// methods, so recovery always reproduces the same state.
//
// Pending messages are kept in a sorted slice, since they are delivered in stream order. Nearly all
// acknowledgements are for the front of the slice, where they need no search and their slots are freed
// immediately. Invariant: no pending stream sequence is above Delivered.Stream, and only that of a retried message may
// be at or below AckFloor.Stream.
type ConsumerState struct {
	Delivered SeqPair
	AckFloor  SeqPair
	// Redelivered maps a stream sequence to its delivery count, for messages that were delivered more than once or
	// that reached max_deliver (see GiveUp).
	Redelivered map[uint64]uint64
	// ClockReading is a recent time by the clock of the pending messages, in Unix nanoseconds, or 0 if none is known.
	// Their own times do not tell, because a delay puts them in the future. It is the Time of the last Delivery that
	// has raised Delivered.Consumer or had no StreamSeq. It is only a hint: Clone, Equal and AppendState leave it out.
	ClockReading int64
	// Marks is nil in a state of store format 9 or earlier.
	Marks *Marks

	pending    []Pending // sorted by StreamSeq; an entry whose ConsumerSeq is 0 has been acknowledged
	storage    []Pending // empty; the start of the array in which pending moves on, if makeRoom has allocated that
	numPending int       // number of entries in pending that are not acknowledged
}

// NumPending returns how many messages wait for an acknowledgement.
func (s *ConsumerState) NumPending() int { return s.numPending }

// NumRedelivered returns how many messages were delivered more than once and are not
// acknowledged.
func (s *ConsumerState) NumRedelivered() int {
	n := 0
	for _, count := range s.Redelivered {
		if count > 1 {
			n++
		}
	}
	return n
}

// EachPending calls yield for each pending message in stream order, until yield returns false.
func (s *ConsumerState) EachPending(yield func(Pending) bool) {
	for _, p := range s.pending {
		if p.ConsumerSeq != 0 && !yield(p) {
			return
		}
	}
}

// GetPending returns the pending message with the given stream sequence, and reports whether there is one.
func (s *ConsumerState) GetPending(streamSeq uint64) (Pending, bool) {
	i, ok := s.find(streamSeq)
	if !ok {
		return Pending{}, false
	}
	return s.pending[i], true
}

// HasPendingBetween reports whether a message with a stream sequence from first to last is pending.
func (s *ConsumerState) HasPendingBetween(first, last uint64) bool {
	for i, _ := s.find(first); i < len(s.pending) && s.pending[i].StreamSeq <= last; i++ {
		if s.pending[i].ConsumerSeq != 0 {
			return true
		}
	}
	return false
}

// find returns the index in s.pending at which streamSeq is or would be inserted, and reports whether that message is
// pending.
func (s *ConsumerState) find(streamSeq uint64) (int, bool) {
	n := len(s.pending)
	if n == 0 || s.pending[n-1].StreamSeq < streamSeq {
		return n, false
	}
	// The first message, and any of a run of consecutive ones at the front, need no search.
	if i := streamSeq - s.pending[0].StreamSeq; i < uint64(n) && s.pending[i].StreamSeq == streamSeq {
		return int(i), s.pending[i].ConsumerSeq != 0
	}
	i := sort.Search(n, func(i int) bool { return s.pending[i].StreamSeq >= streamSeq })
	return i, i < n && s.pending[i].StreamSeq == streamSeq && s.pending[i].ConsumerSeq != 0
}

// Deliver applies a delivery; see Consumer.Deliver.
func (s *ConsumerState) Deliver(d Delivery, noAck bool) {
	if !noAck && (d.ConsumerSeq > s.Delivered.Consumer || d.StreamSeq == 0) {
		s.ClockReading = d.Time
	}
	s.Delivered.Consumer = d.ConsumerSeq
	s.Delivered.Stream = max(s.Delivered.Stream, d.StreamSeq)
	if noAck {
		// The message needs no acknowledgement, so the ack floor moves past it. The exception is a consumer whose ack
		// policy was changed while messages were pending: the floor stays below those.
		s.advanceFloor()
		return
	}
	if d.Count > 1 {
		if s.Redelivered == nil {
			s.Redelivered = map[uint64]uint64{}
		}
		s.Redelivered[d.StreamSeq] = d.Count
	}
	i, ok := s.find(d.StreamSeq)
	if ok {
		s.pending[i].Time = d.Time
		return
	}
	if d.StreamSeq <= s.AckFloor.Stream && (s.Marks == nil || !s.Marks.Find(d.StreamSeq).IsRetried) {
		return // the message was acknowledged while the redelivery was in flight
	}
	p := Pending{StreamSeq: d.StreamSeq, ConsumerSeq: max(d.ConsumerSeq, 1), Time: d.Time}
	if i < len(s.pending) && s.pending[i].StreamSeq == d.StreamSeq {
		s.pending[i] = p
	} else {
		if len(s.pending) == cap(s.pending) {
			s.makeRoom()
			i, _ = s.find(d.StreamSeq)
		}
		s.pending = slices.Insert(s.pending, i, p)
	}
	s.numPending++
}

// makeRoom drops the acknowledged entries, and moves the others to the start of an array that they fill at most half.
func (s *ConsumerState) makeRoom() {
	live := slices.DeleteFunc(s.pending, func(p Pending) bool { return p.ConsumerSeq == 0 })
	if cap(s.storage) < max(2*len(live), 1) {
		s.storage = make([]Pending, 0, max(2*len(live), cap(s.storage)+cap(s.storage)/2, 1))
	}
	s.pending = s.storage[:len(live)]
	copy(s.pending, live)
}

// Ack applies an acknowledgement; see Consumer.Ack.
func (s *ConsumerState) Ack(streamSeq uint64, all bool) bool {
	found := false
	if all {
		for i := range s.pending {
			if s.pending[i].StreamSeq > streamSeq {
				break
			}
			found = s.markAcked(i) || found
		}
	} else if i, ok := s.find(streamSeq); ok {
		found = s.markAcked(i)
	} else {
		_, found = s.Redelivered[streamSeq]
		if found { // the message had reached max_deliver; see GiveUp
			delete(s.Redelivered, streamSeq)
		}
	}
	if !found {
		return false
	}
	floor := s.AckFloor.Stream
	s.advanceFloor()
	// With AckAll, set the ack floor to the acknowledged message. advanceFloor has put it just below the next pending
	// message, which may be higher.
	if all && len(s.pending) > 0 {
		s.AckFloor.Stream = max(floor, streamSeq)
	}
	return true
}

// GiveUp removes a message from the pending set; see Consumer.GiveUp. The ack floor stays below that message until
// another message is acknowledged. [jetstream-consumers.md 12]
func (s *ConsumerState) GiveUp(streamSeq uint64, keep bool) bool {
	i, ok := s.find(streamSeq)
	if !ok {
		return false
	}
	count := s.Redelivered[streamSeq]
	s.markAcked(i)
	if keep {
		if s.Redelivered == nil {
			s.Redelivered = map[uint64]uint64{}
		}
		s.Redelivered[streamSeq] = max(count, 1)
	}
	return true
}

// markAcked marks the ith entry as acknowledged, and reports whether it was pending.
func (s *ConsumerState) markAcked(i int) bool {
	p := &s.pending[i]
	if p.ConsumerSeq == 0 {
		return false
	}
	delete(s.Redelivered, p.StreamSeq)
	p.ConsumerSeq = 0
	s.numPending--
	return true
}

// advanceFloor drops the acknowledged entries at the front of s.pending. It moves the ack floor to just below the
// lowest pending message or, if none is pending, to the last delivery. [J-44]
func (s *ConsumerState) advanceFloor() {
	n := 0
	for n < len(s.pending) && s.pending[n].ConsumerSeq == 0 {
		n++
	}
	if n == len(s.pending) {
		s.pending = s.storage
		s.AckFloor = s.Delivered
		return
	}
	s.AckFloor.Stream = max(s.AckFloor.Stream, s.pending[n].StreamSeq-1)
	s.AckFloor.Consumer = max(s.AckFloor.Consumer, s.pending[n].ConsumerSeq-1)
	s.pending = s.pending[n:]
}

// IsSourceCursor reports whether the named consumer state belongs to a mirror or source rather than to a real
// consumer. Such a state records how far the origin stream has been read, so its sequences are those of the origin. Its
// name contains a space, which a real consumer's name cannot.
func IsSourceCursor(name string) bool { return strings.Contains(name, " ") }

// Clamp moves the consumer's position back to lastSeq if it is beyond that sequence, which can happen after the
// stream has lost its newest messages. It reports whether it changed the state. [J-71]
func (s *ConsumerState) Clamp(lastSeq uint64) bool {
	if s.Delivered.Stream <= lastSeq {
		return false
	}
	for i := range s.pending {
		if s.pending[i].StreamSeq > lastSeq {
			s.markAcked(i)
		}
	}
	maps.DeleteFunc(s.Redelivered, func(seq, _ uint64) bool { return seq > lastSeq })
	if s.Marks != nil {
		s.Marks.clamp(lastSeq)
	}
	s.Delivered.Stream = lastSeq
	s.AckFloor.Stream = min(s.AckFloor.Stream, lastSeq)
	s.pending = slices.DeleteFunc(s.pending, func(p Pending) bool { return p.StreamSeq > lastSeq })
	s.advanceFloor()
	return true
}

// Clone returns an independent copy.
func (s *ConsumerState) Clone() ConsumerState {
	c := ConsumerState{Delivered: s.Delivered, AckFloor: s.AckFloor, Redelivered: maps.Clone(s.Redelivered), numPending: s.numPending}
	c.Marks = s.Marks.Clone()
	for _, p := range s.pending {
		if p.ConsumerSeq != 0 {
			c.pending = append(c.pending, p)
		}
	}
	return c
}

// Reset replaces the state with a copy of n. It keeps its Marks if n has none.
func (s *ConsumerState) Reset(n ConsumerState) {
	marks := s.Marks
	*s = n.Clone()
	s.Marks = cmp.Or(s.Marks, marks)
}

// Equal reports whether two states are the same.
func (s *ConsumerState) Equal(o *ConsumerState) bool {
	return bytes.Equal(s.AppendState(nil), o.AppendState(nil))
}
