package mqtt

// This file is on the hot path of message handling.

import (
	"sync"
	"time"
)

// deliveryState is the progress of a message towards the client.
type deliveryState uint8

const (
	stateWaiting   deliveryState = iota // awaits space in the window
	statePublished                      // awaits PUBACK or PUBREC
	stateReceived                       // PUBREC has arrived, and the PUBREL is being stored
	stateReleased                       // awaits PUBCOMP
	stateCompleted                      // PUBCOMP has arrived, but the consumer has yet to confirm the acknowledgement
)

// delivery is a message on its way to one subscription.
type delivery struct {
	message
	content    []byte // the memory of message, if copyMessage has provided it
	sub        *subscription
	isRetained bool // the message is sent because of a SUBSCRIBE
	isForeign  bool // the publisher is in another account, so it is another client even if it has the same ID

	source      deliverySource // zero unless a consumer has delivered the message
	member      *groupMember   // nil unless that consumer is a group's
	consumerSeq uint64
	storedAt    uint64 // storedID.time
	unloaded    bool   // the message has to be read from the stream before it is sent
	pubrelSeq   uint64 // stream sequence of the stored PUBREL, or 0
	// isUnconfirmed is set while the PUBREL must stay stored, because the consumer may still deliver the message again.
	isUnconfirmed bool

	state  deliveryState
	id     uint16
	dup    bool
	order  uint64 // position among the connection's deliveries
	sentAt time.Time
}

// maxReusedContentBytes is the capacity above which a delivery's content is not reused. It is small, because
// max_pending counts only the part that a message fills.
const maxReusedContentBytes = 512

var deliveryPool = sync.Pool{New: func() any { return new(delivery) }}

// newDelivery returns a delivery to s that has no message yet.
func newDelivery(s *subscription) *delivery {
	d := deliveryPool.Get().(*delivery)
	d.sub = s
	return d
}

// copyMessage sets the message of d to a copy of m, which must share no memory with d.content.
func (d *delivery) copyMessage(m *message) { d.message, d.content = m.cloneInto(d.content) }

// release lets newDelivery reuse d. Nothing may refer to d or to its message any more.
func (d *delivery) release() {
	if cap(d.content) > maxReusedContentBytes {
		d.content = nil
	}
	*d = delivery{content: d.content}
	deliveryPool.Put(d)
}
