package consumer

// The code in this file is on the hot path: it runs for every delivery.

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

// maxDeliveryRuns limits the runs of a consumer. Beyond it the newer deliveries are not recorded, because the oldest
// unacknowledged messages are the ones that people ask about.
const maxDeliveryRuns = 1024

// deliveryRun describes consecutive messages that were first delivered at the same time, and last to the same client.
type deliveryRun struct {
	first, last    uint64               // stream sequences
	firstDelivered int64                // in the stream's time; 0 if unknown
	holder         *core.ClientIdentity // see isNamed
}

// maxReceivers is how many of the clients that it has last delivered to a consumer remembers. They count as recent for
// receiverMemory before the last delivery.
const (
	maxReceivers   = 4
	receiverMemory = 10 * time.Minute
)

// maxClients is how many of the connections that it has last delivered to a consumer remembers, to notice that all have
// ended.
const maxClients = 8

// receiver is a client, with the stream's time of the last delivery to it.
type receiver struct {
	client *core.ClientIdentity // see isNamed
	at     int64
}

// holders remembers who has a consumer's pending messages, and since when. [I-10]
type holders struct {
	runs        []deliveryRun        // sorted and disjoint; the messages of some are no longer pending
	numToIgnore int                  // how many further runs are not recorded, because runs was found full
	inboxes     []*inbox             // the most recently used one last
	last        *core.ClientIdentity // who got the last delivery
	hasGap      bool                 // a delivery after the last run was not recorded, so that run must not grow

	receivers [maxReceivers]receiver           // the latest first
	clients   [maxClients]*core.ClientIdentity // as receivers, but one for each connection
}

// IdentifyClient returns the client that has received a delivery through sub. It returns nil if sub is nil, or merely
// listens to a push consumer whose own client may be elsewhere.
func (c *Consumer) IdentifyClient(sub *core.Subscription) *core.ClientIdentity {
	if sub == nil {
		return nil
	}
	if c.cfg.Push() {
		isInOtherGroup := c.cfg.DeliverGroup != "" && sub.Queue() != c.cfg.DeliverGroup
		if sub.Subject() != c.cfg.DeliverSubject || isInOtherGroup {
			return nil
		}
	}
	return sub.Conn().Identify()
}

// Sending describes a delivery that the stream may hold back until a commit.
type Sending struct {
	Seq     uint64
	IsFirst bool
	stored  int64                // the time of the message
	standIn *core.ClientIdentity // the receiver, unless a client of this server is
}

// describeSending is for the delivery of the message in c.record.
func (c *Consumer) describeSending(d delivery, to *inbox) Sending {
	return Sending{Seq: d.seq, IsFirst: d.count == 1, stored: c.record.Time, standIn: to.client}
}

// RecordSent notes that a delivery has been sent, at a time of the stream. to is nil unless a client of this server has
// received it.
func (c *Consumer) RecordSent(s Sending, to *core.ClientIdentity, now int64) {
	if s.IsFirst && !IsForMirrorOrSource(c.cfg) {
		c.env.Latencies.FirstDelivery.Observe(time.Duration(now - s.stored))
	}
	c.recordReceiver(s.Seq, s.IsFirst, cmp.Or(to, s.standIn), now)
}

// recordReceiver notes that the message at seq was sent to a client, which is nil if it is not known.
func (c *Consumer) recordReceiver(seq uint64, isFirst bool, to *core.ClientIdentity, now int64) {
	h := &c.holders
	n := len(h.runs)
	h.last = to
	isNoted := h.receivers[0] == receiver{to, now} && h.clients[0] == to // as for most messages of a turn
	if to != nil && !isNoted {
		h.addReceiver(to, now)
		h.addClient(to)
	}
	if !isFirst {
		c.attempts.markRepeatSent(seq, to, now)
	} else if a := c.attempts.bySeq[seq].find(1); a != nil {
		a.client = to // its ack wait has ended while it waited for the commit
	}
	if c.cfg.AckPolicy == api.AckNone {
		return
	}
	matchesLastRun := n > 0 && h.runs[n-1].holder == to && h.runs[n-1].firstDelivered == now
	switch {
	case !isFirst || (n > 0 && seq <= h.runs[n-1].last):
		h.setHolder(c.state.State(), seq, to)
	case matchesLastRun && !h.hasGap:
		h.runs[n-1].last = seq
	case h.makeRoom(c.state.State(), 1):
		h.runs = append(h.runs, deliveryRun{seq, seq, now, to})
		h.hasGap = false
	default:
		h.hasGap = true
	}
}

// addReceiver makes a client the first of the receivers. Clients of one name share a place, so that they do not push
// out another.
func (h *holders) addReceiver(to *core.ClientIdentity, now int64) {
	i := 0
	for ; i < maxReceivers-1; i++ {
		if old := h.receivers[i].client; old == to || old == nil || (to.Name != "" && old.Name == to.Name) {
			break
		}
	}
	for ; i > 0; i-- {
		h.receivers[i] = h.receivers[i-1]
	}
	h.receivers[0] = receiver{to, now}
}

// addClient makes a client the first of the clients. One on another server has a stand-in for each of its inboxes,
// which share a place once they are named.
func (h *holders) addClient(to *core.ClientIdentity) {
	i := 0
	for ; i < maxClients-1; i++ {
		old := h.clients[i]
		if old == to || old == nil {
			break
		}
		isStandInOfFirst := i > 0 && old.RemoteConnID != 0 && *old == *h.clients[0]
		if isStandInOfFirst {
			break
		}
	}
	for ; i > 0; i-- {
		h.clients[i] = h.clients[i-1]
	}
	h.clients[0] = to
}

// makeRoom reports whether n runs may be added. It drops the runs without pending messages before it lets the slice
// grow.
func (h *holders) makeRoom(st *store.ConsumerState, n int) bool {
	if h.numToIgnore > 0 {
		h.numToIgnore--
		return false
	}
	if len(h.runs)+n <= min(cap(h.runs), maxDeliveryRuns) {
		return true
	}
	h.runs = slices.DeleteFunc(h.runs, func(r deliveryRun) bool { return !st.HasPendingBetween(r.first, r.last) })
	if len(h.runs) > maxDeliveryRuns*3/4 {
		h.numToIgnore = maxDeliveryRuns / 4 // so that not every delivery searches all runs
		return false
	}
	h.runs = slices.Grow(h.runs, min(len(h.runs), maxDeliveryRuns-len(h.runs)-n)+n)
	return true
}

// search returns the index of the run that has seq, or at which such a run belongs.
func (h *holders) search(seq uint64) (i int, found bool) {
	i = sort.Search(len(h.runs), func(i int) bool { return h.runs[i].last >= seq })
	return i, i < len(h.runs) && h.runs[i].first <= seq
}

// find returns the run that has seq, or the zero value.
func (h *holders) find(seq uint64) deliveryRun {
	if i, found := h.search(seq); found {
		return h.runs[i]
	}
	return deliveryRun{}
}

// setHolder changes the holder of one message, for which it splits the message's run.
func (h *holders) setHolder(st *store.ConsumerState, seq uint64, to *core.ClientIdentity) {
	if h.find(seq).holder == to {
		return
	}
	hasRoom := h.makeRoom(st, 2)
	i, found := h.search(seq)
	switch {
	case found && h.runs[i].first == h.runs[i].last:
		h.runs[i].holder = to
	case found && hasRoom:
		old := h.runs[i]
		h.runs[i] = deliveryRun{seq, seq, old.firstDelivered, to}
		if seq < old.last {
			h.runs = slices.Insert(h.runs, i+1, deliveryRun{seq + 1, old.last, old.firstDelivered, old.holder})
		}
		if old.first < seq {
			h.runs = slices.Insert(h.runs, i, deliveryRun{old.first, seq - 1, old.firstDelivered, old.holder})
		}
	case found:
		h.runs[i].holder = nil
	case hasRoom:
		h.hasGap = h.hasGap || i == len(h.runs)
		h.runs = slices.Insert(h.runs, i, deliveryRun{seq, seq, 0, to})
	}
}
