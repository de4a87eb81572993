package consumer

// A consumer in another JetStream domain may have the same name and stream name. The plain ack subjects of the two are
// then alike, and cross leafnode connections, so each may get the other's acknowledgements. [J-110]

import (
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/acksubject"
	"github.com/midge-nats/midge/internal/pubsub/sublist"
)

// namesakeCache is the result of listNamesakes.
type namesakeCache struct {
	generation uint64               // of the account's subscriptions
	subs       []*core.Subscription // the namesakes' subscriptions to plain ack subjects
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
	return len(c.listNamesakes()) > 0 && (t.StreamSeq > c.state.State().Delivered.Stream || c.namesOtherMessage(t))
}

// namesOtherMessage reports whether the timestamp in an ack subject is not that of the stream's message.
func (c *Consumer) namesOtherMessage(t acksubject.Numbers) bool {
	if t.Time == 0 {
		return false
	}
	defer c.record.Release()
	return c.env.Messages.Load(t.StreamSeq, &c.record) == nil && c.record.Time != t.Time
}

// ackAddressFor returns the address for a delivery to the subject dest. If that leads into the domain of a namesake, it
// is the full one. The namesake gets the acknowledgement first, and may be waiting for an equal one.
func (c *Consumer) ackAddressFor(dest []byte) string {
	namesakes := c.listNamesakes()
	if len(namesakes) == 0 {
		return c.ackAddress()
	}
	isWithNamesake := func(sub *core.Subscription) bool {
		return sub.IsBehindLeafnode() && slices.ContainsFunc(namesakes, func(namesake *core.Subscription) bool {
			return namesake.Conn() == sub.Conn() && namesake.OriginCluster() == sub.OriginCluster()
		})
	}
	r := c.env.Account.Sublist().MatchUncounted(core.TrimGatewayPrefix(dest))
	hasMember := func(g sublist.Group[*core.Subscription]) bool { return slices.ContainsFunc(g.Members, isWithNamesake) }
	isReceiver := func(sub *core.Subscription) bool { return !sub.IsEavesdropper() && isWithNamesake(sub) }
	if slices.ContainsFunc(r.Plain, isReceiver) || slices.ContainsFunc(r.Queues, hasMember) {
		return c.fullAddress
	}
	return c.ackAddress()
}

// listNamesakes returns the subscriptions behind leafnode connections that equal the consumer's to plain ack subjects.
// Another server of this cluster has one only as a former leader.
func (c *Consumer) listNamesakes() []*core.Subscription {
	subs := c.env.Account.Sublist()
	generation := subs.Generation()
	if generation == c.namesake.generation || len(c.subs) == 0 || !c.ExpectsAcks() {
		return c.namesake.subs
	}
	c.namesake = namesakeCache{generation: generation}
	pattern := c.subs[0].Subject()
	if subs.CountPlain(pattern) < 2 {
		return nil
	}
	anyAck := strings.TrimSuffix(pattern, plainAckTokens) + ".1.1.1.1.1"
	for _, sub := range subs.MatchUncounted([]byte(anyAck)).Plain {
		if sub.Subject() == pattern && sub.IsBehindLeafnode() {
			c.namesake.subs = append(c.namesake.subs, sub)
		}
	}
	return c.namesake.subs
}
