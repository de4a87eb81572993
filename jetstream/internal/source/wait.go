package source

import "bytes"

// maxWaitingBytes limits the total size in bytes of the messages that wait for space in the local stream. Messages
// beyond the limit are dropped, though they still count towards the lag, and are requested again later.
const maxWaitingBytes = 1 << 20

// unstoredMessageQueue holds received messages that the local stream cannot store yet, either because it is full and
// refuses new messages, or because the account, server or disk is full. The origin still has these messages, or sends
// them again. [J-93]
type unstoredMessageQueue struct {
	messages         []originMessage
	bytes            int    // total size of the messages
	overflowed       bool   // the queue was full, and later messages were dropped
	flowControlReply []byte // reply subject of a flow control request to respond to once the queue is empty, or nil
}

// hasMessages reports whether the queue contains any message.
func (q *unstoredMessageQueue) hasMessages() bool { return len(q.messages) > 0 }

// clear drops the queued messages. The origin will send them again.
func (q *unstoredMessageQueue) clear() { *q = unstoredMessageQueue{} }

// push appends a copy of m to the queue. If m does not fit, push drops it, and drops all later messages until the queue
// is cleared.
func (q *unstoredMessageQueue) push(m *originMessage) {
	size := len(m.subject) + len(m.header) + len(m.payload)
	q.overflowed = q.overflowed || (q.hasMessages() && q.bytes+size > maxWaitingBytes)
	if q.overflowed {
		return
	}
	kept := *m
	kept.subject = bytes.Clone(m.subject)
	kept.header = bytes.Clone(m.header)
	kept.payload = bytes.Clone(m.payload)
	q.messages = append(q.messages, kept)
	q.bytes += size
}

// StoreQueuedMessages stores as many queued messages as the stream has space for. Once the queue is empty, it makes the
// origin continue: it requests the messages that overflowed the queue or, if there were none, responds to the postponed
// flow control request.
func (src *Source) StoreQueuedMessages() {
	q := &src.waiting
	if !q.hasMessages() {
		return
	}
	for q.hasMessages() && src.storeMessage(&q.messages[0]) {
		m := &q.messages[0]
		q.bytes -= len(m.subject) + len(m.header) + len(m.payload)
		*m = originMessage{}
		q.messages = q.messages[1:]
	}
	if q.hasMessages() {
		return
	}
	behind, confirm := q.overflowed, q.flowControlReply
	q.clear()
	switch {
	case behind && src.durable:
		src.resetConsumer(0)
	case behind:
		src.RequestConsumer()
	case confirm != nil:
		src.respondToFlowControl(confirm)
	}
}
