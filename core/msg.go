package core

import (
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// Msg is one message in one account. It lives in its publisher's frame; the
// slices are borrowed, mostly from the read buffer, and valid until the frame
// is popped.
type Msg struct {
	Account *Account
	Subject []byte
	Reply   []byte
	// Deliver is the subject shown to clients where it differs from Subject:
	// a stream's push delivery is matched and routed by the consumer's deliver
	// subject and shows the stored one. Empty means Subject.
	Deliver []byte
	// Wire is header block, payload and CRLF, contiguous, ready to queue.
	Wire []byte
	// HdrLen counts the bytes of the header block at the front of Wire; 0
	// means none.
	HdrLen int
	// SizeText and HdrText are the decimal total size and header size as
	// received: sizes are echoed verbatim. [P-3]
	SizeText []byte
	HdrText  []byte
	// With QueuesOnly, members are chosen from the groups in Queues only; a link's
	// list may be empty. [P-17]
	Queues     [][]byte
	QueuesOnly bool
	// Origin is the leafnode cluster that a message came from, empty for none.
	Origin []byte
	// From is the kind of the message's sender; it picks the audience.
	From Kind
	// ToGateways offers the message to other clusters whoever sent it.
	ToGateways bool
	// Trace is nil unless this message is traced.
	Trace *trace.Recorder

	marks
	position Position // valid if role is set

	// Set by imports: the import that pushed the frame, the first one of a chain
	// with the original message, the trace destination if it is not the recorder's,
	// and whether the message is imported already: stream imports skip it then.
	importedBy, firstImport *ServiceImport
	request                 *Msg
	traceDest               string
	imported                bool

	frameMemory
}

// marks are the metadata that other servers get along with a message. Most messages have none.
type marks struct {
	intent Intent // limits the reserved subjects that the message reaches
	role   positionRole
}

// frameMemory holds the buffers that a frame reuses for its next message.
type frameMemory struct{ subject, reply, header, wire, sizes []byte }

// Size returns the number of bytes of header block and payload.
func (m *Msg) Size() int { return len(m.Wire) - len(crlf) }

// Header returns the message's header block, empty if there is none.
func (m *Msg) Header() []byte { return m.Wire[:m.HdrLen] }

// WantsTrace reports whether the headers mention tracing, so that Conn.StartTrace has to
// decide. It is fast for nearly all messages.
func (m *Msg) WantsTrace() bool {
	return m.HdrLen > 0 && trace.Wanted(m.Header(), m.Account != nil && m.Account.Tracing() != nil)
}

// Payload returns the message without its header block.
func (m *Msg) Payload() []byte { return m.Wire[m.HdrLen : len(m.Wire)-len(crlf)] }

const crlf = "\r\n"

// ReplaceHeader puts another header block before the payload. The message is copied to memory of its frame:
// the read buffer has no space for it.
func (m *Msg) ReplaceHeader(hdr []byte) { m.setWire(hdr, m.Payload()) }

// SetRequestInfo replaces the value of the header that describes the requester.
func (m *Msg) SetRequestInfo(value string) {
	payload := m.Payload()
	m.header = protocol.AppendWithIdentity(m.header[:0], m.Header(), requestInfo, value)
	m.header, m.wire = m.wire, m.header // the payload may be in what was wire
	m.appendPayload(payload)
}

// setWire sets the message to a header block and a payload.
func (m *Msg) setWire(hdr, payload []byte) {
	m.wire = append(m.wire[:0], hdr...)
	m.appendPayload(payload)
}

// appendPayload completes a message whose header block is in m.wire already.
func (m *Msg) appendPayload(payload []byte) {
	m.HdrLen = len(m.wire)
	m.wire = append(append(m.wire, payload...), crlf...)
	m.Wire = m.wire
	m.sizes = appendInt(m.sizes[:0], m.HdrLen)
	n := len(m.sizes)
	m.sizes = appendInt(m.sizes, m.Size())
	m.HdrText, m.SizeText = m.sizes[:n:n], m.sizes[n:]
	if m.HdrLen == 0 {
		m.HdrText = nil // or links would send HMSG
	}
}
