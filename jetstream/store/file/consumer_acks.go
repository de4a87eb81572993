package file

import (
	"encoding/binary"

	"github.com/midge-nats/midge/jetstream/store"
)

// A purge acknowledges the pending messages of every consumer, in order and in one batch. Logged one by one, they might
// not fit into a Raft entry. This file replaces them with a shorter change that leads to the same state.

// ackRun describes consecutive staged changes, each of which has acknowledged the oldest pending message.
type ackRun struct {
	start, end int // offsets in consumer.stagedChanges
	last       store.Pending
}

// oldestPending returns the pending message with the lowest stream sequence, or zero if there is none.
func (c *consumer) oldestPending() store.Pending {
	for p := range c.state.EachPending {
		return p
	}
	return store.Pending{}
}

// joinAck is called after the acknowledgement of p, the oldest pending message, was staged at the given offset. If that
// continues a run, the earlier ones become one cumulative acknowledgement. The last stays, because it decides the ack
// floor.
func (c *consumer) joinAck(p store.Pending, offset int) {
	run := &c.acks
	// With consumer sequences out of order, an earlier acknowledgement could decide the ack floor.
	if run.end == 0 || run.end != offset || p.ConsumerSeq < run.last.ConsumerSeq {
		run.start = offset
	} else {
		b := binary.AppendUvarint(append(c.stagedChanges[:run.start], byte(store.ConsumerAckAll)), run.last.StreamSeq)
		c.stagedChanges = binary.AppendUvarint(append(b, byte(store.ConsumerAck)), p.StreamSeq)
	}
	run.end, run.last = len(c.stagedChanges), p
}
