package consumer

// A consumer in another JetStream domain may have the same name and stream name. The plain ack subjects of the two are
// then alike, and cross leafnode connections, so each gets the other's acknowledgements. [J-110]

import "github.com/midge-nats/midge/internal/pubsub/acksubject"

// namesakeCache is the result of hasNamesake.
type namesakeCache struct {
	generation uint64 // of the account's subscriptions
	exists     bool
}

// isAckForNamesake reports whether an acknowledgement names a message of another stream. That takes
// a read, which other consumers are spared.
func (c *Consumer) isAckForNamesake(t acksubject.Numbers) bool {
	if t.Time == 0 || !c.hasNamesake() {
		return false
	}
	defer c.record.Release()
	return c.env.Messages.Load(t.StreamSeq, &c.record) == nil && c.record.Time != t.Time
}

// hasNamesake reports whether somebody else has the consumer's subscription to plain ack subjects.
func (c *Consumer) hasNamesake() bool {
	subs := c.env.Account.Sublist()
	if generation := subs.Generation(); generation != c.namesake.generation && len(c.subs) > 0 {
		c.namesake = namesakeCache{generation, subs.CountPlain(c.subs[0].Subject()) > 1}
	}
	return c.namesake.exists
}
