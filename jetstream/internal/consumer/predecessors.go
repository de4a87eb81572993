package consumer

// An ack subject does not tell a consumer from its predecessors: an earlier consumer of its name, or itself before a
// reset. Clients parse that subject, so it cannot be extended. Where a server acts on an acknowledgement of its own
// accord, it does so only for a message that no predecessor can have delivered. No clock is needed for that. [JC-152]

import (
	"github.com/midge-nats/midge/internal/pubsub/acksubject"
	"github.com/midge-nats/midge/jetstream/store"
)

// predecessors is what a stream's leader knows about the consumers that are gone.
type predecessors struct {
	unknownUpTo uint64             // consumers of any name may have delivered the messages up to this sequence
	names       ApproximateNameSet // those that have been closed since
}

// ForgetPredecessors is called when the stream begins to lead, or has been restored. It then has messages of which it
// cannot tell who has delivered them.
func (env *Env) ForgetPredecessors(lastSeq uint64) {
	env.predecessors = predecessors{unknownUpTo: lastSeq}
}

// findExclusiveSeq returns the first sequence that no earlier consumer with the name of this new one can have
// delivered.
func (c *Consumer) findExclusiveSeq() uint64 {
	p := &c.env.predecessors
	if p.names.MayHave(c.name) {
		return c.stream.LastSeq() + 1
	}
	return p.unknownUpTo + 1
}

// isOwnAck reports whether only this consumer, since its last reset, can have made the delivery that an ack subject
// names.
func (c *Consumer) isOwnAck(t acksubject.Numbers) bool {
	var r store.Record
	if t.StreamSeq < c.exclusiveSeq || c.env.Messages.Load(t.StreamSeq, &r) != nil {
		return false
	}
	// Earlier releases have not recorded exclusiveSeq. An earlier mirror had the same sequences and timestamps as this
	// one.
	needsAge := c.exclusiveSeq == 0 || c.stream.Config().Mirror != nil
	if needsAge && r.Time < c.created.UnixNano() {
		return false
	}
	// The timestamp rules out a message of an earlier stream with the same name.
	return c.MatchesSubject(r.Subject) && t.Time == r.Time
}
