package spans

import (
	"crypto/sha256"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/midge-nats/midge/trace"
)

// TracePosition says which traced message a server handled, and where on that message's path the server is. Span ids
// are derived from it.
type TracePosition struct {
	Trace trace.TraceID
	Flags byte // W3C trace flags

	// HeaderSpan is the id of the nearest ancestor span that the message's headers name. That span belongs to the last
	// upstream server that exports its own spans or, if there is no such server, to the publisher.
	HeaderSpan trace.SpanID
	// HeaderSpanPosition is the hop id of the server whose span the headers name, or "" if they name the publisher's
	// span.
	HeaderSpanPosition string

	// MessageKey is a hash that tells apart the messages that a publisher sent under one span. It is "-" if the headers
	// name a server's span instead, because a server's span covers only one message.
	MessageKey string

	// Position is the hop id under which the server received the message, or [trace.Origin] for the first server.
	Position string
}

// FindTracePosition returns the TracePosition of the server that sent the trace message m. It returns false if the
// traced message has no trace context and therefore cannot be exported.
func FindTracePosition(m *trace.Message) (TracePosition, bool) {
	position := m.Position()
	if a, ok := m.Announced(); ok {
		return TracePosition{Trace: a.TraceID, Flags: a.Flags, HeaderSpan: a.SpanID, HeaderSpanPosition: a.Position, MessageKey: "-", Position: position}, true
	}
	c, ok := m.Request.Context()
	if !ok {
		return TracePosition{}, false
	}
	return TracePosition{Trace: c.TraceID, Flags: c.Flags, HeaderSpan: c.SpanID, MessageKey: messageKey(&m.Request), Position: position}, true
}

// ServerSpanID returns the id of the server's own span. The id is derived from p by hashing, so every exporter computes
// the same id. [O-19]
func (p *TracePosition) ServerSpanID() trace.SpanID { return p.spanIDAt(p.Position) }

// ParentSpanID returns the id of the span that directly precedes this server's span: the span of the previous server,
// or of the publisher. Unless the message's headers name that span, its id is derived by hashing. [O-19]
//
// If the previous hop is a tracing domain that hides its servers, the hop before the domain becomes the parent. The
// domain itself cannot be the parent: it has no span if its trace view is "none", and the hop id does not reveal the
// view. [D-11]
func (p *TracePosition) ParentSpanID() trace.SpanID {
	at := p.Position
	for trace.LeftDomain(at) && parentPosition(at) != p.HeaderSpanPosition {
		at = parentPosition(at)
	}
	if at == trace.Origin || parentPosition(at) == p.HeaderSpanPosition {
		return p.HeaderSpan
	}
	return p.spanIDAt(parentPosition(at))
}

// spanIDAt computes the span id for the server that has the given hop id on the same message's path.
func (p *TracePosition) spanIDAt(position string) trace.SpanID {
	return deriveSpanID("server", p.Trace.String(), p.HeaderSpan.String(), p.MessageKey, position)
}

// StreamSpanID derives the id of a stream's span from the id of the server's span and the index of the stream's event
// in the trace message. [O-19]
func StreamSpanID(id trace.TraceID, server trace.SpanID, event int) trace.SpanID {
	return deriveSpanID("stream", id.String(), server.String(), strconv.Itoa(event))
}

// messageKey hashes the parts of a message that are the same on every server: the headers that servers never change,
// and the message size minus the headers that they do change. [O-18]
func messageKey(r *trace.Request) string {
	var lines []string
	size := r.Size
	for _, name := range slices.Sorted(maps.Keys(r.Header)) {
		for _, value := range r.Header[name] {
			if isHeaderChangedByServers(name) {
				size -= len(name) + len(": ") + len(value) + len("\r\n")
			} else {
				lines = append(lines, name+": "+value)
			}
		}
	}
	return hashToSpanID(append(lines, strconv.Itoa(size))).String()
}

// isHeaderChangedByServers reports whether servers may add, change or remove the named header when they forward a
// message.
func isHeaderChangedByServers(name string) bool {
	return strings.HasPrefix(name, "Nats-Trace-") || name == "Nats-Request-Info" || name == trace.ParentHeader || name == trace.ViewHeader
}

// deriveSpanID hashes the given strings to a span id.
func deriveSpanID(what ...string) trace.SpanID {
	return hashToSpanID(append([]string{"midge/1"}, what...))
}

// hashToSpanID joins lines with newlines and returns the first 8 bytes of their SHA-256. The result is never zero,
// because a zero id means "no span".
func hashToSpanID(lines []string) trace.SpanID {
	sum := sha256.Sum256([]byte(strings.Join(lines, "\n")))
	id := trace.SpanID(sum[:8])
	if id == (trace.SpanID{}) {
		id[7] = 1
	}
	return id
}

// parentPosition returns the position of the server that forwarded the message to the server at the given position.
func parentPosition(position string) string {
	if i := strings.LastIndexByte(position, '.'); i > 0 {
		return position[:i]
	}
	return trace.Origin
}

// CompareHopCount compares trace messages by the number of hops between their server and the server that the client
// published to. It is meant for [slices.SortStableFunc].
func CompareHopCount(a, b *trace.Message) int { return hopCount(a.Position()) - hopCount(b.Position()) }

func hopCount(position string) int {
	if position == trace.Origin {
		return 0
	}
	return 1 + strings.Count(position, ".")
}
