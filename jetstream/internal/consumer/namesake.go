package consumer

// A consumer in another JetStream domain may have the same name and stream name. The plain ack subjects of the two are
// then alike, and cross leafnode connections, so each may get the other's acknowledgements. [J-110]

import (
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/acksubject"
)

// namesakeCache is the result of hasNamesake.
type namesakeCache struct {
	generation uint64 // of the account's subscriptions
	exists     bool
}

// handleKeptAck handles an acknowledgement for which core.Msg.IsKeptFromLeafnodes holds. One that this consumer does
// not await is published again. It then reaches the namesakes, and this consumer too.
func (c *Consumer) handleKeptAck(m *Message) {
	t, _ := acksubject.Parse(m.Subject)
	if _, isPending := c.state.State().GetPending(t.StreamSeq); isPending && !c.namesOtherMessage(t) {
		c.handleAck(m)
		return
	}
	c.stream.SendWithIntent(core.IntentState, m.Subject, m.Reply, m.Header, m.Payload)
}

// isAckForNamesake reports whether an acknowledgement names a message that this consumer has not delivered, although a
// namesake may have. That takes a read, which other consumers are spared.
func (c *Consumer) isAckForNamesake(t acksubject.Numbers) bool {
	return c.hasNamesake() && (t.StreamSeq > c.state.State().Delivered.Stream || c.namesOtherMessage(t))
}

// namesOtherMessage reports whether the timestamp in an ack subject is not that of the stream's message.
func (c *Consumer) namesOtherMessage(t acksubject.Numbers) bool {
	if t.Time == 0 {
		return false
	}
	defer c.record.Release()
	return c.env.Messages.Load(t.StreamSeq, &c.record) == nil && c.record.Time != t.Time
}

// hasNamesake reports whether somebody behind a leafnode connection has the consumer's subscription to plain ack
// subjects. Another server of this cluster has it only as a former leader.
func (c *Consumer) hasNamesake() bool {
	subs := c.env.Account.Sublist()
	generation := subs.Generation()
	if generation == c.namesake.generation || len(c.subs) == 0 {
		return c.namesake.exists
	}
	c.namesake = namesakeCache{generation: generation}
	if pattern := c.subs[0].Subject(); subs.CountPlain(pattern) > 1 {
		anyAck := strings.TrimSuffix(pattern, plainAckTokens) + ".1.1.1.1.1"
		c.namesake.exists = slices.ContainsFunc(subs.MatchUncounted([]byte(anyAck)).Plain, func(sub *core.Subscription) bool {
			return sub.Subject() == pattern && sub.IsBehindLeafnode()
		})
	}
	return c.namesake.exists
}
