package drops

import (
	"cmp"
	"strings"

	"github.com/midge-nats/midge/internal/pubsub/pullmsg"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// LinkRuleRemedy is the remedy for a message that a rule of a route or leafnode connection has stopped.
const LinkRuleRemedy = "If the message is meant to cross the link, remove or narrow the entry that denies its subject, or add the subject to the allow list."

// isDeniedAtLink reports whether a rule of a link has stopped the message, rather than a client's permissions.
func (x *Record) isDeniedAtLink(reason string) bool {
	refuser := cmp.Or(x.To, x.From)
	isDenied := reason == PublishDenied.String() || (reason == SubscriptionDenied.String() && x.To != nil)
	return isDenied && refuser != nil && (refuser.Kind == "Leafnode" || refuser.Kind == "Router")
}

// Remedy returns what to do about x, which was dropped for the named reason, or "" if this version has no such reason.
// [I-1]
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
	case hasNoInterest && (strings.HasPrefix(x.Subject, "$JS.ACK.") || strings.Contains(x.Subject, ".API"+pullmsg.Infix)):
		return "Check that the consumer exists, and that imports and links carry the subject to its stream."
	case hasNoInterest && x.LooksLikeResponse() && strings.HasPrefix(x.Subject, protocol.ServiceReplyPrefix):
		return "Respond sooner, or raise the export's response_threshold and the requester's timeout. midge trace --request shows the time that the responder takes, and the way back."
	case hasNoInterest && x.LooksLikeResponse():
		return "Raise the requester's timeout, or respond sooner. midge trace --request shows the time that the responder takes, and the way back."
	case hasNoInterest && x.Mapping != nil:
		return "Correct or remove the mapping, or give its destination a subscriber or a stream. Then publish the message again."
	case hasNoInterest && x.Imported:
		return "Check that the service runs in this account, and that the other account's import leads to the subject on which it listens."
	case x.IsOtherMessage():
		return "Publish the discarded message again with a new Nats-Msg-Id. Make the ids unique among all publishers, and check \"duplicate\" in the stream's acknowledgement."
	case IsBucket(x.Stream) && (&Entry{Reason: reason, Record: *x}).IsConflict(): // the bucket works as intended
		return ""
	case x.Detail == DuplicateSame:
		return "Nothing is lost: the same message was sent twice."
	}
	r := ParseReason(reason)
	if c := Classify(trace.JetStreamType, x.Detail); c.Reason == r {
		return c.Remedy()
	}
	return r.Remedy()
}
