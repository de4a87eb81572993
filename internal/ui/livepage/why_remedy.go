package livepage

import "github.com/midge-nats/midge/internal/pubsub/drops"

// remedy returns what to do about the drop, or "" for a reason that this version does not know.
func (x *record) remedy() string {
	switch {
	case x.is(drops.NoInterest) && x.concernedConsumer().consumer != "":
		return "Check that the consumer exists, and that imports and links carry the subject to its stream."
	case x.is(drops.NoInterest) && x.isResponse():
		return "Raise the requester's timeout, or respond sooner. midge trace --request shows the time that the responder takes, and the way back."
	}
	return drops.Remedy(x.Reason, &x.Record)
}
