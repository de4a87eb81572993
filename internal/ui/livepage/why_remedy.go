package livepage

import (
	"strings"

	"github.com/midge-nats/midge/internal/pubsub/drops"
)

// remedies says what to do about each reason for a drop.
var remedies = map[drops.Reason]string{
	drops.NoInterest:         "Check the spelling of the subject, and that the subscriber runs, in this account or behind an import. To keep messages for an absent subscriber, use a stream.",
	drops.PublishDenied:      "Allow the subject in the publish permissions of the sender's user, or in the rules of the link that it has to cross.",
	drops.SubscriptionDenied: "Allow the subject in the subscribe permissions of the receiver's user, or in the rules of the link to it.",
	drops.NoEcho:             "Nothing is lost. If the client wants its own messages, connect it with echo.",
	drops.AutoUnsubscribe:    "Nothing is lost. If the subscriber wants more messages, raise its limit.",
	drops.SubscriptionClosed: "If the subscriber wants the messages that are under way, drain the subscription instead of unsubscribing.",
	drops.ClientClosed:       "Drain the connection before closing it. If the client did not close it, /connz?state=closed says why it ended.",
	drops.SlowConsumer:       "Make the receiver read faster, share its work in a queue group, or raise max_pending and write_deadline.",
	drops.LinkDown:           "The server's log says why the link ended. To survive the loss of a link, publish to a stream and wait for its acknowledgement.",
	drops.MaxPayload:         "Send a smaller message, or raise max_payload of the server, the account or the user.",
	drops.Mapping:            "If the loss is not intended, make the weights of the mapping add up to 100 %. If an import is on the way, check that its transform fits the subject.",
	drops.ImportChain:        "Look for service imports that lead in a circle, or shorten the chain.",
	drops.UnknownAccount:     "Define the account on all servers of the cluster, or check that this server's resolver can fetch it.",
	drops.TraceDenied:        "Allow the sender to publish to the subject in its Nats-Trace-Dest header, or leave the header out.",
	drops.NoTraceSupport:     "Nothing was meant to be delivered. To trace beyond that server, upgrade it.",
	drops.Duplicate:          "Nothing is lost if it was sent twice. If it is another message, give it another Nats-Msg-Id.",
	drops.StreamLimits:       "Raise the limit of the stream, the account or the server, or remove messages. With discard: old, a stream makes room by itself.",
	drops.StreamRefused:      "Correct what the stream's error names. A publisher that waits for its acknowledgement gets the same error.",
	drops.StreamNoInterest:   "A stream with interest retention keeps only what a consumer wants: create the consumer before publishing, and check its filter.",
	drops.TooManyRequests:    "Send fewer requests at a time, or wait for acknowledgements. If a stream is the receiver, check whether its disk or its replicas are slow.",
	drops.MaxDeliveries:      "Find out why the client does not acknowledge the message, or raise max_deliver. The consumer does not deliver it again.",
	drops.Expired:            "Let the receiver catch up sooner, or raise max_age or the message's time to live.",
	drops.SubjectTooLong:     "Shorten the subject, or the result of the mapping or transform, or raise max_control_line.",
	drops.LinkLimit:          "Give all servers the same max_payload and max_control_line, or send a smaller message.",
	drops.StreamNoLeader:     "Bring back a majority of the stream's servers. A publisher that waits for its acknowledgement can send the message again.",
	drops.StreamUnconfirmed:  "Send it again with the same Nats-Msg-Id, so that the stream stores it once.",
	drops.InjectedFault:      "Remove the injected fault when the test is over.",
	drops.MQTTTopic:          "Publish to a subject in valid UTF-8, without +, # or NUL.",
	drops.MQTTPacketSize:     "Send a smaller message, or raise the Maximum Packet Size of the MQTT client.",
	drops.JetStreamDomain:    "Give the client the JetStream domain, or set default_js_domain for its account.",
}

// remedy returns what to do about the drop, or "" for a reason that this version does not know.
func (x *record) remedy() string {
	switch {
	case x.is(drops.StreamLimits) && x.Consumer != "":
		return "Let the consumer catch up sooner, or raise the limit. With discard: new, a full stream refuses messages instead of removing them."
	case x.is(drops.PublishDenied) && strings.HasPrefix(x.Subject, "$JS.ACK."):
		return "Allow the client's user, and each link on the way, to publish to the consumer's subjects under $JS.ACK. Until then, its messages stay unacknowledged."
	case x.is(drops.NoInterest) && x.concernedConsumer().consumer != "":
		return "Check that the consumer exists, and that imports and links carry the subject to its stream."
	case x.is(drops.NoInterest) && x.isResponse():
		return "Raise the requester's timeout, or respond sooner. midge trace --request shows the time that the responder takes, and the way back."
	}
	for reason, text := range remedies {
		if x.is(reason) {
			return text
		}
	}
	return ""
}
