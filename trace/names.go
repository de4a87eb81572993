package trace

import "strconv"

// Level is the lowest protocol level that supports tracing. A server announces its level as "proto" in the INFO of
// server links, and as "protocol" in the CONNECT of a leafnode. A missing field is level 0. [T-34]
const Level = 3

// Header names. Matching is case-sensitive, except for traceparent. [T-2]
const (
	DestHeader           = "Nats-Trace-Dest"           // subject to publish trace messages on
	OnlyHeader           = "Nats-Trace-Only"           // trace the message, but do not deliver it
	HopHeader            = "Nats-Trace-Hop"            // hop id, set by the forwarding server
	OriginAccountHeader  = "Nats-Trace-Origin-Account" // never trusted: a message that has it is not traced
	AcceptEncodingHeader = "Accept-Encoding"
	TraceparentHeader    = "traceparent"
)

// ContentEncodingHeader names the compression of a trace message. Trace messages have no other header. [T-35]
const ContentEncodingHeader = "Content-Encoding"

// RoomHeader asks a stream to check whether a trace-only message would fit within the stream's limits. The header's
// value is ignored. It is a midge extension: nats-server does not report the result of such a check.
const RoomHeader = "Midge-Trace-Room"

// DestDisabled is a value of [DestHeader] that disables tracing for a message, regardless of its other headers. The
// value contains a space, so it is never a valid subject. [T-5]
const DestDisabled = "trace disabled"

// Error texts of an egress event that did not deliver the message, or delivered it with a warning. Receivers compare
// the texts byte for byte. [T-31]
const (
	NotDeliveredNoSupport          = "Not delivered because remote does not support message tracing"
	DeliveredNoSupport             = "Message delivered but remote does not support message tracing so no trace event generated from there"
	NotDeliveredNoEcho             = "Not delivered because of no echo"
	NotDeliveredPublishDenied      = "Not delivered because publish denied for this subject"
	NotDeliveredSubscriptionDenied = "Not delivered because subscription denies this subject"
	NotDeliveredSubscriptionClosed = "Not delivered because subscription is closed"
	NotDeliveredClientClosed       = "Not delivered because client is closed"
	NotDeliveredAutoUnsubscribe    = "Not delivered because auto-unsubscribe exceeded"
	NotDeliveredFastProducer       = "Not delivered because fast producer not stalled and consumer is slow"
)

// Additional error texts, which only midge uses, for an egress to another server. [T-58]
const (
	NotDeliveredTooLarge       = "Not delivered because the message exceeds the maximum payload of the remote"
	NotDeliveredControlLine    = "Not delivered because the remote would not accept the control line"
	NotDeliveredMQTTTopic      = "Not delivered because the subject is no MQTT topic"
	NotDeliveredMQTTPacketSize = "Not delivered because it exceeds the client's maximum packet size"
	NotDeliveredWouldExecute   = "Not delivered because the remote might execute a request that is only to be traced"
	DeliveredUntraced          = "Message delivered but tracing would exceed the maximum payload of the remote so no trace event generated from there"
)

// IsWarning reports whether the error text of an egress is only a warning: the message was delivered, but the
// receiving server will not send a trace message for it.
func IsWarning(text string) bool {
	switch text {
	case DeliveredNoSupport, DeliveredUntraced, DeliveredNoWatch, DeliveredOtherSystem, DeliveredWatchLimit, DeliveredNoResponseTrace:
		return true
	}
	return false
}

// MaxPayload is the ingress error for a message whose declared size exceeds the connection's maximum payload. [T-22]
const MaxPayload = "maximum payload exceeded"

// NoLeader is the error reported when a stream listens on the message's subject but has no leader.
const NoLeader = "stream has no leader"

// CommitUnconfirmed is the error reported when a stream's leader loses its leadership while it commits the message.
const CommitUnconfirmed = "the leader stepped down during the commit; the message may still be stored"

// PublishDenied returns the ingress error for a message on a subject that the connection may not publish to. [T-22]
func PublishDenied(subject string) string {
	return publishDeniedPrefix + strconv.Quote(subject)
}

const publishDeniedPrefix = "Permissions Violation for Publish to "

// ReplyDenied returns the ingress error of a message with a reserved reply
// subject. [T-22]
func ReplyDenied(reply string) string {
	return "Permissions Violation for Publish with Reply of " + strconv.Quote(reply)
}

// LogInvalidDest returns the log line for a trace destination that is not a valid publish subject. [T-13]
func LogInvalidDest(dest string) string {
	return "Destination " + strconv.Quote(dest) + " is not valid, won't be able to trace events"
}

// LogUnknownAccount returns the log line for a traced message that arrived over a route or gateway for an account
// that this server does not have. [T-52]
func LogUnknownAccount(account string) string {
	return "Account " + strconv.Quote(account) + " was not found, won't be able to trace events"
}

// LogOriginAccount returns the log line for a message that is not traced because it has an [OriginAccountHeader].
// [T-16]
func LogOriginAccount(value string) string {
	return "Message tracing disabled because of header " + strconv.Quote(OriginAccountHeader) +
		" with value=" + strconv.Quote(value)
}

// LogPublishViolation returns the log line for a trace destination that the connection may not publish to. [T-14]
func LogPublishViolation(dest string) string {
	return "Publish Violation - Subject " + strconv.Quote(dest)
}

// Kind is the kind of a connection, as numbered on the wire. Only clients,
// routes, gateways and leafnodes occur in events. [trace.md 5]
type Kind int

// The kinds of connection. Their numeric values appear in trace messages, so the order must not change.
const (
	Client Kind = iota
	Route
	Gateway
	System // a kind of internal client; never occurs in events
	Leaf
	JetStream // a kind of internal client; in a watch, the ingress of a republished message
	Account   // a kind of internal client; never occurs in events
)

// String returns the kind as a readable word.
func (k Kind) String() string {
	switch k {
	case Client:
		return "client"
	case Route:
		return "route"
	case Gateway:
		return "gateway"
	case System:
		return "system"
	case Leaf:
		return "leafnode"
	case JetStream:
		return "jetstream"
	case Account:
		return "account"
	}
	return "kind " + strconv.Itoa(int(k))
}

// isLink reports whether k is a connection between servers. A message sent over such a connection gets a hop id and
// is traced again by the receiving server.
func (k Kind) isLink() bool { return k == Route || k == Gateway || k == Leaf }
