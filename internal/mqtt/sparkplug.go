package mqtt

// This file makes the server aware of Sparkplug B.

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

const (
	sparkplugPrefix   = "spBv1//0."
	certificatePrefix = "$sparkplug.certificates."
)

func isSparkplugBirth(s []byte) bool {
	return subject.HasPrefix(s, sparkplugPrefix) && (subject.Matches(s, "*.*.NBIRTH.*") || subject.Matches(s, "*.*.DBIRTH.*.*"))
}

func isSparkplugDeath(s []byte) bool {
	return subject.HasPrefix(s, sparkplugPrefix) && (subject.Matches(s, "*.*.NDEATH.*") || subject.Matches(s, "*.*.DDEATH.*.*"))
}

// publishBirthCertificate publishes and retains a copy of m if m is a birth message.
func (a *account) publishBirthCertificate(p *core.Publisher, m *message, ack *pendingAck) {
	if !isSparkplugBirth(m.subject) {
		return
	}
	h := finishHeaderForStorage(startHeaderBlock(nil, 0, !m.retain), m.header)
	certificate := message{
		subject: append([]byte(certificatePrefix), m.subject...), header: protocol.AppendWithoutHeader(nil, h, trace.DestHeader),
		payload: m.payload, qos: m.qos,
	}
	if a.hasPersistence() {
		a.retain(p, &certificate, ack)
	}
	p.PublishInternal(a.core, certificate.subject, nil, h, m.payload)
}

// withTimestamp returns a copy of a protobuf message in which field 1 is the present time in Unix milliseconds. If the
// payload is not a protobuf message, it is returned unchanged.
func withTimestamp(payload []byte) []byte {
	const timestampKey = 1 << 3 // field 1, as a varint
	start, end := len(payload), len(payload)
	for at := 0; at < len(payload); {
		key, size := measureProtobufField(payload[at:])
		if size == 0 {
			return payload
		}
		if key == timestampKey {
			start, end = at, at+size
		}
		at += size
	}
	return slices.Concat(payload[:start], binary.AppendUvarint([]byte{timestampKey}, uint64(time.Now().UnixMilli())), payload[end:])
}

// measureProtobufField returns the key and the size in bytes of the first field in b. The size is 0 if the field is
// invalid.
func measureProtobufField(b []byte) (key uint64, size int) {
	const varint, fixed64, delimited, fixed32 = 0, 1, 2, 5 // the wire types
	key, size = binary.Uvarint(b)
	if size <= 0 || key>>3 == 0 {
		return 0, 0
	}
	switch value, n := binary.Uvarint(b[size:]); {
	case key&7 == fixed64:
		size += 8
	case key&7 == fixed32:
		size += 4
	case key&7 == varint && n > 0:
		size += n
	case key&7 == delimited && n > 0 && value <= uint64(len(b)):
		size += n + int(value)
	default:
		return 0, 0
	}
	if size > len(b) {
		return 0, 0
	}
	return key, size
}
