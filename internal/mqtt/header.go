package mqtt

// This file converts between the properties of a message and its headers. It is on the hot path of message handling.
//

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/mqtt/packet"
	"github.com/midge-nats/midge/internal/pubsub/header"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

const (
	headerStart = "NATS/1.0\r\n"
	crlf        = "\r\n"
)

// The headers of a message.
const (
	headerPrefix      = "Nmqtt-"
	qosHeader         = "Nmqtt-Pub"
	retainHeader      = "Nmqtt-Retain"
	fromHeader        = "Nmqtt-From" // hash of the publisher's client ID, for No Local
	propertyHeader    = header.Wrapper
	contentTypeHeader = "Nmqtt-Content-Type"
	responseHeader    = header.Response
	correlationHeader = "Nmqtt-Correlation"
	formatHeader      = "Nmqtt-Format"
	expiresHeader     = "Nmqtt-Expires"
	// storedHeader marks a message as stored for persistent sessions. It is needed only if the message has streamHeader
	// or requestInfoHeader, which normally mean that it was not stored. The value is the subject of the stored message,
	// so that the header no longer applies when a stream republishes the message on another subject.
	storedHeader      = "Nmqtt-Stored"
	streamHeader      = "Nats-Stream"
	requestInfoHeader = "Nats-Request-Info"
)

// The headers that only the copies in streams have.
const (
	retainedTopicHeader  = "Nmqtt-RTopic"
	retainedFlagsHeader  = "Nmqtt-RFlags"
	retainedOriginHeader = "Nmqtt-ROrigin"
	subjectHeader        = "Nmqtt-Subject"
	unmappedHeader       = "Nmqtt-Mapped"
	pubrelHeader         = "Nmqtt-PubRel"
	pubrelSourceHeader   = "Nmqtt-PubRel-For" // consumer and stream sequence of the message that a PUBREL releases
	responderHeader      = "Midge-Responder"  // hash of the user whom only allow_responses let publish a held message
	expectedSeqHeader    = "Nats-Expected-Last-Subject-Sequence"
)

// plainHeaderStart is the beginning of the header block of every MQTT message. The digit of its QoS follows.
const plainHeaderStart = headerStart + qosHeader + ":"

var base64url = base64.RawURLEncoding

// headerBlock is the header block of a message. It may be empty or malformed.
type headerBlock []byte

// all iterates over the names and values of the headers.
func (h headerBlock) all(yield func(name, value []byte) bool) {
	_, rest, _ := bytes.Cut(h, []byte(crlf))
	for {
		line, after, ok := bytes.Cut(rest, []byte(crlf))
		if !ok || len(line) == 0 {
			return
		}
		if name, value, ok := bytes.Cut(line, []byte(":")); ok && !yield(name, bytes.Trim(value, " \t")) {
			return
		}
		rest = after
	}
}

// isPlain reports whether h has no header but the QoS, like most messages of MQTT clients.
func (h headerBlock) isPlain() bool {
	return len(h) == len(plainHeaderStart+"0\r\n\r\n") && subject.HasPrefix(h, plainHeaderStart)
}

// withoutRetain returns h without retainHeader. It is used for stored messages, which keep RETAIN in a flags header.
//
func (h headerBlock) withoutRetain() headerBlock {
	return protocol.AppendWithoutHeader(nil, h, retainHeader)
}

func appendHeader[N, V string | []byte](dst []byte, name N, value V) []byte {
	return append(append(append(append(dst, name...), ':'), value...), crlf...)
}

// startHeaderBlock appends the first lines of a message's header block.
func startHeaderBlock(dst []byte, qos byte, retain bool) []byte {
	dst = append(append(dst, plainHeaderStart...), '0'+qos, '\r', '\n')
	if retain {
		dst = appendHeader(dst, retainHeader, "1")
	}
	return dst
}

// appendPropertyHeaders appends a header for each property of a message.
func appendPropertyHeaders(dst []byte, props packet.Properties) []byte {
	for p := range props.All {
		switch p.ID {
		case packet.UserProperty:
			dst = appendUserHeader(dst, p.Name, p.Value)
		case packet.ContentType:
			dst = appendEscapedHeader(dst, contentTypeHeader, p.Value)
		case packet.ResponseTopic:
			dst = appendEscapedHeader(dst, responseHeader, p.Value)
		case packet.CorrelationData:
			dst = append(base64url.AppendEncode(append(dst, correlationHeader+":"...), p.Value), crlf...)
		case packet.MessageExpiry:
			dst = append(strconv.AppendInt(append(dst, expiresHeader+":"...), time.Now().UnixMilli()+1000*int64(p.Int), 10), crlf...)
		case packet.PayloadFormat:
			dst = appendHeader(dst, formatHeader, []byte{'0' + byte(p.Int)})
		}
	}
	return dst
}

func isControl(r rune) bool { return r < ' ' || r == 0x7f }

// appendUserHeader appends a User Property as a header of the same name if possible, and wrapped otherwise.
func appendUserHeader(dst, name, value []byte) []byte {
	if needsWrapper(name, value) {
		return header.AppendWrapped(dst, name, value)
	}
	return appendHeader(dst, name, value)
}

// needsWrapper reports whether a User Property cannot be a header of the same name.
func needsWrapper(name, value []byte) bool {
	isInvalidInName := func(r rune) bool { return r <= ' ' || r > '~' || r == ':' }
	if len(name) == 0 || subject.HasPrefix(name, headerPrefix) || bytes.ContainsFunc(name, isInvalidInName) {
		return true
	}
	return len(value) == 0 || value[0] == ' ' || value[len(value)-1] == ' ' || bytes.ContainsFunc(value, isControl)
}

// unwrapUserProperty decodes the value of a propertyHeader that a publisher has sent. It reports false if that is
// malformed, or hides a header that the servers on the message's path would have replaced or checked: nats-server does
// not look into wrappers, and a wrapper starts no trace. The results point into buf if they fit.
func unwrapUserProperty(buf, wrapped []byte) (name, value []byte, ok bool) {
	name, value, ok = header.Unwrap(buf, wrapped)
	n := header.NameOf(nil, name, value)
	controlsTrace := (n.HasPrefix("Nats-Trace-") || n.HasPrefix("Midge-Trace-")) && !needsWrapper(name, value)
	return name, value, ok && !n.Is(requestInfoHeader) && !controlsTrace
}

// withoutImportedResponse returns h without responseHeader if the message has come through a service import. The header
// is the importer's choice, and would name a topic of the exporting account. reply is the message's reply subject: an
// import leaves only reserved ones, which an MQTT client that merely copies requestInfoHeader cannot choose.
func (h headerBlock) withoutImportedResponse(reply []byte) headerBlock {
	hasOwnReply := len(reply) > 0 && !core.IsReservedReply(reply)
	if hasOwnReply || protocol.HeaderValue(h, responseHeader) == nil || !protocol.HasIdentity(h, requestInfoHeader) {
		return h
	}
	return protocol.AppendWithoutHeader(nil, h, responseHeader)
}

// appendEscapedHeader appends a header with a percent-encoded value. It encodes "%", control characters, and leading
// and trailing spaces.
func appendEscapedHeader(dst []byte, name string, value []byte) []byte {
	const digits = "0123456789ABCDEF"
	dst = append(append(dst, name...), ':')
	for i, c := range value {
		isOuterSpace := c == ' ' && (i == 0 || i == len(value)-1)
		if c == '%' || isControl(rune(c)) || isOuterSpace {
			dst = append(dst, '%', digits[c>>4], digits[c&15])
		} else {
			dst = append(dst, c)
		}
	}
	return append(dst, crlf...)
}

// appendUnescaped appends value with each %XX decoded.
func appendUnescaped(dst, value []byte) []byte {
	for i := 0; i < len(value); i++ {
		c := [1]byte{value[i]}
		if c[0] == '%' && i+2 < len(value) {
			if _, err := hex.Decode(c[:], value[i+1:i+3]); err == nil {
				i += 2
			}
		}
		dst = append(dst, c[0])
	}
	return dst
}

// appendHeaderProperties appends the properties that the headers of m stand for, except for the Response Topic.
func appendHeaderProperties(props packet.Properties, m *message) packet.Properties {
	var buf [256]byte
	var hasType, hasCorrelation, hasFormat bool // a NATS client may repeat these headers, but MQTT allows each property once
	for name, value := range m.header.all {
		switch {
		case !subject.HasPrefix(name, headerPrefix):
			props = props.AppendUserProperty(name, value)
		case string(name) == propertyHeader:
			if name, value, ok := unwrapUserProperty(buf[:0], value); ok {
				props = props.AppendUserProperty(name, value)
			}
		case string(name) == contentTypeHeader && !hasType:
			if text := appendUnescaped(buf[:0], value); packet.ValidString(text) {
				props, hasType = props.AppendBytes(packet.ContentType, text), true
			}
		case string(name) == correlationHeader && !hasCorrelation:
			if data, err := base64url.AppendDecode(buf[:0], value); err == nil && len(data) <= packet.MaxFieldLen {
				props, hasCorrelation = props.AppendBytes(packet.CorrelationData, data), true
			}
		case string(name) == formatHeader && !hasFormat && (string(value) == "0" || string(value) == "1"):
			props, hasFormat = props.AppendInt(packet.PayloadFormat, uint32(value[0]-'0')), true
		}
	}
	if m.expires != 0 {
		left := max(m.expires-time.Now().UnixMilli(), 0)
		props = props.AppendInt(packet.MessageExpiry, uint32(min((left+999)/1000, math.MaxUint32)))
	}
	return props
}

// isServerHeader reports whether streams or servers may act on the named header.
func isServerHeader(name []byte) bool {
	return subject.HasPrefix(name, "Nats-") || subject.HasPrefix(name, "Midge-")
}

// isStorageHeader reports whether the named header is one that the server sets itself when it stores or forwards a
// message, and so must not be copied from another header block.
func isStorageHeader(name []byte) bool {
	switch string(name) {
	case qosHeader, storedHeader, protocol.MQTTImportedHeader, retainedTopicHeader, retainedFlagsHeader, retainedOriginHeader, subjectHeader, unmappedHeader:
		return true
	}
	return false
}

// finishHeaderForStorage appends the headers h to dst, the unfinished header block of a message to be stored, and ends
// the block. The headers are written in such a way that the stream does not act on them and no trace is started.
func finishHeaderForStorage(dst []byte, h headerBlock) []byte {
	if h.isPlain() {
		return append(dst, crlf...)
	}
	hasParent := false
	for name, value := range h.all {
		switch {
		case isServerHeader(name):
			dst = header.AppendWrapped(dst, name, value)
		case string(name) == propertyHeader: // once stored, it cannot be told from the server's own wrappers
			var buf [256]byte
			if _, _, ok := unwrapUserProperty(buf[:0], value); ok {
				dst = appendHeader(dst, name, value)
			}
		case !isStorageHeader(name):
			dst = appendHeader(dst, name, value)
			hasParent = hasParent || bytes.EqualFold(name, []byte("traceparent"))
		}
	}
	if hasParent {
		dst = appendHeader(dst, trace.DestHeader, trace.DestDisabled)
	}
	return append(dst, crlf...)
}

// decodeStoredHeader returns the header block that a message had before it was stored with the given headers. The
// result is in buf if it fits.
func decodeStoredHeader(buf []byte, stored headerBlock, qos byte) headerBlock {
	dst := startHeaderBlock(slices.Grow(buf[:0], len(stored)), qos, false)
	for name, value := range stored.all {
		switch {
		case string(name) == propertyHeader:
			if name, value, ok := header.Unwrap(nil, value); ok {
				dst = appendUserHeader(dst, name, value)
			}
		case !isServerHeader(name) && !isStorageHeader(name):
			dst = appendHeader(dst, name, value)
		}
	}
	return append(dst, crlf...)
}
