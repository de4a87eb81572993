package consumer

// A client's server names the client for the first delivery to a subscription, but for few of the later ones. Those
// have the same holder if they go to the same inbox. This file is on the hot path of pull requests. [I-10]

import (
	"bytes"
	"hash/maphash"
	"slices"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/investigate/notice"
)

// maxInboxes is how many of the inboxes that it has last delivered to a consumer remembers.
const maxInboxes = 16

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
func (h *holders) ensureInbox(subj []byte) *inbox {
	key := hashInbox(subj)
	var b *inbox
	if i := slices.IndexFunc(h.inboxes, func(b *inbox) bool { return b.key == key }); i >= 0 {
		b = h.inboxes[i]
		h.inboxes = slices.Delete(h.inboxes, i, i+1)
	} else {
		b = &inbox{key, new(core.ClientIdentity)}
		if len(h.inboxes) == maxInboxes {
			h.inboxes = slices.Delete(h.inboxes, 0, 1)
		}
	}
	h.inboxes = append(h.inboxes, b)
	return b
}

// nameInbox records which client on another server subscribes to the inbox of n.
func (c *Consumer) nameInbox(n *notice.Notice) {
	key, client := hashInbox([]byte(n.Inbox)), n.Client
	for _, b := range c.holders.inboxes {
		if b.key != key {
			continue
		}
		switch {
		case !isNamed(b.client):
			*b.client = *client
		case *b.client != *client:
			// The earlier deliveries keep their holder. Those from this one on were sent before the change was known.
			c.unnameClient(b.client, c.findDeliveryTime(n.Subject))
			b.client = new(*client)
		}
	}
}

// findDeliveryTime returns the time of the pending delivery with the given ack subject, or 0 if that is not known.
func (c *Consumer) findDeliveryTime(ackSubject string) int64 {
	t, _ := ParseAck([]byte(ackSubject))
	p, isPending := c.state.State().GetPending(t.StreamSeq)
	if !isPending || t.Deliveries != c.countDeliveries(t.StreamSeq) {
		return 0
	}
	return c.currentAttempt(p).start
}

// isNamed reports whether id is neither nil nor the stand-in of an inbox whose client is unknown.
func isNamed(id *core.ClientIdentity) bool { return id != nil && *id != core.ClientIdentity{} }
