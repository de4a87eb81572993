package event

// The code in this file is on the hot path: it runs for every delivery.

import (
	"slices"
	"sort"
	"time"

	"github.com/midge-nats/midge/internal/core"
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
	holder         *core.ClientIdentity // see IsNamed
}

// maxReceivers is how many of the clients that it has last delivered to a consumer remembers. They count as recent for
// ReceiverMemory before the last delivery.
const (
	maxReceivers   = 4
	ReceiverMemory = 10 * time.Minute
)

// MaxClients is how many of the connections that it has last delivered to a consumer remembers, to notice that all have
// ended.
const MaxClients = 8

// Receiver is a client, with the stream's time of the last delivery to it.
type Receiver struct {
	Client *core.ClientIdentity // see IsNamed
	Time   int64
}

// Holders remembers who has a consumer's pending messages, and since when. [I-10]
type Holders struct {
	runs        []deliveryRun // sorted and disjoint; the messages of some are no longer pending
	numToIgnore int           // how many further runs are not recorded, because runs was found full
	hasGap      bool          // a delivery after the last run was not recorded, so that run must not grow

	LastClient *core.ClientIdentity             // who got the last delivery
	Receivers  [maxReceivers]Receiver           // the latest first
	Clients    [MaxClients]*core.ClientIdentity // as Receivers, but one for each connection
}

// addDelivery notes that a delivery has been sent.
func (o *Observer) addDelivery(e *Event) {
	h := &o.Holders
	seq, to := e.Seq, e.Client
	now, n := e.Time, len(h.runs)
	h.LastClient = to
	isNoted := h.Receivers[0] == Receiver{to, now} && h.Clients[0] == to // as for most messages of a turn
	if to != nil && !isNoted {
		h.addReceiver(to, now)
		h.addClient(to)
	}
	if a := o.findList(seq).find(e.Delivery); a != nil { // even a first one may have timed out during its commit
		a.client, a.start = to, now
	}
	if o.consumer.Config().AckPolicy == api.AckNone {
		return
	}
	matchesLastRun := n > 0 && h.runs[n-1].holder == to && h.runs[n-1].firstDelivered == now
	switch {
	case e.Delivery > 1 || (n > 0 && seq <= h.runs[n-1].last):
		h.setHolder(o.consumer.State(), seq, to)
	case matchesLastRun && !h.hasGap:
		h.runs[n-1].last = seq
	case h.makeRoom(o.consumer.State(), 1):
		h.runs = append(h.runs, deliveryRun{seq, seq, now, to})
		h.hasGap = false
		o.charge()
	default:
		h.hasGap = true
	}
}

// addReceiver makes a client the first of the receivers. Clients of one name share a place, so that they do not push
// out another.
func (h *Holders) addReceiver(to *core.ClientIdentity, now int64) {
	i := 0
	for ; i < maxReceivers-1; i++ {
		if old := h.Receivers[i].Client; old == to || old == nil || (to.Name != "" && old.Name == to.Name) {
			break
		}
	}
	for ; i > 0; i-- {
		h.Receivers[i] = h.Receivers[i-1]
	}
	h.Receivers[0] = Receiver{to, now}
}

// addClient makes a client the first of the clients. One on another server has a stand-in for each of its inboxes,
// which share a place once they are named.
func (h *Holders) addClient(to *core.ClientIdentity) {
	i := 0
	for ; i < MaxClients-1; i++ {
		old := h.Clients[i]
		if old == to || old == nil {
			break
		}
		isStandInOfFirst := i > 0 && old.RemoteConnID != 0 && *old == *h.Clients[0]
		if isStandInOfFirst {
			break
		}
	}
	for ; i > 0; i-- {
		h.Clients[i] = h.Clients[i-1]
	}
	h.Clients[0] = to
}

// makeRoom reports whether n runs may be added. It drops the runs without pending messages before it lets the slice
// grow.
func (h *Holders) makeRoom(st *store.ConsumerState, n int) bool {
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
func (h *Holders) search(seq uint64) (i int, found bool) {
	i = sort.Search(len(h.runs), func(i int) bool { return h.runs[i].last >= seq })
	return i, i < len(h.runs) && h.runs[i].first <= seq
}

// findRun returns the run that has seq, or the zero value.
func (h *Holders) findRun(seq uint64) deliveryRun {
	if i, found := h.search(seq); found {
		return h.runs[i]
	}
	return deliveryRun{}
}

// setHolder changes the holder of one message, for which it splits the message's run.
func (h *Holders) setHolder(st *store.ConsumerState, seq uint64, to *core.ClientIdentity) {
	if h.findRun(seq).holder == to {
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
