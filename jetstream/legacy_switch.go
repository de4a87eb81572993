package jetstream

import (
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
)

// A server without a proxy subscribes to all API requests, and decides by itself whether to execute one. While the cluster has
// such a server, all others do the same. The files legacy_*.go of this package, of rpc and of stream implement these broadcast
// requests, and can be deleted together once no such version has to be supported.
//
// Servers switch at different moments. Meanwhile a request may be broadcast and also have a proxy, so an executor treats the
// attempt as one more copy of the broadcast.

const (
	// switchOverlap is how long a server goes on taking broadcast requests after it has become a proxy. Its senders need time
	// to learn of the new subscription.
	switchOverlap = time.Second
	// copyLifetime is how long after one copy of a request another is expected. rpc.RequestDeduplicator remembers no longer.
	copyLifetime = 10 * time.Second
)

// broadcastAPI is a server's state for broadcast requests.
type broadcastAPI struct {
	dedupe            rpc.RequestDeduplicator // keeps a repeated request from being executed twice
	repeater          *rpc.RequestRetrier     // republishes requests that have received no response
	numHeldRequests   atomic.Int64            // number of requests that are waiting for a leader
	numPassedRequests atomic.Int64            // number of requests that are being passed to a successor

	isOn      atomic.Bool               // this server takes broadcast requests
	endedAt   atomic.Pointer[time.Time] // when it stopped taking them; nil if it never has
	attemptAt atomic.Pointer[time.Time] // when it last admitted a proxy's attempt while taking them

	// Owned by the caller of updateAPISubscriptions.
	sub, proxySub *core.Subscription
	neededAt      time.Time // when the cluster last had a server without a proxy
}

func isRecent(t *time.Time) bool { return t != nil && time.Since(*t) < copyLifetime }

// wasRecentlyOn reports whether an attempt may be the copy of a broadcast request.
func (b *broadcastAPI) wasRecentlyOn() bool { return b.isOn.Load() || isRecent(b.endedAt.Load()) }

// hasRecentAttempt reports whether a broadcast request may be the copy of an attempt.
func (b *broadcastAPI) hasRecentAttempt() bool { return isRecent(b.attemptAt.Load()) }

// updateAPISubscriptions subscribes to the API as a proxy or for broadcast requests, whichever the cluster needs. It makes the
// new subscription before it removes the old one. It is called at startup, and then periodically.
func (ce *clusterEngine) updateAPISubscriptions() (err error) {
	b, e := &ce.broadcast, ce.engine
	if ce.node.State().HasServerWithoutProxy() {
		if b.neededAt = time.Now(); b.sub == nil {
			e.log.Noticef("JetStream cluster: all servers receive each API request until every member has been upgraded")
			b.isOn.Store(true)
			b.sub, err = e.subscribeToAPI("", e.receiveBroadcast)
		}
		if err == nil {
			e.unsubscribeFromAPI(b.proxySub)
			b.proxySub = nil
		}
		return err
	}
	if b.proxySub == nil {
		b.neededAt = time.Now()
		b.proxySub, err = ce.subscribeAsProxy()
	} else if b.sub != nil && time.Since(b.neededAt) >= switchOverlap {
		e.log.Noticef("JetStream cluster: every member has been upgraded, and each API request goes to one server")
		e.unsubscribeFromAPI(b.sub)
		b.sub = nil
		b.endedAt.Store(new(time.Now()))
		b.isOn.Store(false)
	}
	return err
}

// wasExecutedAsBroadcast reports whether this server has executed a broadcast copy of an attempt's request. If not, it will
// not do so later. A create request is exempt, because it may be executed twice.
func (r *request) wasExecutedAsBroadcast(ce *clusterEngine) bool {
	b := &ce.broadcast
	if !b.wasRecentlyOn() || r.endpoint.effect == createsStream {
		return false
	}
	key := r.keyForDedupe(r.streamName())
	if !b.isOn.Load() {
		return b.dedupe.IsAdmitted(key)
	}
	b.attemptAt.Store(new(time.Now()))
	if !b.dedupe.Admit(key, true, time.Now()) {
		return true
	}
	r.dedupeKey = key
	return false
}

// readmitBroadcast undoes wasExecutedAsBroadcast for an attempt that has not ended its request.
func (r *request) readmitBroadcast(ce *clusterEngine) {
	ce.broadcast.dedupe.ReadmitAfter(r.dedupeKey, 0)
}
