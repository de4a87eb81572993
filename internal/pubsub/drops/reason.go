package drops

import (
	"cmp"

	"github.com/midge-nats/midge/trace"
)

// Reason is why a message was discarded.
type Reason uint8

// The reasons for discarding a message. The set is fixed, because the reasons are used as metric labels.
const (
	NoInterest         Reason = iota // no subscription matches the subject
	PublishDenied                    // the sender may not publish to the subject
	SubscriptionDenied               // the subscriber's permissions deny the subject
	NoEcho                           // the subscriber is also the sender and has disabled echo
	AutoUnsubscribe                  // the subscription has reached its auto-unsubscribe limit
	SubscriptionClosed               // the subscriber has just unsubscribed
	ClientClosed                     // the client disconnected before the message was written
	SlowConsumer                     // a client or server does not read fast enough
	LinkDown                         // the connection to another server closed before the message was written
	MaxPayload                       // the message exceeds the sender's maximum payload
	Mapping                          // a subject mapping whose weights total less than 100% dropped the message
	ImportChain                      // the message passed through too many service imports
	UnknownAccount                   // another server sent the message for an account that this server lacks
	TraceDenied                      // the sender may not publish to the subject that its Nats-Trace-Dest header names
	NoTraceSupport                   // the message is trace-only, and the next server does not support tracing
	Duplicate                        // the stream already has a message with the same Nats-Msg-Id
	StreamLimits                     // a limit of the stream, account or server has refused or removed the message
	StreamRefused                    // the stream rejected the message
	StreamNoInterest                 // the stream has interest retention, and no consumer wants the message
	TooManyRequests                  // too many requests wait for a stream, the JetStream API or an imported service
	MaxDeliveries                    // a consumer has reached its maximum number of delivery attempts
	Expired                          // the message expired in a stream
	SubjectTooLong                   // a mapping or transform made the subject too long
	LinkLimit                        // the message is too large for another server, which would close the connection
	StreamNoLeader                   // the stream that captures the subject has no leader
	StreamUnconfirmed                // the stream could not finish committing the message, which may or may not be stored
	InjectedFault                    // a test server discarded the message on purpose
	MQTTTopic                        // the subject cannot be written as an MQTT topic
	MQTTPacketSize                   // the message exceeds the Maximum Packet Size of an MQTT client
	JetStreamDomain                  // a JetStream request names no domain, and is only served behind a leafnode connection
	reasonCount
)

// reasonNames holds the name of each reason, as shown in monitoring pages and metrics.
var reasonNames = [reasonCount]string{
	NoInterest: "no_interest", PublishDenied: "publish_denied", SubscriptionDenied: "subscription_denied", NoEcho: "no_echo",
	AutoUnsubscribe: "auto_unsubscribe", SubscriptionClosed: "subscription_closed", ClientClosed: "client_closed",
	SlowConsumer: "slow_consumer", LinkDown: "link_down", MaxPayload: "max_payload", Mapping: "mapping", ImportChain: "import_chain",
	UnknownAccount: "unknown_account", TraceDenied: "trace_denied", NoTraceSupport: "no_trace_support", Duplicate: "duplicate",
	StreamLimits: "stream_limits", StreamRefused: "stream_refused", StreamNoInterest: "stream_no_interest", TooManyRequests: "too_many_requests",
	MaxDeliveries: "max_deliveries", Expired: "expired", SubjectTooLong: "subject_too_long", LinkLimit: "link_limit",
	StreamNoLeader: "stream_no_leader", StreamUnconfirmed: "stream_unconfirmed",
	InjectedFault: "injected_fault", MQTTTopic: "mqtt_topic", MQTTPacketSize: "mqtt_packet_size", JetStreamDomain: "jetstream_domain",
}

// String returns the reason's name, as shown in monitoring pages and metrics.
func (r Reason) String() string { return reasonNames[r] }

// reasonDescriptions holds a human-readable description of each reason.
var reasonDescriptions = [reasonCount]string{
	NoInterest:         "nobody subscribes to it",
	PublishDenied:      "its sender may not publish it",
	SubscriptionDenied: "a subscriber, or another server, may not receive it",
	NoEcho:             "the subscriber published it, and has echo turned off",
	AutoUnsubscribe:    "the subscription has reached its auto-unsubscribe limit",
	SubscriptionClosed: "the subscriber had just unsubscribed",
	ClientClosed:       "the client disconnected before it was written",
	SlowConsumer:       "the client or server reads too slowly",
	LinkDown:           "the link to another server ended before it was written",
	MaxPayload:         "it is larger than its sender may send",
	Mapping:            "the weights of a mapping do not add up to 100 %",
	ImportChain:        "it has passed through too many service imports",
	UnknownAccount:     "another server sent it for an account that this one does not have",
	TraceDenied:        "its sender may not publish to the trace destination",
	NoTraceSupport:     "it is trace-only, and the next server does not support tracing",
	Duplicate:          "the stream has a message with its Nats-Msg-Id",
	StreamLimits:       "it exceeds the limits or the free space of the stream, account or server",
	StreamRefused:      "the stream rejected it",
	StreamNoInterest:   "no consumer of the stream has interest in it",
	TooManyRequests:    "too many requests are pending for the stream, the JetStream API or an imported service",
	MaxDeliveries:      "the consumer has reached max_deliver for it",
	Expired:            "it expired in the stream",
	SubjectTooLong:     "a mapping or transform has made its subject too long",
	LinkLimit:          "its payload or control line is more than another server accepts",
	StreamNoLeader:     "the stream of its subject has no leader, or its only server is offline",
	StreamUnconfirmed:  "the stream lost its leader or its disk failed during the commit, so the message may or may not be stored",
	InjectedFault:      "an injected fault discarded it",
	MQTTTopic:          "its subject is not a valid topic for an MQTT subscriber",
	MQTTPacketSize:     "it is larger than an MQTT subscriber accepts",
	JetStreamDomain:    "it names no JetStream domain, so it does not cross the leafnode connection that leads to JetStream",
}

// Explain returns the description of the reason with the given name, or "" if this version of midge has no such
// reason.
func Explain(name string) string {
	for r, n := range reasonNames {
		if n == name {
			return reasonDescriptions[r]
		}
	}
	return ""
}

// Explain returns the description of e's reason, as far as its record narrows that down. [I-1]
func (e *Entry) Explain() string {
	switch {
	case e.IsOtherMessage():
		return "ANOTHER message with the same id was discarded, and is lost"
	case e.IsAskedForAgain():
		return "a mirror or source had stopped listening for this delivery, and asks for it again"
	case e.IsTooLarge():
		return "it is larger than the stream allows"
	case e.Reason == StreamLimits.String() && e.Consumer != "":
		return "a limit of the stream removed it before a consumer had handled it"
	}
	return cmp.Or(Explain(e.Reason), "a reason that this version of midge does not know")
}

// IsLoss reports whether the named reason means that a receiver missed a message that it wanted. The other reasons only
// say that somebody did not want the message, or had it already.
func IsLoss(name string) bool {
	for _, r := range [...]Reason{NoInterest, NoEcho, AutoUnsubscribe, SubscriptionClosed, Duplicate, StreamNoInterest} {
		if name == r.String() {
			return false
		}
	}
	return true
}

// ReasonFromTrace returns the Reason that corresponds to text, the error that a trace event reports for an undelivered
// message. [T-31]
func ReasonFromTrace(text string) Reason {
	switch text {
	case trace.NotDeliveredNoEcho:
		return NoEcho
	case trace.NotDeliveredPublishDenied:
		return PublishDenied
	case trace.NotDeliveredSubscriptionDenied:
		return SubscriptionDenied
	case trace.NotDeliveredSubscriptionClosed:
		return SubscriptionClosed
	case trace.NotDeliveredAutoUnsubscribe:
		return AutoUnsubscribe
	case trace.NotDeliveredFastProducer:
		return SlowConsumer
	case trace.NotDeliveredNoSupport:
		return NoTraceSupport
	case trace.NotDeliveredTooLarge, trace.NotDeliveredControlLine:
		return LinkLimit
	case trace.NotDeliveredMQTTTopic:
		return MQTTTopic
	case trace.NotDeliveredMQTTPacketSize:
		return MQTTPacketSize
	case trace.NotDeliveredInjectedFault:
		return InjectedFault
	}
	return ClientClosed
}
