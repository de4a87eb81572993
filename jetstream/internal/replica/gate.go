package replica

import (
	"bytes"
	"slices"
	"sync"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// messageGate holds publishes and the messages for consumers back during a leadership transfer (transfer.go). For a
// moment two servers subscribe to their subjects, so the successor may receive a message twice: forwarded by the former
// leader, and directly. The gate drops the duplicate that was received directly.
type messageGate struct {
	mu         sync.Mutex           // guards the fields below, and the mutable fields of *forwarding
	forwarding *leaderTransferState // the transfer in progress, or nil if nothing is held back
	duplicates []*duplicateFilter   // one for each recent transfer whose duplicates may still arrive
}

// leaderTransferState is this replica's state in one leadership transfer.
type leaderTransferState struct {
	id               uint64        // identifies the transfer to both replicas
	isOutgoingLeader bool          // whether this replica is the outgoing leader, rather than the successor
	leaderDecided    chan struct{} // signaled once this replica has begun or ceased to lead, or the transfer is canceled
	stepReceived     chan struct{} // signaled when a protocol step arrives from the other replica

	// termWhenAnnounced is the successor's streamTerm when the announcement arrived. It is owned by the stream's
	// goroutine.
	termWhenAnnounced uint64
	hasHandedOver     bool // the outgoing leader has ceased to lead; owned by the stream's goroutine

	held         messageBuffer              // the messages that this replica has received and held back
	forwarded    messageBuffer              // on the successor: the messages that the leader has forwarded
	consumers    stream.Handover            // of the outgoing leader, once it has ceased to lead
	step         catchup.LeaderTransferStep // the last protocol step received from the other replica
	subs         []*core.Subscription       // subscriptions to the stream's subjects, kept while this replica does not lead
	consumerSubs []*core.Subscription       // see stream.Stream.SubscribeForConsumers

	// storesPublishes is set on an outgoing leader whose successor takes no part in the transfer. Only the messages for
	// consumers are held back then.
	storesPublishes bool
}

// messageBuffer stores messages in order of arrival. When it is full, further messages are dropped, as they are
// when the stream's inbox is full.
type messageBuffer struct {
	list              []catchup.HeldMessage
	bytes             int
	maxMsgs, maxBytes int // for publishes
}

// consumerLimitFactor raises the limits of a messageBuffer for the messages of consumers, so that publishes cannot
// crowd them out.
const consumerLimitFactor = 4

// add appends a copy of a message, if the buffer has space for it.
func (p *messageBuffer) add(m catchup.HeldMessage) {
	factor := 1
	if m.ForConsumer {
		factor = consumerLimitFactor
	}
	if len(p.list)/factor >= p.maxMsgs || p.bytes/factor >= p.maxBytes {
		return
	}
	p.bytes += m.Size()
	m.Subject = bytes.Clone(m.Subject)
	m.Reply = bytes.Clone(m.Reply)
	m.Header = bytes.Clone(m.Header)
	m.Payload = bytes.Clone(m.Payload)
	p.list = append(p.list, m)
}

// takeAll empties the buffer and returns its messages.
func (p *messageBuffer) takeAll() (list []catchup.HeldMessage) {
	list = p.list
	p.list = nil
	p.bytes = 0
	return list
}

func isForConsumer(m catchup.HeldMessage) bool { return m.ForConsumer }

// splitMessages returns the publishes in list, and the messages for consumers.
func splitMessages(list []catchup.HeldMessage) (publishes, forConsumers []catchup.HeldMessage) {
	for _, m := range list {
		if m.ForConsumer {
			forConsumers = append(forConsumers, m)
		} else {
			publishes = append(publishes, m)
		}
	}
	return publishes, forConsumers
}

// intercept is the gate's stream.Interceptor. It drops duplicates of forwarded publishes, and holds back all
// other messages while a transfer is in progress. It returns false for a message that the stream should process.
//
// A message for a consumer is never taken for a late duplicate. A client repeats the same pull all the time, and would
// wait in vain for one that was dropped, whereas a second copy does little harm.
func (g *messageGate) intercept(m catchup.HeldMessage, requeued bool) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !requeued && !m.ForConsumer && slices.ContainsFunc(g.duplicates, func(t *duplicateFilter) bool { return t.consumeDuplicate(&m) }) {
		return true
	}
	r := g.forwarding
	if r == nil || (r.storesPublishes && !m.ForConsumer) {
		return false
	}
	r.held.add(m)
	return true
}

// withLock runs f with the gate's mutex held.
func (g *messageGate) withLock(f func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	f()
}

// signalLeaderDecided wakes the leadership transfer in progress, if any. It is called when the leader has changed or
// the transfer is canceled.
func (g *messageGate) signalLeaderDecided() {
	g.withLock(func() {
		if g.forwarding != nil {
			signal(g.forwarding.leaderDecided)
		}
	})
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
