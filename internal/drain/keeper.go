package drain

import (
	"slices"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/base/wake"
	"github.com/midge-nats/midge/internal/core"
)

const (
	// maxKeptBytes limits the responses that a server keeps. Further ones are dropped. Each counts with
	// keptOverheadBytes.
	maxKeptBytes      = 64 << 20
	keptOverheadBytes = 256
)

// keeper keeps the responses for the clients that other servers have closed. It implements core.Keeper. [C-28]
//
// A response is safe to deliver if it arrives before the client subscribes here. Its sender did not know of the new
// subscription, so it has routed neither a copy nor an earlier response there.
//
// A later response may be a duplicate, or out of order. The keeper first completes a round trip on all routes, and
// delivers it only if the subscription has still had no message but kept ones. Otherwise it drops the response: nothing
// tells whether the other message was its copy, or has overtaken it.
type keeper struct {
	opt Options

	bytes memlimit.Share // written under mu

	mu      sync.Mutex // guards the field below, and its entries; held during a delivery, to keep the order
	inboxes map[core.InboxID]*keptInbox
}

type keptInbox struct {
	responses []keptResponse // never empty
	expiry    *time.Timer    // in case the stopping server dies
}

type keptResponse struct {
	core.KeptMsg
	// The routes may be carrying a copy for a subscriber on this server. That copy would reach the client's new
	// subscription too. Once these channels are closed, no copy is under way.
	probes []<-chan struct{}
	isLate bool // the client has subscribed already, so no later subscription may get it
}

// Keep implements core.Keeper.
func (k *keeper) Keep(acc *core.Account, id core.InboxID, m core.KeptMsg, isLate bool) {
	r := keptResponse{KeptMsg: m, isLate: isLate}
	matches := acc.Sublist().MatchUncounted(m.Subject)
	isHere := func(s *core.Subscription) bool { return s.Conn() == nil || !s.Conn().Kind().IsRoute() }
	if len(matches.Queues) == 0 && !slices.ContainsFunc(matches.Plain, isHere) {
		if !isLate {
			k.add(id, r)
		}
		return
	}
	for _, route := range k.opt.RoutesFor(acc) {
		r.probes = append(r.probes, route.Probe())
	}
	k.add(id, r)
	k.opt.Broker.Go("deliver kept response", func() {
		r.awaitProbes()
		k.mu.Lock()
		defer k.mu.Unlock()
		k.deliverLocked(acc, id)
	})
}

func (k *keeper) add(id core.InboxID, r keptResponse) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.bytes.Used()+r.size() > maxKeptBytes || !k.bytes.TryAdd(r.size()) {
		return
	}
	in := k.inboxes[id]
	if in == nil {
		in = &keptInbox{expiry: time.AfterFunc(ReleaseTimeout, func() { k.expire(id) })}
		k.inboxes[id] = in
	}
	in.responses = append(in.responses, r)
}

func (k *keeper) expire(id core.InboxID) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.removeWhileLocked(id, func(*keptResponse) bool { return true })
}

// IsEmpty implements core.Keeper.
func (k *keeper) IsEmpty() bool { return k.bytes.Used() == 0 }

// Take implements core.Keeper.
func (k *keeper) Take(id core.InboxID) (list []core.KeptMsg) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.removeWhileLocked(id, func(r *keptResponse) bool {
		if r.isLate {
			return true
		}
		if r.mayHaveCopy() {
			return false
		}
		list = append(list, r.KeptMsg)
		return true
	})
	return list
}

// Forget implements core.Keeper. It first delivers what has arrived between Take and the start of the subscription.
func (k *keeper) Forget(acc *core.Account, id core.InboxID) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if in := k.inboxes[id]; in != nil {
		for i := range in.responses {
			in.responses[i].isLate = true
		}
	}
	k.deliverLocked(acc, id)
}

// deliverLocked passes the responses to their inbox, as far as that is safe by now.
func (k *keeper) deliverLocked(acc *core.Account, id core.InboxID) {
	k.removeWhileLocked(id, func(r *keptResponse) bool {
		if r.mayHaveCopy() {
			return false
		}
		hasInbox := acc.OfferKept(id, r.KeptMsg)
		return hasInbox || r.isLate
	})
}

// removeWhileLocked removes the oldest response of an inbox for as long as isDone returns true for it.
func (k *keeper) removeWhileLocked(id core.InboxID, isDone func(*keptResponse) bool) {
	in := k.inboxes[id]
	if in == nil {
		return
	}
	for len(in.responses) > 0 {
		r := &in.responses[0]
		if !isDone(r) {
			return
		}
		k.bytes.Add(-r.size())
		*r = keptResponse{}
		in.responses = in.responses[1:]
	}
	in.expiry.Stop()
	delete(k.inboxes, id)
}

func (r *keptResponse) mayHaveCopy() bool {
	return slices.ContainsFunc(r.probes, func(pong <-chan struct{}) bool { return !wake.IsClosed(pong) })
}

func (r *keptResponse) awaitProbes() {
	timeout := time.After(linkTimeout)
	for _, pong := range r.probes {
		select {
		case <-pong:
		case <-timeout:
			return
		}
	}
}

func (r *keptResponse) size() int64 { return int64(keptOverheadBytes + r.Size()) }
