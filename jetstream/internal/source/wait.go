package source

import "bytes"

// maxWaiting limits the total size in bytes of the messages that wait for space in the local stream. Messages beyond
// the limit are dropped, though they still count towards the lag, and are requested again later.
const maxWaiting = 1 << 20

// originQueue holds received messages that the local stream cannot store yet, either because it is full and refuses
// new messages, or because the account, server or disk is full. The origin still has these messages, or sends them
// again. [J-93]
type originQueue struct {
	messages   []incoming
	bytes      int
	overflowed bool   // the queue was full, and later messages were dropped
	confirm    []byte // reply subject of a flow control request to respond to once the queue is empty, or nil
}

// hasMessages reports whether the queue contains any message.
func (q *originQueue) hasMessages() bool { return len(q.messages) > 0 }

// clear drops the queued messages. The origin will send them again.
func (q *originQueue) clear() { *q = originQueue{} }

// push appends a copy of m to the queue. Once a message has not fit, it drops that message and all later ones.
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

// StoreWaiting stores as many queued messages as the stream has space for. When the queue is empty, it requests the
// messages that were dropped, or else responds to the postponed flow control request.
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
