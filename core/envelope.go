package core

// This file is on the hot path of message handling.

import (
	"encoding/base64"
	"encoding/binary"

	"github.com/midge-nats/midge/internal/base/field"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/trace"
)

// What travels beside a message between midge servers is its envelope. The envelope is sent as the name of a queue group
// that no subscription may have. Unlike a header, it cannot be sent by a client, is never delivered or stored, and does not
// count against max_payload. Most messages have none. [P-31]
//
// The name is envelopePrefix, followed by the base64 encoding of a list of fields. A field is a tag byte, the length of its
// value as a uvarint, and the value. A server skips the fields that it does not know, and the end of a longer value.
const envelopePrefix = "$_M:"

// The tags of the fields, with their values. A text is its length as a uvarint, followed by its bytes.
const (
	tagIntent         = 1 + iota // one byte
	tagPosition                  // the role as one byte; stream, creation time and index as 8 bytes each, big endian
	tagDomain                    // a traceMark: view and fromClient as one byte each; id as a uvarint; inbox, hop and parent as texts
	tagWatch                     // a traceMark
	tagRecord                    // a uvarint
	tagHandover                  // the byte 1
	tagRelayFence                // a fenceID as a uvarint
	tagPredatedFence             // a fenceID as a uvarint
	tagPingGateways              // a uvarint
	tagPingedGateways            // a uvarint
	tagNotice                    // see Conn.SendNotice
	tagRequest                   // a responseMark; once for each follower
	tagResponse                  // likewise
	tagRepeat                    // the byte 1
)

// envelope is what travels beside a message.
type envelope struct {
	linkMetadata
	position StreamPosition // valid unless role is noPosition
	traceMarks
	predatedFence fenceID // the oldest fence of the receiver that the message predates

	// An envelope with one of these fields comes without a message.
	relayFence     fenceID // asks the receiver to relay this fence of the sender
	pingGateways   uint64  // asks the receiver to ping its gateways, and to confirm that with this id
	pingedGateways uint64  // the confirmation
	notice         string  // see Conn.SendNotice
}

// isEnvelope reports whether a queue group name would be decoded as an envelope. No subscription may have such a name, because
// its subscriber could then make a server send a forged one.
func isEnvelope[S subject.Bytes](name S) bool {
	return len(name) >= len(envelopePrefix) && string(name[:len(envelopePrefix)]) == envelopePrefix
}

// envelopeStackBytes is enough for the fields of an envelope without trace marks, which then needs no allocation.
const envelopeStackBytes = 48

// appendName appends the queue group name that encodes e to dst.
func (e *envelope) appendName(dst []byte) []byte {
	b := make([]byte, 0, envelopeStackBytes)
	if e.intent != intentPeer {
		b = append(b, tagIntent, 1, byte(e.intent))
	}
	if e.role != noPosition {
		b = e.position.appendBytes(append(b, tagPosition, 1+positionBytes, byte(e.role)))
	}
	if e.domain != nil {
		b = field.AppendText(append(b, tagDomain), encodeTraceMark(e.domain))
	}
	if e.watch != nil {
		b = field.AppendText(append(b, tagWatch), encodeTraceMark(e.watch))
	}
	b = field.AppendNumber(b, tagRecord, e.recordID)
	if e.isHandover {
		b = append(b, tagHandover, 1, 1)
	}
	if e.isRepeat {
		b = append(b, tagRepeat, 1, 1)
	}
	b = field.AppendNumber(field.AppendNumber(b, tagRelayFence, uint64(e.relayFence)), tagPredatedFence, uint64(e.predatedFence))
	b = field.AppendNumber(field.AppendNumber(b, tagPingGateways, e.pingGateways), tagPingedGateways, e.pingedGateways)
	if e.notice != "" {
		b = field.AppendText(append(b, tagNotice), e.notice)
	}
	b = appendResponseMarks(appendResponseMarks(b, tagRequest, &e.request), tagResponse, &e.response)
	return base64.RawURLEncoding.AppendEncode(append(dst, envelopePrefix...), b)
}

func encodeTraceMark(k *traceMark) []byte {
	b := []byte{byte(k.view), 0}
	if k.fromClient {
		b[1] = 1
	}
	return field.AppendText(field.AppendText(field.AppendText(binary.AppendUvarint(b, k.id), k.inbox), k.hop), k.parent)
}

// decodeEnvelope decodes a name for which isEnvelope is true. If the name is malformed or has an unknown intent, the
// message gets the intent that reaches no reserved subject. Any other invalid field is ignored.
func decodeEnvelope(name []byte) (e envelope) {
	unreadable := envelope{linkMetadata: linkMetadata{intent: IntentUserSubject}}
	b, err := base64.RawURLEncoding.AppendDecode(make([]byte, 0, envelopeStackBytes), name[len(envelopePrefix):])
	if err != nil {
		return unreadable
	}
	for len(b) > 0 {
		tag := b[0]
		value, rest, ok := field.CutText(b[1:])
		if !ok {
			return unreadable
		}
		switch b = rest; {
		case len(value) == 0:
		case tag == tagIntent:
			if e.intent = PublishIntent(value[0]); e.intent >= intentCount || e.intent == IntentServer {
				e.intent = unreadable.intent
			}
		case tag == tagPosition && len(value) > positionBytes && positionRole(value[0]).isValid():
			e.role, e.position = positionRole(value[0]), positionFromBytes(value[1:])
		case tag == tagDomain:
			e.domain = decodeTraceMark(value)
		case tag == tagWatch:
			e.watch = decodeTraceMark(value)
		case tag == tagRecord:
			e.recordID = field.DecodeNumber(value)
		case tag == tagHandover:
			e.isHandover = value[0] == 1
		case tag == tagRepeat:
			e.isRepeat = value[0] == 1
		case tag == tagRelayFence:
			e.relayFence = fenceID(field.DecodeNumber(value))
		case tag == tagPredatedFence:
			e.predatedFence = fenceID(field.DecodeNumber(value))
		case tag == tagPingGateways:
			e.pingGateways = field.DecodeNumber(value)
		case tag == tagPingedGateways:
			e.pingedGateways = field.DecodeNumber(value)
		case tag == tagRequest:
			e.request = decodeResponseMark(e.request, value)
		case tag == tagResponse:
			e.response = decodeResponseMark(e.response, value)
		case tag == tagNotice:
			e.notice = string(value)
		}
	}
	return e
}

// decodeTraceMark returns nil if b is not a valid mark.
func decodeTraceMark(b []byte) *traceMark {
	if len(b) < 2 || trace.View(b[0]) > trace.ViewNone {
		return nil
	}
	id, n := binary.Uvarint(b[2:])
	if n <= 0 {
		return nil
	}
	k := &traceMark{view: trace.View(b[0]), fromClient: b[1] != 0, id: id}
	b = b[2+n:]
	for _, target := range []*string{&k.inbox, &k.hop, &k.parent} {
		text, rest, ok := field.CutText(b)
		if !ok {
			return nil
		}
		*target, b = string(text), rest
	}
	if !k.isValid() {
		return nil
	}
	return k
}
