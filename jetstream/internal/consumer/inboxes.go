package consumer

// A client's server names the client for the first delivery to a subscription, but for few of the later ones. Those
// have the same holder if they go to the same inbox. This file is on the hot path of pull requests. [I-10]

import (
	"bytes"
	"hash/maphash"
	"slices"

	"github.com/midge-nats/midge/internal/base/recent"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/acksubject"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/internal/trace/record/notice"
)

// maxInboxes is how many of the inboxes that it has last delivered to a consumer remembers. If more workers take
// turns, most deliveries to other servers stay without a name.
const maxInboxes = 64

// inbox is the reply subject of pull requests, or a deliver subject.
type inbox struct {
	key uint64 // see hashInbox
	// client stands in as the holder of deliveries to another server. It is zero until a notice names the client, and
	// nameInbox then fills it in, which names the holder of the earlier deliveries too.
	client *core.ClientIdentity
}

var inboxSeed = maphash.MakeSeed()

// hashInbox returns the same number for the reply subjects _INBOX.<nuid>.<token> of one subscription.
func hashInbox(subj []byte) uint64 {
	const prefix, nuidBytes = "_INBOX.", 22
	subj = core.TrimGatewayPrefix(subj)
	if rest, ok := bytes.CutPrefix(subj, []byte(prefix)); ok && bytes.LastIndexByte(rest, '.') == nuidBytes {
		subj = subj[:len(prefix)+nuidBytes]
	}
	return maphash.Bytes(inboxSeed, subj)
}

// ensureInbox returns the inbox with the given subject, and makes it the most recent one.
func (c *Consumer) ensureInbox(subj []byte) *inbox {
	key := hashInbox(subj)
	var b *inbox
	if i := slices.IndexFunc(c.inboxes, func(b *inbox) bool { return b.key == key }); i >= 0 {
		b = c.inboxes[i]
		c.inboxes = slices.Delete(c.inboxes, i, i+1)
	} else {
		b = &inbox{key, new(core.ClientIdentity)}
	}
	c.inboxes = recent.Append(c.inboxes, b, maxInboxes)
	return b
}

// nameInbox records which client on another server subscribes to the inbox of n.
func (c *Consumer) nameInbox(n *notice.Notice) {
	key, client := hashInbox([]byte(n.Inbox)), n.Client
	for _, b := range c.inboxes {
		if b.key != key {
			continue
		}
		switch {
		case !event.IsNamed(b.client):
			*b.client = *client
		case *b.client != *client:
			// The earlier deliveries keep their holder. Those from this one on were sent before the change was known.
			t, _ := acksubject.Parse([]byte(n.Subject))
			c.observer.UnnameClient(b.client, c.findOpenDeliveryTime(t))
			b.client = new(*client)
		}
	}
}

// findOpenDeliveryTime returns the time of the delivery t, or 0 unless it is the last one of a pending message.
func (c *Consumer) findOpenDeliveryTime(t acksubject.Numbers) int64 {
	if _, isPending := c.state.State().GetPending(t.StreamSeq); !isPending || t.Deliveries != c.countDeliveries(t.StreamSeq) {
		return 0
	}
	return c.observer.FindDelivery(t.StreamSeq, t.Deliveries).Start
}
