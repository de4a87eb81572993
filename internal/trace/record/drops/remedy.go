package drops

import (
	"cmp"
	"strings"

	"github.com/midge-nats/midge/internal/pubsub/pullmsg"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/protocol"
)

// LinkRuleRemedy is the remedy for a message that a rule of a route or leafnode connection has stopped.
const LinkRuleRemedy = "If the message is meant to cross the link, remove or narrow the entry that denies its subject, or add the subject to the allow list."

// isDeniedAtLink reports whether a rule of a link has stopped the message, rather than a client's permissions.
func (x *Record) isDeniedAtLink(reason string) bool {
	refuser := cmp.Or(x.To, x.From)
	isDenied := reason == PublishDenied.String() || (reason == SubscriptionDenied.String() && x.To != nil)
	return isDenied && refuser != nil && (refuser.Kind == "Leafnode" || refuser.Kind == "Router")
}

// IsForConsumer reports whether the message is an acknowledgement or a pull request.
func (x *Record) IsForConsumer() bool {
	return strings.HasPrefix(x.Subject, "$JS.ACK.") || strings.Contains(x.Subject, ".API"+pullmsg.Infix)
}

// IsAskedForAgain reports whether e is a delivery to a mirror or source that had stopped listening, as after a stalled
// link. That is no loss, because the stream asks its origin again. [I-23]
func (e *Entry) IsAskedForAgain() bool {
	hasOwnConsumer := strings.HasPrefix(e.Consumer, "JS_MIRROR_") || strings.HasPrefix(e.Consumer, "JS_SRC_")
	hasOwnSubject := strings.HasPrefix(e.Subject, "$JS.M.") || strings.HasPrefix(e.Subject, "$JS.S.")
	isFromClient := e.From != nil && e.From.Kind == "Client"
	return e.Reason == NoInterest.String() && !isFromClient && (hasOwnConsumer || hasOwnSubject)
}

// IsDuplicate reports whether a stream has discarded the message because it had one with its id.
func (e *Entry) IsDuplicate() bool { return e.Reason == Duplicate.String() }

// IsDrop reports whether e stands for a message that is counted as dropped.
func (e *Entry) IsDrop() bool {
	switch e.Reason {
	case ScheduleFired.String(), Removed.String(), ConsumerDeleted.String(), Unlisted.String(), Retried.String():
		return false
	}
	return !e.IsLateAck
}

// isSummary reports whether e stands for messages that it does not name.
func (e *Entry) isSummary() bool { return e.FirstSeq != 0 || e.Reason == Unlisted.String() }

// IsRemoval reports whether a limit, a rollup or a request has removed the message with the sequence e.Seq.
func (e *Entry) IsRemoval() bool {
	return e.Seq != 0 && (e.Reason == StreamLimits.String() || e.Reason == Expired.String() || e.Reason == Removed.String())
}

// IsGivenUp reports whether a consumer has reached max deliveries, or its client has terminated the message.
func (e *Entry) IsGivenUp() bool {
	return e.Reason == MaxDeliveries.String() || e.Reason == Terminated.String()
}

// IsMadeByStream reports whether the record is from the server of e.Stream. A message on its way to or from a stream
// may be dropped anywhere, also in another JetStream domain.
func (e *Entry) IsMadeByStream() bool { return e.Stream != "" && ParseReason(e.Reason).isOfStream() }

func (r Reason) isOfStream() bool {
	switch r {
	case Duplicate, StreamLimits, StreamRefused, StreamNoInterest, MaxDeliveries, Expired, Terminated, BatchAbandoned, ScheduleFired,
		Removed, ConsumerDeleted, Unlisted, Retried:
		return true
	}
	return false
}

// IsSentByConsumer reports whether the message was on its way from a consumer, and not to a stream.
func (e *Entry) IsSentByConsumer() bool {
	return e.Consumer != "" && (e.To == nil || e.To.Kind != "Stream")
}

// IsDelivery reports whether e is a consumer's delivery on its way to a client. Its subject is then the client's inbox
// or the deliver subject.
func (e *Entry) IsDelivery() bool {
	return e.IsSentByConsumer() && !e.IsAskedForAgain() && !e.IsGivenUp()
}

// IsBucket reports whether the named stream is a key-value bucket or an object store.
func IsBucket(stream string) bool {
	return strings.HasPrefix(stream, "KV_") || strings.HasPrefix(stream, "OBJ_")
}

// Remedy returns what to do about x, which was dropped for the named reason, or "" if this version has no such reason.
// [I-1]
func Remedy(reason string, x *Record) string {
	isRemoval, hasNoInterest := reason == StreamLimits.String() && (x.Consumer != "" || x.Seq != 0), reason == NoInterest.String()
	switch {
	case isRemoval && x.RemovedBy == api.RemovedByMaxMsgsPerSubject:
		return "Later messages on the same subject have replaced it. Raise max_msgs_per_subject, give each message a subject of its own, " +
			"or let the consumer catch up sooner."
	case x.RemovedBy == api.RemovedWithStream:
		return "If it is still wanted, create the stream and its consumer again, and publish it once more."
	case isRemoval:
		return "Let the consumer catch up sooner, or raise the limit. With discard: new, a full stream refuses messages instead of removing them."
	case reason == PublishDenied.String() && strings.HasPrefix(x.Subject, "$JS.ACK."):
		return "Allow the client's user, and each link on the way, to publish to the $JS.ACK subjects of the consumer. " +
			"Until then, its messages stay unacknowledged."
	case x.isDeniedAtLink(reason):
		return LinkRuleRemedy
	case hasNoInterest && x.StoredSubject != "":
		return "Check that the consumer's client runs, and that permissions, imports and links let it receive on the subject of the delivery."
	case hasNoInterest && x.IsForConsumer():
		return "Check that the consumer exists, and that imports and links carry the subject to its stream."
	case hasNoInterest && x.LooksLikeResponse() && strings.HasPrefix(x.Subject, protocol.ServiceReplyPrefix):
		return "Respond sooner, or raise the export's response_threshold and the requester's timeout. " +
			"midge trace --request shows the time that the responder takes, and the way back."
	case hasNoInterest && x.LooksLikeResponse():
		return "Raise the requester's timeout, or respond sooner. midge trace --request shows the time that the responder takes, and the way back."
	case hasNoInterest && x.Mapping != nil:
		return "Correct or remove the mapping, or give its destination a subscriber or a stream. Then publish the message again."
	case hasNoInterest && x.Imported:
		return "Check that the service runs in this account, and that the other account's import leads to the subject on which it listens."
	case x.IsOtherMessage():
		return "Publish the discarded message again with a new Nats-Msg-Id. Make the ids unique among all publishers, " +
			"and check \"duplicate\" in the stream's acknowledgement."
	case IsBucket(x.Stream) && (&Entry{Reason: reason, Record: *x}).IsConflict(): // the bucket works as intended
		return ""
	case x.IsRetry():
		return "Nothing is lost: the same message was sent twice."
	}
	r := ParseReason(reason)
	if c := x.ErrorKind.cause(); c.Reason == r {
		return c.Remedy()
	}
	return r.Remedy()
}
