package headers

import (
	"bytes"
	"encoding/hex"
	"strconv"

	"github.com/midge-nats/midge/internal/base/token"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/trace"
)

// The functions in this file run for each message of a search, and do not allocate. [I-20]

// MsgID returns the Nats-Msg-Id by which a stream recognizes duplicates, or nil.
func MsgID(hdr []byte) []byte {
	var h Publish
	h.Parse(hdr)
	return h.MsgID
}

// Has reports whether any line of a header block has the given name, in any case, and value.
func Has(hdr, name, value []byte) bool {
	return bytes.Contains(hdr, value) && hasValue(hdr, name, func(v []byte) bool { return bytes.Equal(v, value) })
}

var traceparentName = []byte(trace.TraceparentHeader)

// HasTraceID reports whether a header block has a traceparent with the trace id given in hex digits.
func HasTraceID(hdr, id []byte) bool {
	return hasValue(hdr, traceparentName, func(v []byte) bool {
		_, rest, _ := bytes.Cut(v, []byte("-")) // version-traceid-parentid-flags
		return len(rest) > len(id) && rest[len(id)] == '-' && bytes.EqualFold(rest[:len(id)], id)
	})
}

// TraceID returns the trace id in the header that Traceparent returns, or zero.
func TraceID(hdr []byte) (id trace.TraceID) {
	if len(hdr) < minTracedHeaderBytes { // as for most messages that have only an id
		return id
	}
	hasValue(hdr, traceparentName, func(v []byte) bool {
		if len(v) != traceparentLength {
			return false
		}
		if _, err := hex.Decode(id[:], v[len("00-"):][:2*len(id)]); err != nil {
			id = trace.TraceID{}
		}
		return true
	})
	return id
}

const (
	traceparentLength    = 55
	minTracedHeaderBytes = len(api.HeaderVersion+"\r\n"+trace.TraceparentHeader+":") + traceparentLength
)

// Traceparent returns the first traceparent header that has the length of version 00, or "".
func Traceparent(hdr []byte) (value string) {
	hasValue(hdr, traceparentName, func(v []byte) bool {
		if len(v) == traceparentLength {
			value = string(v)
		}
		return value != ""
	})
	return value
}

// hasValue reports whether isWanted accepts the trimmed value of any line with the given name, in any case.
func hasValue(hdr, name []byte, isWanted func(value []byte) bool) bool {
	_, rest, _ := bytes.Cut(hdr, crlf)
	for len(rest) > 0 {
		var line []byte
		line, rest, _ = bytes.Cut(rest, crlf)
		n := len(name)
		hasName := len(line) > n && line[n] == ':' && bytes.EqualFold(line[:n], name)
		if hasName && isWanted(bytes.Trim(line[n+1:], " \t")) {
			return true
		}
	}
	return false
}

// Origin is the value of a Nats-Stream-Source header:
//
//	<stream> <seq> <filter> <dest> <original subject> <stream id>
//
// A message that a nats-server has stored may lack the last fields.
type Origin struct {
	Stream   []byte // as returned by QualifyName
	Seq      uint64
	Subject  []byte
	StreamID []byte
}

// apiHashLen is the length of the hash that QualifyName adds to a name.
const apiHashLen = 8

// QualifyName returns the name by which the headers Nats-Stream-Source and Nats-Counter-Sources know a source. For an
// external one, a colon and a hash of the API prefix follow the stream's name, as on nats-server. [jetstream-api.md 9]
func QualifyName(cfg *api.StreamSource) string {
	if cfg.External == nil || cfg.External.APIPrefix == "" {
		return cfg.Name
	}
	return cfg.Name + ":" + token.HashName(cfg.External.APIPrefix, apiHashLen)
}

// IsStream reports whether the origin is a stream with the given name, in any account or domain.
func (o *Origin) IsStream(name string) bool {
	n := len(name)
	isQualified := len(o.Stream) == n+1+apiHashLen && o.Stream[n] == ':'
	return (isQualified || len(o.Stream) == n) && string(o.Stream[:n]) == name
}

// ParseOrigin returns the origin of a sourced message, which points into hdr.
func ParseOrigin(hdr []byte) (o Origin, ok bool) {
	var h Publish
	h.Parse(hdr)
	var fields [6][]byte
	for i, rest := 0, h.Source; i < len(fields); i++ {
		fields[i], rest, _ = bytes.Cut(rest, []byte(" "))
	}
	if len(fields[1]) == 0 {
		return o, false
	}
	seq, err := strconv.ParseUint(string(fields[1]), 10, 64)
	return Origin{Stream: fields[0], Seq: seq, Subject: fields[4], StreamID: fields[5]}, err == nil
}
