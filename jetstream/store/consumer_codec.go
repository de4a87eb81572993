package store

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"maps"
	"slices"
)

// ConsumerOp identifies the kind of a change to a consumer's state, as encoded in the log.
//
// A change is encoded as one ConsumerOp byte followed by varints. The sequences of a delivery are relative to the
// previous delivery, so the timestamp takes up most of a typical delivery:
//
//	deliver  | 1 | consumer seq +Δ | stream seq ±Δ | time (varint, nanoseconds) | count (uvarint) |
//	no ack   | 2 | consumer seq +Δ | stream seq ±Δ |
//	ack      | 3 | stream seq |
//	ack all  | 4 | stream seq |
//	give up  | 5 | stream seq | keep 0/1 |
//	reset    | 6 | whole state, see AppendState |
//	mark     | 7 | see marks_codec.go |
type ConsumerOp byte

// The kinds of changes to a consumer's state. ConsumerGiveUp means that a message has reached max_deliver.
const (
	ConsumerDeliver ConsumerOp = 1 + iota
	ConsumerDeliverNoAck
	ConsumerAck
	ConsumerAckAll
	ConsumerGiveUp
	ConsumerReset
	ConsumerMark
)

// markedStatePrefix begins a state that has Marks. It is a uvarint that is longer than it need be, so no other state
// begins like that.
const markedStatePrefix = "\x80\x00"

var errMalformedConsumerState = errors.New("consumer state is malformed")

// AppendDeliver records a delivery in s, and appends the encoding of that change to b.
func (s *ConsumerState) AppendDeliver(b []byte, d Delivery, noAck bool) []byte {
	op := ConsumerDeliver
	if noAck {
		op = ConsumerDeliverNoAck
	}
	b = append(b, byte(op))
	b = binary.AppendVarint(b, int64(d.ConsumerSeq-s.Delivered.Consumer))
	b = binary.AppendVarint(b, int64(d.StreamSeq-s.Delivered.Stream))
	if !noAck {
		b = binary.AppendVarint(b, d.Time)
		b = binary.AppendUvarint(b, d.Count)
	}
	s.Deliver(d, noAck)
	return b
}

// AppendAck applies an acknowledgement and appends its encoding to b. If there was nothing to acknowledge, it returns b
// unchanged and false.
func (s *ConsumerState) AppendAck(b []byte, streamSeq uint64, all bool) ([]byte, bool) {
	if !s.Ack(streamSeq, all) {
		return b, false
	}
	op := ConsumerAck
	if all {
		op = ConsumerAckAll
	}
	return binary.AppendUvarint(append(b, byte(op)), streamSeq), true
}

// AppendGiveUp removes a message that has reached max_deliver from the pending set, and appends the encoding of that
// change to b. If the message was not pending, it returns b unchanged and false.
func (s *ConsumerState) AppendGiveUp(b []byte, streamSeq uint64, keep bool) ([]byte, bool) {
	if !s.GiveUp(streamSeq, keep) {
		return b, false
	}
	k := byte(0)
	if keep {
		k = 1
	}
	return append(binary.AppendUvarint(append(b, byte(ConsumerGiveUp)), streamSeq), k), true
}

// AppendReset replaces the state with n and appends the encoding of the reset to b.
func (s *ConsumerState) AppendReset(b []byte, n ConsumerState) []byte {
	s.Reset(n)
	return n.AppendState(append(b, byte(ConsumerReset)))
}

// AppendState appends the encoding of the whole state to b. Six uvarints hold Delivered, AckFloor and the lengths of
// two lists, which follow: the pending messages and the redelivery counts. Both lists are sorted by stream sequence,
// and their sequences and times are encoded as differences from the previous entry. Marks come before all that.
func (s *ConsumerState) AppendState(b []byte) []byte {
	if s.Marks != nil {
		b = s.Marks.AppendTo(append(b, markedStatePrefix...))
	}
	b = binary.AppendUvarint(b, s.Delivered.Consumer)
	b = binary.AppendUvarint(b, s.Delivered.Stream)
	b = binary.AppendUvarint(b, s.AckFloor.Consumer)
	b = binary.AppendUvarint(b, s.AckFloor.Stream)
	b = binary.AppendUvarint(b, uint64(s.numPending))
	b = binary.AppendUvarint(b, uint64(len(s.Redelivered)))
	var last Pending
	s.EachPending(func(p Pending) bool {
		b = binary.AppendUvarint(b, p.StreamSeq-last.StreamSeq)
		b = binary.AppendVarint(b, int64(p.ConsumerSeq-last.ConsumerSeq))
		b = binary.AppendVarint(b, p.Time-last.Time)
		last = p
		return true
	})
	prev := uint64(0)
	for _, seq := range slices.Sorted(maps.Keys(s.Redelivered)) {
		b = binary.AppendUvarint(b, seq-prev)
		b = binary.AppendUvarint(b, s.Redelivered[seq])
		prev = seq
	}
	return b
}

// Decode reads a whole state from the front of b and returns the remaining bytes. On an error the state is unchanged.
func (s *ConsumerState) Decode(b []byte) ([]byte, error) {
	v := Varints{Rest: b}
	var n ConsumerState
	if rest, hasMarks := bytes.CutPrefix(b, []byte(markedStatePrefix)); hasMarks {
		v.Rest = rest
		n.Marks = v.Marks()
	}
	n.Delivered = SeqPair{v.Uint(), v.Uint()}
	n.AckFloor = SeqPair{v.Uint(), v.Uint()}
	pending, redelivered := v.Uint(), v.Uint()
	// Each entry takes at least two bytes, so a count above the remaining length is invalid. Checking this first
	// keeps a malicious count from causing a large allocation.
	if v.Bad || pending > uint64(len(v.Rest)) || redelivered > uint64(len(v.Rest)) {
		return b, errMalformedConsumerState
	}
	var last Pending
	n.pending = make([]Pending, 0, pending)
	for range pending {
		last.StreamSeq += v.Uint()
		last.ConsumerSeq += uint64(v.Int())
		last.Time += v.Int()
		k := len(n.pending)
		isOutOfOrder := k > 0 && n.pending[k-1].StreamSeq >= last.StreamSeq
		if v.Bad || last.ConsumerSeq == 0 || isOutOfOrder {
			return b, errMalformedConsumerState
		}
		n.pending = append(n.pending, last)
	}
	n.numPending = len(n.pending)
	if redelivered > 0 {
		n.Redelivered = make(map[uint64]uint64, redelivered)
	}
	seq := uint64(0)
	for range redelivered {
		seq += v.Uint()
		n.Redelivered[seq] = v.Uint()
	}
	if v.Bad || uint64(len(n.Redelivered)) != redelivered {
		return b, errMalformedConsumerState
	}
	*s = n
	return v.Rest, nil
}

// Replay applies the encoded changes in b, in the order in which they were appended.
func (s *ConsumerState) Replay(b []byte) error {
	v := Varints{Rest: b}
	for len(v.Rest) > 0 {
		switch op := ConsumerOp(v.Byte()); op {
		case ConsumerDeliver, ConsumerDeliverNoAck:
			d := Delivery{ConsumerSeq: s.Delivered.Consumer + uint64(v.Int()), StreamSeq: s.Delivered.Stream + uint64(v.Int())}
			if op == ConsumerDeliver {
				d.Time, d.Count = v.Int(), v.Uint()
			}
			if !v.Bad {
				s.Deliver(d, op == ConsumerDeliverNoAck)
			}
		case ConsumerAck, ConsumerAckAll:
			seq := v.Uint()
			if !v.Bad {
				s.Ack(seq, op == ConsumerAckAll)
			}
		case ConsumerGiveUp:
			seq, keep := v.Uint(), v.Byte()
			if !v.Bad {
				s.GiveUp(seq, keep == 1)
			}
		case ConsumerReset:
			marks := s.Marks
			rest, err := s.Decode(v.Rest)
			if err != nil {
				return err
			}
			v.Rest, s.Marks = rest, cmp.Or(s.Marks, marks)
		case ConsumerMark:
			ch := v.markChange()
			if !v.Bad {
				s.ChangeMarks(&ch)
			}
		default:
			return errMalformedConsumerState
		}
		if v.Bad {
			return errMalformedConsumerState
		}
	}
	return nil
}
