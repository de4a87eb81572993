package trace

import (
	"encoding/hex"
	"strings"
)

// ParentHeader is the header in which a server that exports its spans announces its own span to a nats-server, if the
// trace has a destination. A midge server gets the announcement beside the message. Servers that do not export pass it
// on. [O-15]
const ParentHeader = "Midge-Trace-Parent"

// Origin is the position, on a message's path, of the server that the client published to. The position of every other
// server is the hop id under which it received the message.
const Origin = "0"

// The limits on a valid hop id: how many dot-separated numbers it may have, and how many digits each number may have.
// Real hop ids are far shorter.
const (
	maxHopDepth  = 64 // dot-separated numbers in a hop id
	maxHopDigits = 9
)

// IsPosition reports whether hop is a well-formed hop id, and so can be a server's position on the message's path. It
// must consist of 1 to 64 dot-separated numbers, each with at most 9 digits and no leading zero.
func IsPosition(hop string) bool {
	numbers, digits := 1, 0
	for i := range len(hop) {
		c := hop[i]
		switch {
		case c == '.' && digits > 0:
			numbers, digits = numbers+1, 0
		case '0' <= c && c <= '9' && (digits > 0 || c != '0'):
			digits++
		default:
			return false
		}
		if digits > maxHopDigits || numbers > maxHopDepth {
			return false
		}
	}
	return digits > 0
}

// Announcement is the value of a [ParentHeader]. It holds the span and the position of the nearest upstream server
// that exports its own spans.
type Announcement struct {
	SpanContext
	// Position is that server's place on the message's path: its hop id, or [Origin].
	Position string
}

// Append appends the announcement to dst, formatted as the value of a [ParentHeader].
func (a *Announcement) Append(dst []byte) []byte {
	dst = hex.AppendEncode(dst, a.TraceID[:])
	dst = hex.AppendEncode(append(dst, '-'), a.SpanID[:])
	dst = hex.AppendEncode(append(dst, '-'), []byte{a.Flags})
	return append(append(dst, '-'), a.Position...)
}

// String returns the announcement, formatted as the value of a [ParentHeader].
func (a *Announcement) String() string { return string(a.Append(nil)) }

// ParseAnnouncement parses the value of a [ParentHeader]. Use [Announcement.Leads] to check that the announcement
// belongs to the message that carries it.
func ParseAnnouncement(value string) (a Announcement, ok bool) {
	// Example: 4bf92f3577b34da6a3ce929d0e0e4736-b7ad6b7169203331-01-1.2
	const size = 53
	if len(value) <= size || value[32] != '-' || value[49] != '-' || value[size-1] != '-' {
		return Announcement{}, false
	}
	var flags [1]byte
	hasTraceID := decodeHex(a.TraceID[:], value[:32]) && a.TraceID != (TraceID{})
	hasSpanID := decodeHex(a.SpanID[:], value[33:49]) && a.SpanID != (SpanID{})
	if !hasTraceID || !hasSpanID || !decodeHex(flags[:], value[50:52]) {
		return Announcement{}, false
	}
	a.Flags, a.Position = flags[0], value[size:]
	return a, a.Position == Origin || IsPosition(a.Position)
}

// Leads reports whether the announcement comes from a server upstream of the given position. If it does not, the
// header is left over from another message whose headers an application copied. [O-16]
func (a *Announcement) Leads(position string) bool {
	if a.Position == Origin || position == Origin {
		return true
	}
	rest, ok := strings.CutPrefix(position, a.Position)
	return ok && strings.HasPrefix(rest, ".")
}

// Position returns the position of the server that sent the trace message. It is [Origin] if the client published to
// that server, or if the message had no hop id.
func (m *Message) Position() string {
	if hop := m.Hop(); IsPosition(hop) {
		return hop
	}
	return Origin
}

// Announced returns the announcement in the traced message's [ParentHeader], if it is valid for this server. An
// announcement sent by a client is never valid. [O-16]
func (m *Message) Announced() (Announcement, bool) {
	values := m.Request.Header[ParentHeader]
	if !m.Ingress().Kind.isLink() || len(values) == 0 {
		return Announcement{}, false
	}
	a, ok := ParseAnnouncement(values[0])
	if !ok || !a.Leads(m.Position()) {
		return Announcement{}, false
	}
	if c, known := m.Request.Context(); known && c.TraceID != a.TraceID {
		return Announcement{}, false
	}
	return a, true
}

// LeftDomain reports whether the last number of a hop id was issued by a tracing domain that hides its servers. Such a
// domain issues random nine-digit numbers, whereas other servers number their hops from 1. [D-8]
func LeftDomain(hop string) bool {
	return len(hop)-strings.LastIndexByte(hop, '.')-1 == maxHopDigits
}
