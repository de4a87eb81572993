package protocol

import (
	"crypto/sha256"
	"encoding/base32"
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

// AppendMQTTGroupSubject appends a subject that carries no messages. A server subscribes to it while it has a member of
// the queue group on subj that gets its stored messages from the group's consumer.
func AppendMQTTGroupSubject(dst []byte, queue, subj string) []byte {
	var buf [256]byte
	sum := sha256.Sum256(append(append(append(buf[:0], queue...), ' '), subj...))
	return hex.AppendEncode(append(dst, MQTTDeliverPrefix...), sum[:16])
}
