package drops

import "github.com/midge-nats/midge/trace"

// Reason is why a message was discarded.
type Reason uint8

// The reasons. There are no others: they are labels of metrics.
const (
	NoInterest         Reason = iota // nobody subscribes to it
	PublishDenied                    // its sender may not publish it
	SubscriptionDenied               // a subscriber may not receive it
	NoEcho                           // its sender is the subscriber, and does not want its own
	AutoUnsubscribe                  // a subscriber has had as many as it wanted
	SubscriptionClosed               // a subscriber has just unsubscribed
	ClientClosed                     // a client left before it was written
	SlowConsumer                     // a client or server does not read fast enough
	LinkDown                         // the link to another server ended before it was written
	MaxPayload                       // it is larger than its sender may send
	Mapping                          // the weights of a mapping lose it
	ImportChain                      // it passed through too many service imports
	UnknownAccount                   // another server sent it for an account that is not here
	TraceDenied                      // its trace may not go where its headers say
	NoTraceSupport                   // it is only to be traced, and the other server cannot
	Duplicate                        // a stream has a message of this id
	StreamLimits                     // the stream, account or server is out of space
	StreamRefused                    // a stream takes no such message
	StreamNoInterest                 // no consumer of an interest stream wants it
	TooManyRequests                  // too many requests are queued for a stream or the JetStream API
	MaxDeliveries                    // a consumer has reached its maximum of deliveries
	Expired                          // it has become too old in a stream
	SubjectTooLong                   // a mapping or transform has made its subject too long
	LinkLimit                        // another server would close the link over it
	StreamNoLeader                   // the stream of its subject has no leader
	reasonCount
)

// names are the reasons in pages and metrics.
var names = [reasonCount]string{
	NoInterest: "no_interest", PublishDenied: "publish_denied", SubscriptionDenied: "subscription_denied", NoEcho: "no_echo",
	AutoUnsubscribe: "auto_unsubscribe", SubscriptionClosed: "subscription_closed", ClientClosed: "client_closed",
	SlowConsumer: "slow_consumer", LinkDown: "link_down", MaxPayload: "max_payload", Mapping: "mapping", ImportChain: "import_chain",
	UnknownAccount: "unknown_account", TraceDenied: "trace_denied", NoTraceSupport: "no_trace_support", Duplicate: "duplicate",
	StreamLimits: "stream_limits", StreamRefused: "stream_refused", StreamNoInterest: "stream_no_interest", TooManyRequests: "too_many_requests",
	MaxDeliveries: "max_deliveries", Expired: "expired", SubjectTooLong: "subject_too_long", LinkLimit: "link_limit",
	StreamNoLeader: "stream_no_leader",
}

// String returns the name in pages and metrics.
func (r Reason) String() string { return names[r] }

// texts describe the reasons for people.
var texts = [reasonCount]string{
	NoInterest:         "nobody subscribes to it",
	PublishDenied:      "its sender may not publish it",
	SubscriptionDenied: "a subscriber, or another server, may not receive it",
	NoEcho:             "the subscriber sent it, and wants only those of others",
	AutoUnsubscribe:    "the subscriber has had as many as it asked for",
	SubscriptionClosed: "the subscriber had just unsubscribed",
	ClientClosed:       "the client left before it was written",
	SlowConsumer:       "the client or server reads too slowly",
	LinkDown:           "the link to another server ended before it was written",
	MaxPayload:         "it is larger than its sender may send",
	Mapping:            "the weights of a mapping do not add up to 100 %",
	ImportChain:        "it has passed through too many service imports",
	UnknownAccount:     "another server sent it for an account that this one does not have",
	TraceDenied:        "its sender may not publish to where it wants the trace",
	NoTraceSupport:     "it is only to be traced, and the next server cannot",
	Duplicate:          "the stream has a message with its Nats-Msg-Id",
	StreamLimits:       "the stream, account or server has no space for it",
	StreamRefused:      "the stream does not take it",
	StreamNoInterest:   "no consumer of the stream wants it",
	TooManyRequests:    "too many wait for the stream, or for the JetStream API",
	MaxDeliveries:      "the consumer has delivered it as often as it may",
	Expired:            "it became too old in the stream",
	SubjectTooLong:     "a mapping or transform has made its subject too long",
	LinkLimit:          "its payload or control line is more than another server accepts",
	StreamNoLeader:     "the stream of its subject has no leader, or its only server is away",
}

// Explain returns what the name of a reason means, "" for a name that this version does not know.
func Explain(name string) string {
	for r, n := range names {
		if n == name {
			return texts[r]
		}
	}
	return ""
}

// OfTrace returns the reason that a trace event gives for a message that was not
// delivered. [T-31]
func OfTrace(text string) Reason {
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
	}
	return ClientClosed
}
