package source

import "bytes"

// maxWaiting bounds the bytes of messages that wait for space in this stream. Further messages are
// only counted, and are requested again.
const maxWaiting = 1 << 20

// originQueue holds messages that the stream cannot take now: it is full and refuses new ones, or
// the account, server or disk is full. The origin still has these messages, or sends them again.
// [J-93]
type originQueue struct {
	messages   []incoming
	bytes      int
	overflowed bool   // later messages were dropped
	confirm    []byte // the flow control request to answer once the queue is empty, nil for none
}

// hasMessages reports whether any message waits.
func (q *originQueue) hasMessages() bool { return len(q.messages) > 0 }

// clear drops the waiting messages, which will be sent again.
func (q *originQueue) clear() { *q = originQueue{} }

// push appends a copy of a message to the queue, unless that is full.
func (q *originQueue) push(m *incoming) {
	size := len(m.subject) + len(m.header) + len(m.payload)
	if q.overflowed = q.overflowed || q.hasMessages() && q.bytes+size > maxWaiting; q.overflowed {
		return
	}
	kept := *m
	kept.subject, kept.header, kept.payload = bytes.Clone(m.subject), bytes.Clone(m.header), bytes.Clone(m.payload)
	q.messages = append(q.messages, kept)
	q.bytes += size
}

// StoreWaiting stores the waiting messages, as far as there is space now.
func (src *Source) StoreWaiting() {
	q := &src.waiting
	if !q.hasMessages() {
		return
	}
	for q.hasMessages() && src.storeMessage(&q.messages[0]) {
		m := &q.messages[0]
		q.bytes -= len(m.subject) + len(m.header) + len(m.payload)
		*m = incoming{}
		q.messages = q.messages[1:]
	}
	if q.hasMessages() {
		return
	}
	behind, confirm := q.overflowed, q.confirm
	q.clear()
	switch {
	case behind && src.durable:
		src.resetConsumer(0)
	case behind:
		src.Begin()
	case confirm != nil:
		src.answerFlowControl(confirm)
	}
}
