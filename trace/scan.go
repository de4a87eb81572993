package trace

// Hot path: Wanted runs for every message that has headers.

import (
	"bytes"
	"encoding/binary"
	"strings"
)

// headerLine is the first line of every header block that can activate tracing. A block with a status, such as
// "NATS/1.0 503\r\n", never activates tracing. [T-3]
const headerLine = "NATS/1.0\r\n"

// Headers holds the values of the headers that control the tracing of one message. It shares no memory with the buffer
// that was passed to Scan.
type Headers struct {
	// Dest is the subject on which the sender wants the trace message to be published. It is empty if External is
	// set. It has not been validated.
	Dest string

	// Hop is the hop id that the sending server assigned to the message. It must be ignored if the message came from a
	// client. [T-29]
	Hop string

	// OriginAccount is the value of the [OriginAccountHeader]. If it is not empty, the message is not traced. [T-16]
	OriginAccount string

	// AcceptEncoding chooses the compression of the trace message. [T-36]
	AcceptEncoding string

	// Only is set if the message is to be traced but not delivered. It is always false if External is set. [T-7]
	Only bool

	// Room is set if streams should check that the message fits within their limits; see [RoomHeader].
	Room bool

	// Detail is set if the trace message is to include the [StreamDetail] of JetStream events; see [DetailHeader].
	Detail bool

	// FullView is set if the sender asks for [ViewFull]; see [ViewHeader].
	FullView bool

	// ResponseTimeout is the value of the [ResponseHeader].
	ResponseTimeout string

	// Parent, if not empty, overrides the value of the [ParentHeader]. Inside a tracing domain, servers send that value
	// in the control line instead of a header, so Scan does not set this field. [D-9]
	Parent string

	// External is set if tracing is requested by a sampled traceparent header and there is no [DestHeader]. The trace
	// message then goes to the account's configured destination. [T-6]
	External bool

	// block is the raw header block, from which the trace message's request.header is written.
	block string
}

// Wanted reports whether a header block might activate tracing; if so, the caller must confirm with [Scan]. It
// returns false for nearly every message, and for those messages it is the only cost of tracing. The traceparent
// header is considered only if external is true, which means that the account has a trace destination. [T-1] [T-10]
func Wanted(hdr []byte, external bool) bool {
	if !external {
		return containsTraceDest(hdr)
	}
	// A header name ends at a colon, so Nats-Trace-Dest and traceparent can both be found by looking backwards from
	// each colon. That takes a single pass, and the block need not be converted to lower case.
	for at := 0; ; at++ {
		i := bytes.IndexByte(hdr[at:], ':')
		if i < 0 {
			return false
		}
		at += i
		if at == 0 || hdr[at-1]|0x20 != 't' {
			continue
		}
		if bytes.HasSuffix(hdr[:at], destBytes) || (hasTraceparentSuffix(hdr[:at]) && startsWithSampledTraceparent(hdr[at+1:])) {
			return true
		}
	}
}

// startsWithSampledTraceparent reports whether a traceparent header requests tracing. The rest argument is the header
// block after that header's colon. Most traceparent headers do not request tracing, and such messages need no work
// beyond this check. [O-35]
func startsWithSampledTraceparent(rest []byte) bool {
	end := bytes.IndexByte(rest, '\r') // end of the line, unless the line is malformed
	if end < 0 {
		return false
	}
	if !bytes.HasPrefix(rest[end:], crlfBytes) {
		end = bytes.Index(rest, crlfBytes)
		if end < 0 {
			return false
		}
	}
	value := rest[:end]
	for len(value) > 0 && isBlank(value[0]) {
		value = value[1:]
	}
	for n := len(value); n > 0 && isBlank(value[n-1]); n-- {
		value = value[:n-1]
	}
	return SampledTraceparent(value)
}

func isBlank(c byte) bool { return c == ' ' || c == '\t' }

var crlfBytes = []byte("\r\n")

// containsTraceDest reports whether hdr contains "Trace-Dest". It is several times faster than bytes.Contains with the
// full name, because it searches for the T, which is rarer in header blocks than the N of "Nats-". Scan checks the rest
// of the header name.
func containsTraceDest(hdr []byte) bool {
	const afterT = "race-Dest"
	for at := len(headerLine); at < len(hdr); at++ {
		i := bytes.IndexByte(hdr[at:], 'T')
		if i < 0 {
			return false
		}
		at += i
		if rest := hdr[at+1:]; len(rest) > len(afterT) && string(rest[:len(afterT)]) == afterT {
			return true
		}
	}
	return false
}

// destBytes is the header name Nats-Trace-Dest as a byte slice.
var destBytes = []byte(DestHeader)

func hasTraceparentSuffix(b []byte) bool {
	if len(b) < len(TraceparentHeader) {
		return false
	}
	return isTraceparent(b[len(b)-len(TraceparentHeader):])
}

func isTraceparent(name []byte) bool {
	if len(name) != len(TraceparentHeader) {
		return false
	}
	// Compare the name as two overlapping 64-bit words, with each letter converted to lower case.
	const lowerCaseBits = 0x2020202020202020
	first, last := binary.LittleEndian.Uint64(name), binary.LittleEndian.Uint64(name[len(TraceparentHeader)-8:])
	return first|lowerCaseBits == traceparentFirst && last|lowerCaseBits == traceparentLast
}

// The first eight and the last eight letters of "traceparent", as 64-bit words for isTraceparent.
var (
	traceparentFirst = binary.LittleEndian.Uint64([]byte(TraceparentHeader))
	traceparentLast  = binary.LittleEndian.Uint64([]byte(TraceparentHeader[len(TraceparentHeader)-8:]))
)

// headerIterator iterates over the name-value pairs of a header block, using tracing's parsing rules. A name is
// everything up to the next colon. Pairs with an empty name or value are skipped. A line without a final CRLF ends the
// iteration. [T-4]
type headerIterator[T []byte | string] struct{ rest T }

// next returns the next pair, or false at the end. It allocates nothing.
func (p *headerIterator[T]) next() (name, value T, ok bool) {
	var none T
	for {
		colon := indexByte(p.rest, ':')
		if colon < 0 {
			return none, none, false
		}
		name, value = p.rest[:colon], p.rest[colon+1:]
		for len(value) > 0 && isBlank(value[0]) {
			value = value[1:]
		}
		end := indexCRLF(value)
		if end < 0 {
			return none, none, false
		}
		p.rest = value[end+2:]
		value = value[:end]
		for n := len(value); n > 0 && isBlank(value[n-1]); n-- {
			value = value[:n-1]
		}
		if len(name) > 0 && len(value) > 0 {
			return name, value, true
		}
	}
}

// indexByte returns the index of the first c in s, or -1. It uses a plain loop, because names and values are short and
// a type switch to call the standard library would cost more than it saves.
func indexByte[T []byte | string](s T, c byte) int {
	for i := range len(s) {
		if s[i] == c {
			return i
		}
	}
	return -1
}

func indexCRLF[T []byte | string](s T) int {
	for i := 1; i < len(s); i++ {
		if s[i] == '\n' && s[i-1] == '\r' {
			return i - 1
		}
	}
	return -1
}

// Scan parses the header block of a message and reports whether the message is a candidate for tracing. If hdr is
// truncated, only its complete lines are used. The result does not refer to hdr. Scan allocates once for a candidate,
// and not at all otherwise. [trace.md 2.2]
func Scan(hdr []byte) (Headers, bool) {
	if len(hdr) < len(headerLine) || string(hdr[:len(headerLine)]) != headerLine {
		return Headers{}, false
	}
	var dest, sampled bool
	for p := (headerIterator[[]byte]{hdr[len(headerLine):]}); !dest; {
		name, value, ok := p.next()
		if !ok {
			break
		}
		switch {
		case string(name) == DestHeader:
			// Only the first destination header can disable tracing; later ones are ordinary data. [T-5]
			if string(value) == DestDisabled {
				return Headers{}, false
			}
			dest = true
		case isTraceparent(name):
			sampled = sampled || SampledTraceparent(value)
		}
	}
	if !dest && !sampled {
		return Headers{}, false
	}
	return collectHeaders(string(hdr[len(headerLine):]), !dest), true
}

// collectHeaders builds Headers from the first value of each header that controls tracing.
func collectHeaders(block string, external bool) Headers {
	h := Headers{External: external, block: block}
	var only string
	first := func(to *string, value string) {
		if *to == "" {
			*to = value
		}
	}
	for p := (headerIterator[string]{block}); ; {
		name, value, ok := p.next()
		if !ok {
			break
		}
		switch name {
		case DestHeader:
			first(&h.Dest, value)
		case OnlyHeader:
			first(&only, value)
		case HopHeader:
			first(&h.Hop, value)
		case OriginAccountHeader:
			first(&h.OriginAccount, value)
		case AcceptEncodingHeader:
			first(&h.AcceptEncoding, value)
		case ViewHeader:
			h.FullView = value == ViewFull.String()
		case ResponseHeader:
			first(&h.ResponseTimeout, value)
		case RoomHeader:
			h.Room = true
		case DetailHeader:
			h.Detail = true
		}
	}
	h.Only = !external && IsYes(only)
	return h
}

// IsYes reports whether v, the value of a Nats-Trace-Only header, means true. [T-7]
func IsYes(v string) bool {
	return v == "1" || strings.EqualFold(v, "true") || strings.EqualFold(v, "on")
}
