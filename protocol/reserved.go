package protocol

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

// IfWantedHeader, with the value "true", asks an interest stream to ignore a message that no consumer wants.
const IfWantedHeader = "Midge-If-Wanted"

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
