package protocol

import (
	"crypto/sha256"
	"encoding/base32"
	"encoding/base64"
	"encoding/hex"
)

// MQTTDeliverPrefix begins the deliver subjects of the consumers in which MQTT sessions keep their messages.
const MQTTDeliverPrefix = "$MQTT.sub."

// NextMQTTDeliverSubject returns the only deliver subject to which a session's consumer may move while current still
// has a subscriber. It depends on current, so that an update which arrives late cannot undo a later move.
func NextMQTTDeliverSubject(current string) string {
	sum := sha256.Sum256([]byte(current))
	return MQTTDeliverPrefix + base32.StdEncoding.EncodeToString(sum[:])[:22]
}

// AppendMQTTGroupSubject appends a subject that carries no messages. A server has a plain subscription to it while
// it has a member of the queue group on subj that gets its stored messages from the group's consumer.
func AppendMQTTGroupSubject(dst []byte, queue, subj string) []byte {
	var buf [256]byte
	sum := sha256.Sum256(append(append(append(buf[:0], queue...), ' '), subj...))
	return hex.AppendEncode(append(dst, MQTTDeliverPrefix...), sum[:16])
}

// The queue names of the subscriptions to a subject from AppendMQTTGroupSubject. A server has one such subscription for
// each of its MQTT members, so that other servers can tell what kinds of member a queue subscription stands for.
const (
	MQTTMember         = "member"
	MQTTParentMember   = "parent" // its filter is not the subject itself, but the subject followed by "/#"
	MQTTConsumerSuffix = "-consumer"
)

// MQTTParentSuffix ends the subscription ID of the extra "a" for the filter "a/#".
const MQTTParentSuffix = " fwc"

// MQTTTakenHeader lists, in the stored copy of a message, the shared subscriptions in which a member without the
// consumer gets the message. Their consumers must skip the copy. The IDs are from AppendMQTTShareID.
const MQTTTakenHeader = "Midge-Taken"

// AppendMQTTShareID appends the ID of a shared subscription, and a dot.
func AppendMQTTShareID(dst []byte, queue, subj string, isParent bool) []byte {
	var buf [256]byte
	text := append(append(append(buf[:0], queue...), ' '), subj...)
	if isParent {
		text = append(text, " #"...)
	}
	sum := sha256.Sum256(text)
	return append(base64.RawURLEncoding.AppendEncode(dst, sum[:9]), '.')
}
