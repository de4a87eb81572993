package mqtt

// This file is on the hot path of message handling.

import (
	"slices"
	"strconv"
	"time"

	"github.com/midge-nats/midge/internal/base/bufpool"
)

// message is an MQTT application message, converted to a NATS subject, headers and payload.
type message struct {
	subject, reply []byte
	header         headerBlock
	payload        []byte
	expires        int64 // Unix milliseconds; 0 means never
	qos            byte
	retain         bool
}

// parseHeader sets the fields qos, retain and expires from the headers.
func (m *message) parseHeader() {
	if h := m.header; h.isPlain() {
		m.qos = parseQoS(h[len(plainHeaderStart):])
		return
	}
	for name, value := range m.header.all {
		switch string(name) {
		case qosHeader:
			m.qos = parseQoS(value)
		case retainHeader:
			m.retain = string(value) == "1"
		case expiresHeader:
			if n, err := strconv.ParseInt(string(value), 10, 64); err == nil {
				m.expires = max(n, 1)
			}
		}
	}
}

// parseQoS returns the QoS that text begins with, or 0 if it begins with none.
func parseQoS(text []byte) byte {
	if len(text) > 0 && (text[0] == '1' || text[0] == '2') {
		return text[0] - '0'
	}
	return 0
}

// decodeStoredMessage rebuilds the original message from the headers and payload that were stored in a stream. Its
// header block is in buf if it fits.
func decodeStoredMessage(buf, subj []byte, stored headerBlock, payload []byte, qos byte) message {
	m := message{subject: subj, header: decodeStoredHeader(buf, stored, qos), payload: payload}
	m.parseHeader()
	return m
}

func (m *message) isExpired() bool { return m.expires != 0 && m.expires < time.Now().UnixMilli() }

// isExpiredAfterGrace is like isExpired, but adds a grace period for the time in transit. It is used for messages that
// have not been queued, so that a message with a Message Expiry Interval of 0 still reaches the connected subscribers.
func (m *message) isExpiredAfterGrace() bool {
	const transitMillis = 250
	return m.expires != 0 && m.expires < time.Now().UnixMilli()-transitMillis
}

// messageOverhead is roughly the memory, in bytes, that a queued message needs besides its content.
const messageOverhead = 256

// size returns the memory, in bytes, that m needs in a queue.
func (m *message) size() int64 {
	return int64(messageOverhead + len(m.subject) + len(m.reply) + len(m.header) + len(m.payload))
}

// clone returns a copy of m that does not depend on its memory. The payload must not be changed.
func (m *message) clone() message {
	c, _ := m.cloneInto(nil)
	return c
}

// cloneInto is like clone, but overwrites buf if the copy fits. It also returns the buffer that holds the copy.
func (m *message) cloneInto(buf []byte) (message, []byte) {
	payload := m.payload
	isLarge := len(payload) >= bufpool.MinInterned // all sessions that get the message share such a payload
	if isLarge {
		payload = nil
	}
	buf = slices.Grow(buf[:0], len(m.subject)+len(m.reply)+len(m.header)+len(payload))
	buf = append(append(append(append(buf, m.subject...), m.reply...), m.header...), payload...)
	c, b := message{expires: m.expires, qos: m.qos, retain: m.retain}, buf
	c.subject, b = b[:len(m.subject)], b[len(m.subject):]
	c.reply, b = b[:len(m.reply)], b[len(m.reply):]
	c.header, c.payload = b[:len(m.header)], b[len(m.header):]
	if isLarge {
		c.payload = bufpool.Intern(m.payload)
	}
	return c, buf
}
