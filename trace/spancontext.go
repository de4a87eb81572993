package trace

import (
	"encoding/hex"
	"strings"
)

// TraceID identifies an OpenTelemetry trace. The zero value means no trace.
type TraceID [16]byte

// SpanID identifies a span within a trace. The zero value means no span.
type SpanID [8]byte

// String returns the id as 32 lower-case hex digits.
func (id TraceID) String() string { return hex.EncodeToString(id[:]) }

// String returns the id as 16 lower-case hex digits.
func (id SpanID) String() string { return hex.EncodeToString(id[:]) }

// SpanContext identifies the span that a message was sent from. It is the parsed value of a traceparent header.
// [W3C Trace Context Level 2]
type SpanContext struct {
	TraceID TraceID
	SpanID  SpanID
	Flags   byte
}

// Sampled reports whether the W3C "sampled" flag is set, which means that the sender records its span.
func (c SpanContext) Sampled() bool { return c.Flags&1 != 0 }

// ParseTraceparent parses the value of a traceparent header as W3C defines it. It is stricter than
// [SampledTraceparent], which decides whether tracing is activated. Here, the version must not be ff, hex digits must
// be lower-case, neither id may be all zeros, and in version 00 nothing may follow the flags. It does not allocate.
// [O-14]
func ParseTraceparent[T []byte | string](value T) (c SpanContext, ok bool) {
	// Example: 00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01
	const size = 55
	if len(value) < size || value[2] != '-' || value[35] != '-' || value[52] != '-' {
		return SpanContext{}, false
	}
	var version, flags [1]byte
	if !decodeHex(version[:], value[:2]) || version[0] == 0xff {
		return SpanContext{}, false
	}
	if !decodeHex(c.TraceID[:], value[3:35]) || c.TraceID == (TraceID{}) {
		return SpanContext{}, false
	}
	if !decodeHex(c.SpanID[:], value[36:52]) || c.SpanID == (SpanID{}) {
		return SpanContext{}, false
	}
	if !decodeHex(flags[:], value[53:size]) {
		return SpanContext{}, false
	}
	if len(value) > size && (version[0] == 0 || value[size] != '-') {
		return SpanContext{}, false
	}
	c.Flags = flags[0]
	return c, true
}

// decodeHex decodes 2*len(dst) lower-case hex digits into dst, and reports whether all of them were valid.
func decodeHex[T []byte | string](dst []byte, digits T) bool {
	for i := range dst {
		high, ok1 := lowerHexDigit(digits[2*i])
		low, ok2 := lowerHexDigit(digits[2*i+1])
		if !ok1 || !ok2 {
			return false
		}
		dst[i] = high<<4 | low
	}
	return true
}

func lowerHexDigit(c byte) (byte, bool) {
	switch {
	case '0' <= c && c <= '9':
		return c - '0', true
	case 'a' <= c && c <= 'f':
		return c - 'a' + 10, true
	}
	return 0, false
}

// traceparentSelector picks one trace context if a message has several traceparent headers. It picks the first valid
// context that is sampled, or else the first valid context. If the header names differ in case, "first" follows the
// byte order of the names, so that the order of a map does not affect the result. [O-14]
type traceparentSelector struct {
	context SpanContext // the best context so far
	name    string      // name of the header that the context came from
	found   bool        // a valid context has been seen
}

// considerHeader considers one header, and keeps its context if it is a valid traceparent that ranks above the current
// choice.
func (c *traceparentSelector) considerHeader(name, value string) {
	if len(name) != len(TraceparentHeader) || !strings.EqualFold(name, TraceparentHeader) {
		return
	}
	offered, ok := ParseTraceparent(value)
	if !ok {
		return
	}
	better := (offered.Sampled() && !c.context.Sampled()) ||
		(offered.Sampled() == c.context.Sampled() && name < c.name)
	if !c.found || better {
		*c = traceparentSelector{context: offered, name: name, found: true}
	}
}

// Context returns the trace context of the message, if it has one. [O-14]
func (r *Request) Context() (SpanContext, bool) {
	var c traceparentSelector
	for name, values := range r.Header {
		for _, v := range values {
			c.considerHeader(name, v)
		}
	}
	return c.context, c.found
}

// SampledContext returns the trace context in a header block, if it has one that is sampled. [O-14]
func SampledContext(hdr []byte) (SpanContext, bool) {
	var c traceparentSelector
	for p := (headerIterator[string]{strings.TrimPrefix(string(hdr), headerLine)}); ; {
		name, value, ok := p.next()
		if !ok {
			return c.context, c.context.Sampled()
		}
		c.considerHeader(name, value)
	}
}
