package drops

import (
	"cmp"
	"strings"
)

// remedies holds what to do about each reason for a drop.
var remedies = map[Reason]string{
	NoInterest:         "Check the spelling of the subject, and that the subscriber runs, in this account or behind an import. To keep messages for an absent subscriber, use a stream.",
	PublishDenied:      "Allow the subject in the publish permissions of the sender's user, or in the rules of the link that it has to cross.",
	SubscriptionDenied: "Allow the subject in the subscribe permissions of the receiver's user, or in the rules of the link to it.",
	NoEcho:             "Nothing is lost. If the client wants its own messages, connect it with echo.",
	AutoUnsubscribe:    "Nothing is lost. If the subscriber wants more messages, raise its limit.",
	SubscriptionClosed: "If the subscriber wants the messages that are under way, drain the subscription instead of unsubscribing.",
	ClientClosed:       "Drain the connection before closing it. If the client did not close it, /connz?state=closed says why it ended.",
	SlowConsumer:       "Make the receiver read faster, share its work in a queue group, or raise max_pending and write_deadline.",
	LinkDown:           "midge explain names the links that are down, and why. To survive the loss of a link, publish to a stream and wait for its acknowledgement.",
	MaxPayload:         "Send a smaller message, or raise max_payload of the server, the account or the user.",
	Mapping:            "If the loss is not intended, make the weights of the mapping add up to 100 %. If an import is on the way, check that its transform fits the subject.",
	ImportChain:        "Look for service imports that lead in a circle, or shorten the chain.",
	UnknownAccount:     "Define the account on all servers of the cluster, or check that this server's resolver can fetch it.",
	TraceDenied:        "Allow the sender to publish to the subject in its Nats-Trace-Dest header, or leave the header out.",
	NoTraceSupport:     "Nothing was meant to be delivered. To trace beyond that server, upgrade it.",
	Duplicate:          "Nothing is lost if it was sent twice. If it is another message, give it another Nats-Msg-Id.",
	StreamLimits:       "Raise the limit of the stream, the account or the server, or remove messages. With discard: old, a stream makes room by itself.",
	StreamRefused:      "Correct what the stream's error names. A publisher that waits for its acknowledgement gets the same error.",
	StreamNoInterest:   "A stream with interest retention keeps only what a consumer wants: create the consumer before publishing, and check its filter.",
	TooManyRequests:    "Send fewer requests at a time, or wait for acknowledgements. If a stream is the receiver, check whether its disk or its replicas are slow.",
	MaxDeliveries:      "Find out why the client does not acknowledge the message, or raise max_deliver. The consumer does not deliver it again.",
	Expired:            "Let the receiver catch up sooner, or raise max_age or the message's time to live.",
	SubjectTooLong:     "Shorten the subject, or the result of the mapping or transform, or raise max_control_line.",
	LinkLimit:          "Give all servers the same max_payload and max_control_line, or send a smaller message.",
	StreamNoLeader:     "Bring back a majority of the stream's servers; if they run, see their logs. A publisher that waits for its acknowledgement can send the message again.",
	StreamUnconfirmed:  "Send it again with the same Nats-Msg-Id, so that the stream stores it once.",
	InjectedFault:      "Remove the injected fault when the test is over.",
	MQTTTopic:          "Publish to a subject in valid UTF-8, without +, # or NUL.",
	MQTTPacketSize:     "Send a smaller message, or raise the Maximum Packet Size of the MQTT client.",
	JetStreamDomain:    "Give the client the JetStream domain, or set default_js_domain for its account.",
}

// LinkRuleRemedy is the remedy for a message that a rule of a route or leafnode connection has stopped.
const LinkRuleRemedy = "If the message is meant to cross the link, remove or narrow the entry that denies its subject, or add the subject to the allow list."

// TooLargeRemedy is the remedy for a message that exceeds its stream's max_msg_size.
const TooLargeRemedy = "Raise the stream's max_msg_size or make the message smaller, and publish it again. A publisher that waits for its acknowledgement gets the error."

// Remedy returns what to do about a drop of which only the reason is known.
func (r Reason) Remedy() string { return remedies[r] }

// isDeniedAtLink reports whether a rule of a link has stopped the message, rather than a client's permissions.
func (x *Record) isDeniedAtLink(reason string) bool {
	refuser := cmp.Or(x.To, x.From)
	isDenied := reason == PublishDenied.String() || (reason == SubscriptionDenied.String() && x.To != nil)
	return isDenied && refuser != nil && (refuser.Kind == "Leafnode" || refuser.Kind == "Router")
}

// Remedy returns what to do about x, which was dropped for the named reason, or "" if this version has no such reason. [I-1]
func Remedy(reason string, x *Record) string {
	isRemoval, hasNoInterest := reason == StreamLimits.String() && x.Consumer != "", reason == NoInterest.String()
	switch {
	case isRemoval && x.Detail == "max_msgs_per_subject":
		return "Later messages on the same subject have replaced it. Raise max_msgs_per_subject, give each message a subject of its own, or let the consumer catch up sooner."
	case isRemoval:
		return "Let the consumer catch up sooner, or raise the limit. With discard: new, a full stream refuses messages instead of removing them."
	case reason == PublishDenied.String() && strings.HasPrefix(x.Subject, "$JS.ACK."):
		return "Allow the client's user, and each link on the way, to publish to the $JS.ACK subjects of the consumer. Until then, its messages stay unacknowledged."
	case x.isDeniedAtLink(reason):
		return LinkRuleRemedy
	case hasNoInterest && x.StoredSubject != "":
		return "Check that the consumer's client runs, and that permissions, imports and links let it receive on the subject of the delivery."
	case hasNoInterest && (strings.HasPrefix(x.Subject, "$JS.ACK.") || strings.Contains(x.Subject, ".API.CONSUMER.MSG.NEXT.")):
		return "Check that the consumer exists, and that imports and links carry the subject to its stream."
	case hasNoInterest && x.LooksLikeResponse():
		return "Raise the requester's timeout, or respond sooner. midge trace --request shows the time that the responder takes, and the way back."
	case hasNoInterest && x.Mapping != nil:
		return "Correct or remove the mapping, or give its destination a subscriber or a stream. Then publish the message again."
	case hasNoInterest && x.Imported:
		return "Check that the service runs in this account, and that the other account's import leads to the subject on which it listens."
	case x.IsTooLarge():
		return TooLargeRemedy
	case reason == StreamLimits.String() && x.exceedsSharedLimit():
		return "Raise the limit of the account or the server, or purge or delete streams. Give each stream a max_bytes, so that it makes room before the shared limit is reached."
	case x.IsOtherMessage():
		return "Publish the discarded message again with a new Nats-Msg-Id. Make the ids unique among all publishers, and check \"duplicate\" in the stream's acknowledgement."
	case x.Detail == DuplicateSame:
		return "Nothing is lost: the same message was sent twice."
	}
	for r, text := range remedies {
		if reason == r.String() {
			return text
		}
	}
	return ""
}
