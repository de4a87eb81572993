package drain

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/base/wake"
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
// delivers it only if the subscription has still had no message.
type keeper struct {
	opt Options

	bytes atomic.Int64 // written under mu

	mu      sync.Mutex // guards the field below, and its entries
	inboxes map[core.InboxID]*keptInbox
}

type keptInbox struct {
	responses []keptResponse
	expiry    *time.Timer // in case the stopping server dies
}

type keptResponse struct {
	core.KeptMsg
	// The routes may be carrying a copy for another subscriber on this server. That copy would reach the client's new
	// subscription too. Once these channels are closed, no copy is under way.
	probes []<-chan struct{}
}

// Keep implements core.Keeper.
func (k *keeper) Keep(acc *core.Account, id core.InboxID, m core.KeptMsg, isLate bool) {
	r := keptResponse{KeptMsg: m}
	matches := acc.Sublist().MatchUncounted(m.Subject)
	isHere := func(s *core.Subscription) bool { return s.Conn() == nil || !s.Conn().Kind().IsRoute() }
	if len(matches.Queues) > 0 || slices.ContainsFunc(matches.Plain, isHere) {
		for _, route := range k.opt.RoutesFor(acc) {
			r.probes = append(r.probes, route.Probe())
		}
		k.opt.Broker.Go("deliver kept response", func() { r.deliverAsFirst(acc, id) })
	}
	if isLate {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.bytes.Load()+r.size() > maxKeptBytes {
		return
	}
	in := k.inboxes[id]
	if in == nil {
		in = &keptInbox{expiry: time.AfterFunc(ReleaseTimeout, func() { k.Take(id) })}
		k.inboxes[id] = in
	}
	in.responses = append(in.responses, r)
	k.bytes.Add(r.size())
}

// IsEmpty implements core.Keeper.
func (k *keeper) IsEmpty() bool { return k.bytes.Load() == 0 }

// Take implements core.Keeper.
func (k *keeper) Take(id core.InboxID) (list []core.KeptMsg) {
	k.mu.Lock()
	defer k.mu.Unlock()
	in := k.inboxes[id]
	if in == nil {
		return nil
	}
	delete(k.inboxes, id)
	in.expiry.Stop()
	isCertain := true // no copy of this response or an earlier one is under way
	for _, r := range in.responses {
		k.bytes.Add(-r.size())
		for _, pong := range r.probes {
			isCertain = isCertain && wake.IsClosed(pong)
		}
		if isCertain {
			list = append(list, r.KeptMsg)
		}
	}
	return list
}

func (r *keptResponse) deliverAsFirst(acc *core.Account, id core.InboxID) {
	timeout := time.After(linkTimeout)
	for _, pong := range r.probes {
		select {
		case <-pong:
		case <-timeout:
			return
		}
	}
	acc.DeliverAsFirst(id, r.KeptMsg)
}

func (r *keptResponse) size() int64 { return int64(keptOverheadBytes + r.Size()) }
