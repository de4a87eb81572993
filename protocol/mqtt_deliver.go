package protocol

import (
	"crypto/sha256"
	"encoding/base32"
)

// MQTTDeliverPrefix begins the deliver subjects of the consumers in which MQTT sessions keep their messages.
const MQTTDeliverPrefix = "$MQTT.sub."

// NextMQTTDeliverSubject returns the only deliver subject to which a session's consumer may move while current still
// has a subscriber. It depends on current, so that an update which arrives late cannot undo a later move.
func NextMQTTDeliverSubject(current string) string {
	sum := sha256.Sum256([]byte(current))
	return MQTTDeliverPrefix + base32.StdEncoding.EncodeToString(sum[:])[:22]
}
