package core

// This file is on the hot path of message handling.

import (
	"encoding/base64"

	"github.com/midge-nats/midge/internal/base/field"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
)

// An envelope is the metadata that midge servers send each other with a message. It is encoded as a queue group
// name that no subscription may have. Unlike a header, it cannot be sent by a client, is never delivered or stored,
// and does not count against max_payload. Most messages have none. [P-31]
//
// The name is envelopePrefix, followed by the base64 encoding of a list of fields. A field is a tag byte, the length of
// its value as a uvarint, and the value. A server skips the fields that it does not know, and the end of a longer
// value.
const envelopePrefix = "$_M:"

// The tags of the fields, with their values. Package internal/trace/record/mark defines the values of the exported
// ones.
const (
	tagIntent            = 1 + iota // one byte
	tagPosition                     // the role as one byte; stream, creation time and index as 8 bytes each, big endian
	TagDomain                       // the mark of a tracing domain
	TagWatch                        // the mark of a watch
	TagRecord                       // the mark of the sandbox's record
	tagHandover                     // the byte 1
	tagRelayFence                   // a fenceID as a uvarint
	tagPredatedFence                // a fenceID as a uvarint
	tagPingGateways                 // a uvarint
	tagPingedGateways               // a uvarint
	tagNotice                       // see Conn.SendNotice
	TagRequest                      // the mark of a followed request
	TagResponse                     // the mark of its response
	tagRepeat                       // the byte 1
	tagAuthUsers                    // see authUsers
	tagKept                         // see keptAdd
	tagPullRest                     // the byte 1
	tagSender                       // a disclosure.Sender; it is sent among the marks
	tagScope                        // see access.Scope.Encode
	tagOnlyForImport                // the byte 1
	tagReaders                      // a disclosure.Readers
	tagParentSpan                   // see linkMetadata.parentSpan; it is sent among the marks
	tagKeptFromLeafnodes            // the byte 1
	tagSerial                       // a uvarint
	tagWantsSerials                 // the byte 1
	tagNextSeq                      // StreamPosition.NextSeq as a uvarint; it follows tagPosition
)

// envelope is the decoded metadata of a message between servers.
type envelope struct {
	linkMetadata
	position      StreamPosition // valid unless role is noPosition
	marks         string         // the encoded fields with exported tags
	predatedFence fenceID        // the oldest fence of the receiver that the message predates
	authUsers     authUsers      // who may receive a login request; it is sent among the marks
	kept          string         // the value of tagKept; it is sent among the marks
	scope         string         // the value of tagScope; it is sent among the marks

	// An envelope with one of these fields comes without a message.
	relayFence     fenceID // asks the receiver to relay this fence of the sender
	pingGateways   uint64  // asks the receiver to ping its gateways, and to confirm that with this id
	pingedGateways uint64  // the confirmation
	notice         string  // see Conn.SendNotice
	wantsSerials   bool    // see Account.RequestSerialsAndWait
}

// isEnvelope reports whether a queue group name would be decoded as an envelope. No subscription may have such a name,
// because its subscriber could then make a server send a forged one.
func isEnvelope[S subject.Bytes](name S) bool {
	return len(name) >= len(envelopePrefix) && string(name[:len(envelopePrefix)]) == envelopePrefix
}

// envelopeStackBytes is enough for the fields of an envelope without trace marks, which then needs no allocation.
const envelopeStackBytes = 64

// appendName appends the queue group name that encodes e to dst.
func (e *envelope) appendName(dst []byte) []byte {
	b := make([]byte, 0, envelopeStackBytes)
	if e.intent != intentPeer {
		b = append(b, tagIntent, 1, byte(e.intent))
	}
	if e.role != noPosition {
		b = e.position.appendBytes(append(b, tagPosition, 1+positionBytes, byte(e.role)))
		b = field.AppendNumber(b, tagNextSeq, e.position.NextSeq)
	}
	b = append(b, e.marks...)
	if e.isHandover {
		b = append(b, tagHandover, 1, 1)
	}
	if e.isRepeat {
		b = append(b, tagRepeat, 1, 1)
	}
	if e.hasPullRest {
		b = append(b, tagPullRest, 1, 1)
	}
	if e.isOnlyForImport {
		b = append(b, tagOnlyForImport, 1, 1)
	}
	if e.isKeptFromLeafnodes {
		b = append(b, tagKeptFromLeafnodes, 1, 1)
	}
	if e.wantsSerials {
		b = append(b, tagWantsSerials, 1, 1)
	}
	b = field.AppendNumber(b, tagSerial, e.serial)
	if e.readers != "" {
		b = field.AppendText(append(b, tagReaders), e.readers)
	}
	b = field.AppendNumber(field.AppendNumber(b, tagRelayFence, uint64(e.relayFence)), tagPredatedFence, uint64(e.predatedFence))
	b = field.AppendNumber(field.AppendNumber(b, tagPingGateways, e.pingGateways), tagPingedGateways, e.pingedGateways)
	if e.notice != "" {
		b = field.AppendText(append(b, tagNotice), e.notice)
	}
	return base64.RawURLEncoding.AppendEncode(append(dst, envelopePrefix...), b)
}

// decodeEnvelope decodes a name for which isEnvelope is true. If the name is malformed or has an unknown intent, the
// message gets the intent that reaches no reserved subject. Any other invalid field is ignored.
func decodeEnvelope(name []byte) (e envelope) {
	unreadable := envelope{linkMetadata: linkMetadata{intent: IntentUserSubject}}
	b, err := base64.RawURLEncoding.AppendDecode(make([]byte, 0, envelopeStackBytes), name[len(envelopePrefix):])
	if err != nil {
		return unreadable
	}
	var marks []byte
	for len(b) > 0 {
		tag := b[0]
		value, rest, ok := field.CutText(b[1:])
		if !ok {
			return unreadable
		}
		b = rest
		if len(value) == 0 {
			continue
		}
		switch {
		case tag == tagIntent:
			e.intent = PublishIntent(value[0])
			if e.intent >= intentCount || e.intent == IntentServer {
				e.intent = unreadable.intent
			}
		case tag == tagPosition && len(value) > positionBytes && positionRole(value[0]).isValid():
			e.role, e.position = positionRole(value[0]), positionFromBytes(value[1:])
		case tag == tagNextSeq && e.role != noPosition:
			e.position.NextSeq = field.DecodeNumber(value)
		case tag == TagDomain, tag == TagWatch, tag == TagRecord, tag == TagRequest, tag == TagResponse:
			marks = field.AppendText(append(marks, tag), value)
		case tag == tagHandover:
			e.isHandover = value[0] == 1
		case tag == tagRepeat:
			e.isRepeat = value[0] == 1
		case tag == tagPullRest:
			e.hasPullRest = value[0] == 1
		case tag == tagOnlyForImport:
			e.isOnlyForImport = value[0] == 1
		case tag == tagKeptFromLeafnodes:
			e.isKeptFromLeafnodes = value[0] == 1
		case tag == tagWantsSerials:
			e.wantsSerials = value[0] == 1
		case tag == tagSerial:
			e.serial = field.DecodeNumber(value)
		case tag == tagReaders:
			e.readers = disclosure.Readers(value)
		case tag == tagParentSpan:
			e.parentSpan = string(value)
		case tag == tagSender:
			e.sender = disclosure.Sender(value)
		case tag == tagAuthUsers:
			e.authUsers = authUsers(value)
		case tag == tagScope:
			e.scope = string(value)
		case tag == tagKept:
			e.kept = string(value)
		case tag == tagRelayFence:
			e.relayFence = fenceID(field.DecodeNumber(value))
		case tag == tagPredatedFence:
			e.predatedFence = fenceID(field.DecodeNumber(value))
		case tag == tagPingGateways:
			e.pingGateways = field.DecodeNumber(value)
		case tag == tagPingedGateways:
			e.pingedGateways = field.DecodeNumber(value)
		case tag == tagNotice:
			e.notice = string(value)
		}
	}
	e.marks = string(marks)
	return e
}
