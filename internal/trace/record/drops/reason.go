package drops

import "github.com/midge-nats/midge/jetstream/api"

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
	Terminated                       // a client has terminated the message
	BatchAbandoned                   // the message's atomic batch has ended without being stored
	ScheduleFired                    // no drop: the message was a schedule, and has produced its last message
	Removed                          // no drop: a purge, a delete or a rollup has removed a message that was yet to be handled
	ConsumerDeleted                  // no drop: a consumer had yet to handle the message when it was deleted
	Unlisted                         // no drop: messages may be lost whose ids have no record
	Retried                          // no drop: a stream has stored a message with the id of one that it had refused
	reasonCount
)

// Unclassified is the reason of an error whose text Classify does not know. No drop is counted under it.
const Unclassified = reasonCount

// A loss means that a receiver has missed a message that it wanted. Otherwise nobody wanted the message, or had it
// already.
const loss, noLoss = true, false

// reasons has all that is said about each reason.
var reasons = [reasonCount + 1]struct {
	name         string
	isLoss       bool
	text, remedy string
}{
	NoInterest: {
		"no_interest", noLoss, "nobody subscribes to it",
		"Check that the subscriber runs, in this account or behind an import. To keep messages for an absent subscriber, use a stream.",
	},
	PublishDenied: {
		"publish_denied", loss, "its sender may not publish it",
		"Allow the subject in the publish permissions of the sender's user, or in the rules of the link that it has to cross.",
	},
	SubscriptionDenied: {
		"subscription_denied", loss, "a subscriber, or another server, may not receive it",
		"Allow the subject in the subscribe permissions of the receiver's user, or in the rules of the link to it.",
	},
	NoEcho: {
		"no_echo", noLoss, "the subscriber published it, and has echo turned off",
		"Nothing is lost. If the client wants its own messages, connect it with echo.",
	},
	AutoUnsubscribe: {
		"auto_unsubscribe", noLoss, "the subscription has reached its auto-unsubscribe limit",
		"Nothing is lost. If the subscriber wants more messages, raise its limit.",
	},
	SubscriptionClosed: {
		"subscription_closed", noLoss, "the subscriber had just unsubscribed",
		"If the subscriber wants the messages that are under way, drain the subscription instead of unsubscribing.",
	},
	ClientClosed: {
		"client_closed", loss, "the client disconnected before it was written",
		"Drain the connection before closing it. If the client did not close it, /connz?state=closed says why it ended.",
	},
	SlowConsumer: {
		"slow_consumer", loss, "the client or server reads too slowly",
		"Make the receiver read faster, share its work in a queue group, or raise max_pending and write_deadline.",
	},
	LinkDown: {
		"link_down", loss, "the link to another server ended before it was written",
		"midge explain names the links that are down, and why. To survive the loss of a link, publish to a stream and wait for its acknowledgement.",
	},
	MaxPayload: {
		"max_payload", loss, "it is larger than its sender may send",
		"Send a smaller message, or raise max_payload of the server, the account or the user.",
	},
	Mapping: {
		"mapping", loss, "the weights of a mapping do not add up to 100 %",
		"If the loss is not intended, make the weights of the mapping add up to 100 %. If an import is on the way, check that its transform fits the subject.",
	},
	ImportChain: {
		"import_chain", loss, "it has passed through too many service imports",
		"Look for service imports that lead in a circle, or shorten the chain.",
	},
	UnknownAccount: {
		"unknown_account", loss, "another server sent it for an account that this one does not have",
		"Define the account on all servers of the cluster, or check that this server's resolver can fetch it.",
	},
	TraceDenied: {
		"trace_denied", loss, "its sender may not publish to the trace destination",
		"Allow the sender to publish to the subject in its Nats-Trace-Dest header, or leave the header out.",
	},
	NoTraceSupport: {
		"no_trace_support", noLoss, "it is trace-only, and the next server does not support tracing",
		"Nothing was meant to be delivered. To trace beyond that server, upgrade it.",
	},
	Duplicate: {
		"duplicate", noLoss, "the stream has a message with its Nats-Msg-Id",
		"Nothing is lost if it was sent twice. If it is another message, give it another Nats-Msg-Id.",
	},
	StreamLimits: {
		"stream_limits", loss, "it exceeds the limits or the free space of the stream, account or server",
		"Raise the limit of the stream, the account or the server, and publish the message again.",
	},
	StreamRefused: {
		"stream_refused", loss, "the stream rejected it",
		"Correct what the stream's error names. A publisher that waits for its acknowledgement gets the same error.",
	},
	StreamNoInterest: {
		"stream_no_interest", noLoss, "no consumer of the stream has interest in it",
		"A stream with interest retention keeps only what a consumer wants: create the consumer before publishing, and check its filter.",
	},
	TooManyRequests: {
		"too_many_requests", loss, "too many requests are pending for the stream, the JetStream API or an imported service",
		"Send fewer requests at a time, or wait for acknowledgements. If a stream is the receiver, check whether its disk or its replicas are slow.",
	},
	MaxDeliveries: {
		"max_deliveries", loss, "the consumer has reached max_deliver for it",
		"Find out why the client does not acknowledge the message, and then have it delivered again with midge retry. " +
			"A higher max_deliver helps only later messages.",
	},
	Expired: {
		"expired", loss, "it expired in the stream",
		"Let the receiver catch up sooner, or raise max_age or the message's time to live.",
	},
	SubjectTooLong: {
		"subject_too_long", loss, "a mapping or transform has made its subject too long",
		"Shorten the subject, or the result of the mapping or transform, or raise max_control_line.",
	},
	LinkLimit: {
		"link_limit", loss, "its payload or control line is more than another server accepts",
		"Send a smaller message, or give all servers the same max_payload and max_control_line, and restart those that change: " +
			"a link keeps the limits with which it has connected.",
	},
	StreamNoLeader: {
		"stream_no_leader", loss, "the stream of its subject has no leader, or its only server is offline",
		"Bring back a majority of the stream's servers, or its only one; if they run, see their logs. " +
			"A publisher that waits for its acknowledgement can send the message again.",
	},
	StreamUnconfirmed: {
		"stream_unconfirmed", loss, "the stream lost its leader or its disk failed during the commit, so the message may or may not be stored",
		"Send it again with the same Nats-Msg-Id, so that the stream stores it once.",
	},
	InjectedFault: {
		"injected_fault", loss, "an injected fault discarded it",
		"Remove the injected fault when the test is over.",
	},
	MQTTTopic: {
		"mqtt_topic", loss, "its subject is not a valid topic for an MQTT subscriber",
		"Publish to a subject in valid UTF-8, without +, # or NUL.",
	},
	MQTTPacketSize: {
		"mqtt_packet_size", loss, "it is larger than an MQTT subscriber accepts",
		"Send a smaller message, or raise the Maximum Packet Size of the MQTT client.",
	},
	JetStreamDomain: {
		"jetstream_domain", loss, "it names no JetStream domain, so it does not cross the leafnode connection that leads to JetStream",
		"Give the client the JetStream domain, or set default_js_domain for its account.",
	},
	Terminated: {
		"terminated", loss, "a client of the consumer has terminated it",
		"Find out why the client has terminated the message. If it is still wanted and stored, have it delivered again with midge retry.",
	},
	BatchAbandoned: {
		"batch_abandoned", loss, "its atomic batch was abandoned, so none of its messages is stored",
		"Send the whole batch again, and wait for the acknowledgement of its commit.",
	},
	ScheduleFired: {
		"schedule_fired", noLoss, "it was a schedule, and has fired",
		"Nothing is lost. The consumers get the message that the schedule has produced.",
	},
	Removed: {
		"removed", loss, "a purge, a delete or a rollup removed it before a consumer had handled it",
		"If it is still wanted, publish it again with a new Nats-Msg-Id. The stream's deny_purge and deny_delete prevent such removals.",
	},
	ConsumerDeleted: {
		"consumer_deleted", noLoss, "a consumer was deleted before it had handled it",
		"If the work is still wanted, create the consumer again. If the stream no longer has the message, publish it again with a new Nats-Msg-Id.",
	},
	Unlisted: {
		"unlisted", noLoss, "messages may be lost whose ids have no record",
		"To learn what became of one of them, search for its sequence.",
	},
	Retried: {
		"retried", noLoss, "the stream has stored it after refusing a message with its id",
		"Nothing is lost if it is the same message.",
	},
	Unclassified: {"unknown", loss, "a reason that this version of midge does not know", ""},
}

// ParseReason returns the reason with the given name, or Unclassified if this version of midge has none.
func ParseReason(name string) Reason {
	for r := range reasonCount {
		if reasons[r].name == name {
			return r
		}
	}
	return Unclassified
}

// String returns the reason's name, as shown in monitoring pages and metrics.
func (r Reason) String() string { return reasons[r].name }

// Describe returns the reason as a clause about the message.
func (r Reason) Describe() string { return reasons[r].text }

// Remedy returns what to do about a drop of which only the reason is known.
func (r Reason) Remedy() string { return reasons[r].remedy }

// IsLoss reports whether the reason means that a receiver missed a message that it wanted.
func (r Reason) IsLoss() bool { return reasons[r].isLoss }

// IsLoss is Reason.IsLoss for the name of a reason.
func IsLoss(name string) bool { return ParseReason(name).IsLoss() }

// Explain returns the description of the reason with the given name, or "" if this version of midge has no such
// reason.
func Explain(name string) string {
	if r := ParseReason(name); r != Unclassified {
		return r.Describe()
	}
	return ""
}

// Explain returns the description of e's reason, as far as its record narrows that down. [I-1]
func (e *Entry) Explain() string {
	switch {
	case e.IsOtherMessage():
		return "ANOTHER message with the same id was discarded, and is lost"
	case e.RemovedBy == api.RemovedWithStream:
		return "its stream was deleted before a consumer had handled it"
	case e.IsAskedForAgain():
		return "a mirror or source had stopped listening for this delivery, and asks for it again"
	case e.isDeniedAtLink(e.Reason):
		return "the permissions of a link deny its subject"
	case e.ErrorKind == maxMsgSize:
		return "it is larger than the stream allows"
	case e.Reason == StreamLimits.String() && (e.Consumer != "" || e.Seq != 0):
		return "a limit of the stream removed it before a consumer had handled it"
	}
	return ParseReason(e.Reason).Describe()
}
