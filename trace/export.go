package trace

import (
	"encoding/hex"
	"math/rand/v2"
)

// Export describes the OpenTelemetry spans that a server itself exports for a message. It is determined when the
// message arrives. [O-6] [O-15]
type Export struct {
	// Span is the server's own span, with the flags of the trace.
	Span SpanContext

	// Parent is the id of the parent span: the span announced by an upstream server, or else the publisher's span. It
	// is zero if the trace begins on this server. [O-17]
	Parent SpanID

	// Position is this server's position on the message's path: its hop id, or [Origin].
	Position string

	// Streams holds the span ids of the streams that received the message, in the order of their events.
	Streams []SpanID
}

// NewSpanID returns a random nonzero span id.
func NewSpanID() (id SpanID) {
	for id == (SpanID{}) {
		fillRandom(id[:])
	}
	return id
}

// NewTraceID returns a random nonzero trace id.
func NewTraceID() (id TraceID) {
	for id == (TraceID{}) {
		fillRandom(id[:])
	}
	return id
}

// fillRandom fills b with random bytes. len(b) must be a multiple of eight.
func fillRandom(b []byte) {
	for ; len(b) > 0; b = b[8:] {
		n := rand.Uint64()
		for i := range 8 {
			b[i] = byte(n >> (8 * i))
		}
	}
}

// Announcement returns the value of the [ParentHeader] to send to downstream servers. [O-15]
func (e *Export) Announcement() string {
	a := Announcement{SpanContext: e.Span, Position: e.Position}
	return a.String()
}

// SetAnnouncement records the announcement that has arrived beside the message, unless it is malformed. The trace
// message shows it as the first [ParentHeader], where exporters look for it. [O-15]
func (h *Headers) SetAnnouncement(value string) {
	if _, ok := ParseAnnouncement(value); ok {
		h.block = ParentHeader + ": " + value + "\r\n" + h.block
	}
}

// NewExport chooses the span id and parent for exporting the message with these headers. The ok result is false if the
// message has no sampled trace context. The announced result is true if an upstream server sent a valid [ParentHeader],
// which means that it has already admitted the message for export.
//
// fromLink must be false for a message from a client, so that its announcement and hop id are ignored. If adhoc is
// true, a message without any trace context starts a new trace. [O-1] [O-5] [O-16]
func (h *Headers) NewExport(fromLink, adhoc bool) (e Export, announced, ok bool) {
	var c traceparentSelector
	announcement := h.Parent
	for p := (headerIterator[string]{h.block}); ; {
		name, value, more := p.next()
		if !more {
			break
		}
		if name == ParentHeader && announcement == "" {
			announcement = value
		}
		c.considerHeader(name, value)
	}
	e.Position = Origin
	if fromLink && IsPosition(h.Hop) && h.Dest != "" { // without a destination, no server has set the hop id
		e.Position = h.Hop
	}
	e.Span, e.Parent = c.context, c.context.SpanID
	if fromLink && announcement != "" {
		a, valid := ParseAnnouncement(announcement)
		isSameTrace := !c.found || a.TraceID == c.context.TraceID
		if valid && a.Leads(e.Position) && isSameTrace {
			e.Span = a.SpanContext
			e.Parent = a.SpanID
			announced = true
		}
	}
	if !c.found && !announced {
		if !adhoc {
			return Export{}, false, false
		}
		e.Span = SpanContext{TraceID: NewTraceID(), Flags: adhocFlags}
	}
	if !e.Span.Sampled() || (c.found && !c.context.Sampled()) {
		return Export{}, false, false
	}
	e.Span.SpanID = NewSpanID()
	return e, announced, true
}

// adhocFlags are the W3C trace flags of a trace that a server starts itself: "sampled" and "random trace id".
const adhocFlags = 3

// SetExport marks the message for export as OpenTelemetry spans. The recorder keeps a reference to e.
func (r *Recorder) SetExport(e *Export) { r.export = e }

// Export returns the value passed to SetExport, or nil if this server exports no spans for the message.
func (r *Recorder) Export() *Export { return r.export }

// appendSpan appends the JSON member "span", which identifies the server's own span. [O-22]
func (e *Export) appendSpan(dst []byte) []byte {
	return append(e.appendSpanContext(append(dst, `,"span":"`...)), '"')
}

// appendSpanContext appends the server's own span as "<trace id>-<span id>-<flags>".
func (e *Export) appendSpanContext(dst []byte) []byte {
	dst = hex.AppendEncode(dst, e.Span.TraceID[:])
	dst = hex.AppendEncode(append(dst, '-'), e.Span.SpanID[:])
	return hex.AppendEncode(append(dst, '-'), []byte{e.Span.Flags})
}
