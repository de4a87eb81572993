package trace

import (
	"encoding/hex"
	"math/rand/v2"
)

// Export describes the spans that a server itself makes of a message. It is decided when the message arrives.
// [O-6] [O-15]
type Export struct {
	// Span is the server's own span, with the flags of the trace.
	Span SpanContext

	// Parent is the span above: the announced one, else the publisher's. It is zero
	// for a trace that begins here. [O-17]
	Parent SpanID

	// Position is this server's position on the message's path.
	Position string

	// Streams are the spans of the streams that took the message, in the order of
	// their events.
	Streams []SpanID
}

// NewSpanID returns a random id, which is not zero.
func NewSpanID() (id SpanID) {
	for id == (SpanID{}) {
		fillRandom(id[:])
	}
	return id
}

// NewTraceID returns a random id, which is not zero.
func NewTraceID() (id TraceID) {
	for id == (TraceID{}) {
		fillRandom(id[:])
	}
	return id
}

// fillRandom fills b, whose length is a multiple of eight.
func fillRandom(b []byte) {
	for ; len(b) > 0; b = b[8:] {
		n := rand.Uint64()
		for i := range 8 {
			b[i] = byte(n >> (8 * i))
		}
	}
}

// Announcement returns what the servers downstream receive. [O-15]
func (e *Export) Announcement() string {
	a := Announcement{SpanContext: e.Span, Position: e.Position}
	return a.String()
}

// NewExport returns the spans of a message that is to be exported, false if it has no trace context that is
// sampled. announced is set if another server has admitted it already. fromLink is false for what a client
// sent, whose announcement and hop mean nothing. With adhoc a message without any context begins a trace.
// [O-1] [O-5] [O-16]
func (h *Headers) NewExport(fromLink, adhoc bool) (e Export, announced, ok bool) {
	var c contextChoice
	var announcement string
	for p := (pairs[string]{h.block}); ; {
		name, value, more := p.next()
		if !more {
			break
		}
		if name == ParentHeader && announcement == "" {
			announcement = value
		}
		c.offer(name, value)
	}
	e.Position = Origin
	if fromLink && IsPosition(h.Hop) {
		e.Position = h.Hop
	}
	e.Span, e.Parent = c.context, c.context.SpanID
	if fromLink && announcement != "" {
		a, valid := ParseAnnouncement(announcement)
		if valid && a.Leads(e.Position) && (!c.found || a.TraceID == c.context.TraceID) {
			e.Span, e.Parent, announced = a.SpanContext, a.SpanID, true
		}
	}
	if !c.found && !announced {
		if !adhoc {
			return Export{}, false, false
		}
		e.Span = SpanContext{TraceID: NewTraceID(), Flags: adhocFlags}
	}
	if !e.Span.Sampled() || c.found && !c.context.Sampled() {
		return Export{}, false, false
	}
	e.Span.SpanID = NewSpanID()
	return e, announced, true
}

// adhocFlags are those of a trace that a server begins: sampled, and a random id.
const adhocFlags = 3

// SetExport makes this server export spans of the message. The recorder keeps e.
func (r *Recorder) SetExport(e *Export) { r.export = e }

// Export returns what SetExport set, nil if this server makes no spans of the message.
func (r *Recorder) Export() *Export { return r.export }

// appendSpan appends the member with the server's own span. [O-22]
func (e *Export) appendSpan(dst []byte) []byte {
	return append(e.appendContext(append(dst, `,"span":"`...)), '"')
}

// appendContext appends the server's own span as "trace id-span id-flags".
func (e *Export) appendContext(dst []byte) []byte {
	dst = hex.AppendEncode(dst, e.Span.TraceID[:])
	dst = hex.AppendEncode(append(dst, '-'), e.Span.SpanID[:])
	return hex.AppendEncode(append(dst, '-'), []byte{e.Span.Flags})
}
