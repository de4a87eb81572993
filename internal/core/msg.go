package core

import (
	"github.com/midge-nats/midge/internal/base/bufpool"
	"github.com/midge-nats/midge/internal/pubsub/sublist"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// Msg is a message that is being delivered within one account. Msgs are reused: Publisher.PushFrame hands one out, and
// it is valid only until the matching Publisher.PopFrame. Most of its slices point into the read buffer.
type Msg struct {
	Account *Account
	Subject []byte
	Reply   []byte
	// DeliverSubject is the subject that clients see, if it differs from Subject; otherwise it is empty. A JetStream
	// push delivery is matched and routed by the consumer's deliver subject, but clients see the subject under which
	// the message was stored.
	DeliverSubject []byte
	// Wire is the header block, the payload and the trailing CRLF in one slice, ready to be queued.
	Wire []byte
	// HdrLen counts the bytes of the header block at the front of Wire; 0
	// means none.
	HdrLen int
	// SizeText is the size of header block plus payload, as the decimal text that was received. Subscribers are sent
	// the same text. [P-3]
	SizeText []byte
	HdrText  []byte // size of the header block as decimal text; nil if there are no headers
	// Queues names the queue groups that may receive the message. It applies only if QueuesOnly is set; an empty list
	// then excludes all queue groups. [P-17]
	Queues     [][]byte
	QueuesOnly bool // queue groups that are not in Queues do not receive the message
	// Origin is the leafnode cluster that the message came from, or empty if there is none.
	Origin []byte
	// From is the kind of the message's sender. It determines which kinds of connection may receive the message.
	From Kind
	// ToGateways allows the message to be forwarded to other clusters, regardless of From.
	ToGateways bool
	// Trace is nil unless this message is traced or watched. Trace.Requested tells the two apart.
	Trace *trace.Recorder

	linkMetadata
	position StreamPosition // stream position; valid unless linkMetadata.role is noPosition

	// importedBy is the service import that forwarded the message into this account. A request may pass through a chain
	// of imports, and firstImport is the first of them.
	importedBy, firstImport *ServiceImport
	originalRequest         *Msg   // the original request, before any service import forwarded it
	unmapped                []byte // the subject before a mapping of the account, or nil
	traceDest               string // if not empty, replaces the trace destination in Trace
	crossedAccount          bool   // the message has crossed an account boundary, so stream imports skip it

	admittedBy *Intake // the last intake that has taken the message in this call of Publish

	matched matchedSubject // set if Conn.RecordIfWatched has already looked up the subscriptions

	msgSharing
	msgBuffers
}

// matchedSubject holds the subscriptions that match a subject. It identifies the subject by address, which is cheaper
// than comparing it. That suffices, because a mapping writes the new subject to another buffer.
type matchedSubject struct {
	result *sublist.Result[*Subscription]
	start  *byte
	length int // 0 if nothing has been looked up
}

// resultFor returns s.result if it was looked up for subj, and otherwise nil.
func (s *matchedSubject) resultFor(subj []byte) *sublist.Result[*Subscription] {
	if s.length > 0 && len(subj) == s.length && &subj[0] == s.start {
		return s.result
	}
	return nil
}

// linkMetadata is the part of an envelope that stays with a message. Most messages have none.
type linkMetadata struct {
	intent PublishIntent // the message's purpose, which decides which reserved subjects it may be published to
	role   positionRole  // why the message carries a stream position, if it does
	// isHandover is set if a member of a queue group has left the message unacknowledged, and it is offered to that
	// group again. Plain subscriptions have had it already.
	isHandover bool
	// isRepeat is set if a publish is sent again, to its stream's new leader. Other subscribers may have had it
	// already. [JC-142]
	isRepeat bool
	// hasPullRest is set if a server has put a pullmsg.Rest into the header. [JC-161]
	hasPullRest bool
	// isOnlyForImport is set by RestrictToImport.
	isOnlyForImport bool
	// isKeptFromLeafnodes is set by keepFromNamesakes.
	isKeptFromLeafnodes bool
	// serial is set by addSerial.
	serial uint64
	// sender is what the sender may learn; see Msg.Sender.
	sender disclosure.Sender
	// readers, if not empty, says which clients and leafnodes may get the message.
	readers disclosure.Readers
	// parentSpan is the trace.Announcement of the nearest upstream server that exports spans, or noParentSpan. [O-15]
	parentSpan string
}

// RestrictToImport keeps m, which has the reply subject of a service import, from all other subscribers. [L-14]
func (m *Msg) RestrictToImport() { m.isOnlyForImport = true }

// IsHandover reports whether m is only for the queue group in m.Queues, and not for plain subscriptions.
func (m *Msg) IsHandover() bool { return m.isHandover }

// msgBuffers holds the buffers that a Msg owns. They are kept when the Msg is reused for another message.
type msgBuffers struct{ subject, reply, header, wire, sizes []byte }

// Size returns the number of bytes of header block and payload.
func (m *Msg) Size() int { return len(m.Wire) - len(crlf) }

// Header returns the message's header block, empty if there is none.
func (m *Msg) Header() []byte { return m.Wire[:m.HdrLen] }

// WantsTrace reports whether the headers mention tracing, in which case Conn.StartTrace decides whether the message is
// traced. The check is fast for nearly all messages.
func (m *Msg) WantsTrace() bool {
	if m.Account == nil {
		return trace.Wanted(m.Header(), false)
	}
	return trace.Wanted(m.Header(), m.Account.Tracing() != nil) || m.Account.HasTraceViewHeader(m.Header())
}

// IsImported reports whether a service import has brought the message into its account.
func (m *Msg) IsImported() bool { return m.crossedAccount }

// SetIntent limits the reserved subjects that the message may reach.
func (m *Msg) SetIntent(i PublishIntent) { m.intent = i }

// Payload returns the message without its header block.
func (m *Msg) Payload() []byte { return m.Wire[m.HdrLen : len(m.Wire)-len(crlf)] }

const crlf = "\r\n"

// ReplaceHeader replaces the message's header block with hdr. Header and payload are copied to a buffer that m owns,
// because the read buffer has no space for a different header block.
func (m *Msg) ReplaceHeader(hdr []byte) { m.SetContent(hdr, m.Payload()) }

// SetRequestInfo sets the value of the request info header, which describes the requester.
func (m *Msg) SetRequestInfo(value string) {
	m.header = protocol.AppendWithIdentity(m.header[:0], m.Header(), requestInfoHeader, value)
	m.swapInHeader()
}

// swapInHeader replaces the message's header block with the one that has been built in m.header.
func (m *Msg) swapInHeader() {
	payload := m.Payload()
	// Swap the buffers instead of overwriting m.wire, because payload may point into it.
	m.header, m.wire = m.wire, m.header
	m.appendPayload(payload)
}

// SetContent copies hdr and payload to a buffer that m owns, and makes them the message's content.
func (m *Msg) SetContent(hdr, payload []byte) {
	m.wire = bufpool.Append(m.wire[:0], hdr, payload, crlfBytes)
	m.useWire(len(hdr))
}

// appendPayload completes a message whose header block is in m.wire already.
func (m *Msg) appendPayload(payload []byte) {
	hdrLen := len(m.wire)
	m.wire = bufpool.Append(m.wire, payload, crlfBytes)
	m.useWire(hdrLen)
}

var crlfBytes = []byte(crlf)

// useWire makes m.wire the message's content.
func (m *Msg) useWire(hdrLen int) {
	m.endSharing()
	m.Wire, m.HdrLen = m.wire, hdrLen
	m.sizes = appendInt(m.sizes[:0], m.HdrLen)
	n := len(m.sizes)
	m.sizes = appendInt(m.sizes, m.Size())
	m.HdrText, m.SizeText = m.sizes[:n:n], m.sizes[n:]
	if m.HdrLen == 0 {
		// HdrText must be nil for a message without headers, or links would send it as HMSG.
		m.HdrText = nil
	}
}
