package protocol

import "bytes"

// The prefixes of subjects that servers use among themselves. Clients may not publish to gateway reply subjects or Raft
// subjects, and may not use any of these prefixes in a reply subject. [P-20]
const (
	GatewayReplyPrefix    = "_GR_."    // reply subjects that are routed across gateways [gateway.md 8.2]
	OldGatewayReplyPrefix = "$GR."     // the gateway reply prefix of servers up to 2.15.0
	ServiceReplyPrefix    = "_R_."     // reply subjects that service imports generate
	StreamPrefix          = "$JS."     // JetStream: API, acknowledgements and flow control
	AckPrefix             = "$JS.ACK." // acknowledgements of messages delivered from streams
	GroupPrefix           = "$NRG."    // Raft groups
)

// The subjects of MQTT.
const (
	MQTTPrefix        = "$MQTT."     // sessions, retained messages and their housekeeping
	MQTTPublishPrefix = "$MQTT.pub." // followed by a subject, publishes there with QoS
)

// IfWantedHeader with the value "true" asks an interest stream to ignore a message that no consumer wants.
const IfWantedHeader = "Midge-If-Wanted"

// IfDomainHeader restricts a message under $MQTT to the streams of one JetStream domain. The value "_" stands for
// servers without a domain. The header is not stored.
const IfDomainHeader = "Midge-If-Domain"

// MQTTImportedHeader tells another server that an MQTT message has come through an import or a hub's mapping, and so
// has no stored copy with its present account and subject.
const MQTTImportedHeader = "Nmqtt-Imported"

// LoopPrefix is the prefix of the subjects that leafnodes use to detect loops. [L-8]
const LoopPrefix = "$LDS."

// ForGateways reports whether subj is a gateway reply subject, with either the current or the old prefix.
func ForGateways[S ~string | ~[]byte](subj S) bool {
	return hasProperPrefix(subj, GatewayReplyPrefix) || hasProperPrefix(subj, OldGatewayReplyPrefix)
}

// hasProperPrefix reports whether s starts with prefix and is longer than it.
func hasProperPrefix[S ~string | ~[]byte](s S, prefix string) bool {
	return len(s) > len(prefix) && string(s[:len(prefix)]) == prefix
}

// IsMQTTHousekeeping reports whether a subject is one on which servers exchange their own messages about MQTT.
func IsMQTTHousekeeping(subj []byte) bool {
	rest, ok := bytes.CutPrefix(subj, []byte(MQTTPrefix))
	return ok && !bytes.HasPrefix(rest, []byte("pub.")) && !bytes.HasPrefix(rest, []byte("reply."))
}

// MaxMQTTHousekeepingBytes returns the size limit for the servers' internal MQTT messages on a leafnode link with the
// given max_payload. The limit is higher than max_payload, because a client's message gains headers when it is stored,
// and is encoded in base64 when it is read back.
func MaxMQTTHousekeepingBytes(maxPayload int64) int64 { return 2*maxPayload + 128<<10 }
