package finder

import (
	"fmt"

	"github.com/midge-nats/midge/internal/investigate/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

// This file has the remedies of midge find for a message that was stored. test/find applies each.

// publishAgain is the only way to get one message to a consumer that is past it. Within the duplicate window, the
// stream would discard it under its old id.
const publishAgain = "publish the message again, with a new Nats-Msg-Id"

// writeRemedy writes a remedy below what it is for, unless it is empty or has been written before.
func (t *resultText) writeRemedy(indent int, text string) {
	if text != "" && t.claimFirstMention("remedy "+text) {
		fmt.Fprintf(t, "%*sRemedy: %s\n", indent, "", text)
	}
}

// adviseOnReplacement returns "" unless a newer message has replaced m. That is no loss, so the advice is no remedy.
func adviseOnReplacement(m *Message) string {
	const noRollup = "If each message counts, publish without Nats-Rollup, or turn off the stream's allow_rollup_hdrs."
	switch {
	case !m.isReplaced() || drops.IsBucket(m.Stream):
		return ""
	case m.RemovedBy == api.RemovedByMaxMsgsPerSubject:
		return "If each message counts, raise max_msgs_per_subject, or give each message a subject of its own."
	case m.Rollup != nil && m.Rollup.Scope == "all":
		return "To replace only the messages on one subject, publish with Nats-Rollup: sub. " + noRollup
	}
	return noRollup
}

// remedyForConsumer returns "" unless the consumer has lost m in another way than by damage.
func remedyForConsumer(m *Message, c *api.ConsumerMessageState) string {
	ifNeeded := "If the consumer needs it, " + publishAgain + "."
	if c.State == api.StateUnacknowledged {
		ifNeeded = "Check whether the client has handled it, or still does. Only if not, " + publishAgain + "."
	}
	switch {
	case c.LastFailure == api.FailedByNak:
		return "Find out why the client refuses it, and then " + publishAgain + "."
	case c.State == api.StateMaxDeliveries:
		return "Find out why the client does not acknowledge it. Unless the work was done anyway, " + publishAgain + "."
	case c.State == api.StateTerminated:
		return "Find out why the client has terminated it. " + ifNeeded
	case !c.Missed || m.Removal == nil:
		return ""
	}
	x := &drops.Record{Consumer: c.Name, Detail: string(m.RemovedBy)}
	switch m.RemovedBy {
	case api.RemovedByMaxAge, api.RemovedByTTL:
		return drops.Remedy(drops.Expired.String(), x) + " " + ifNeeded
	case api.RemovedByMaxMsgs, api.RemovedByMaxBytes:
		return drops.Remedy(drops.StreamLimits.String(), x) + " " + ifNeeded
	case api.RemovedByPurge, api.RemovedByDelete:
		return ifNeeded + " The stream's deny_purge and deny_delete prevent such removals."
	}
	return ifNeeded
}
