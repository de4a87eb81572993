package drain

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/base/wake"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

const (
	// ReleaseTimeout is the longest time from Release to the close of a connection.
	ReleaseTimeout = 8 * time.Second
	// linkTimeout is the longest wait for a round trip on the links. A link that misses it is not waited for again.
	linkTimeout = 500 * time.Millisecond
	// linkTimeoutPerPull is added for each pull that the server has passed on, when it waits for the last time. They
	// can wait unread in the sockets, where no progress shows, and closing those would discard them.
	linkTimeoutPerPull = time.Millisecond
	// moveTimeout is how long a spoke or gateway has to move to another server.
	moveTimeout = time.Second
	// pollInterval is how often a wait checks its condition. Signals would need a place on the hot path.
	pollInterval = 5 * time.Millisecond
)

// Options configure a Drainer.
type Options struct {
	Broker   *core.Broker
	Gateways core.Gateways // nil if the server has none
	// StayingServers returns the names of the other servers of the cluster, except those that are stopping too.
	StayingServers func() []string
	// RoutesFor returns the route of an account to each other server. It is nil if the server is in no cluster.
	RoutesFor func(*core.Account) []*core.Conn
	// FlushEvents returns a channel that is closed when the system events so far have been sent.
	FlushEvents func() <-chan struct{}
}

// Drainer closes the connections of one server. It is safe for concurrent use.
type Drainer struct {
	// Immutable after construction.
	opt   Options
	ctx   context.Context
	abort context.CancelFunc

	lastResponse mono.Atomic  // when a consumer has last responded to an EndRequest
	numSentRests atomic.Int64 // pulls that were handed over, or left with their consumers

	mu         sync.Mutex // guards the fields below
	leaving    map[*core.Conn]bool
	groups     map[groupKey]*queueGroup
	roundTrips map[*core.Account]*roundTrips
}

// New returns a Drainer, and makes the broker keep responses for the clients of other servers. Call it before the first
// connection is created.
func New(opt Options) *Drainer {
	d := &Drainer{
		opt: opt, leaving: make(map[*core.Conn]bool), groups: make(map[groupKey]*queueGroup), roundTrips: make(map[*core.Account]*roundTrips),
	}
	d.ctx, d.abort = context.WithCancel(context.Background())
	opt.Broker.SetPullKeeper(d)
	opt.Broker.SetKeeper(&keeper{opt: opt, inboxes: make(map[core.InboxID]*keptInbox)})
	return d
}

// Abort ends all waits. The connections that have been released are closed at once.
func (d *Drainer) Abort() { d.abort() }

// HasPeer reports whether the server is connected to another one that may take over its clients or their work.
func (d *Drainer) HasPeer() bool { return d.HasClusterPeer() || d.opt.Broker.HasGatewayOrLeafnode() }

// HasClusterPeer reports whether another server of the cluster stays.
func (d *Drainer) HasClusterPeer() bool { return len(d.opt.StayingServers()) > 0 }

// ProbeLinks pings the links and returns. A link that does not respond is then known to be overdue, and no client waits
// for it.
func (d *Drainer) ProbeLinks() {
	d.opt.Broker.EachConn(func(c *core.Conn) bool {
		c.ProbeIfLink()
		return true
	})
}

// Release closes the connection of a client or leafnode in the background, at the deadline or after ReleaseTimeout at
// the latest.
func (d *Drainer) Release(c *core.Conn, deadline time.Time) {
	if c.Account() == nil || !d.HasPeer() {
		c.Close(protocol.ServerShutdown)
		return
	}
	d.mu.Lock()
	isLeaving := d.leaving[c]
	d.leaving[c] = true
	d.mu.Unlock()
	if isLeaving {
		return
	}
	d.opt.Broker.Go("release client", func() {
		newClient(d, c).release(min(time.Until(deadline), ReleaseTimeout))
		c.Close(protocol.ServerShutdown)
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.leaving, c)
	})
}

// Wait waits until the released connections are closed, or until the deadline.
func (d *Drainer) Wait(deadline time.Time) {
	await(d.ctx, time.Until(deadline), func() bool {
		d.mu.Lock()
		defer d.mu.Unlock()
		return len(d.leaving) == 0
	})
}

// WithdrawServices withdraws the server's own members from their queue groups, such as those of the JetStream API and
// of direct gets. It waits for the requests that are on their way. [JC-162]
func (d *Drainer) WithdrawServices(deadline time.Time) {
	if !d.HasPeer() {
		return
	}
	for acc := range d.opt.Broker.Accounts() {
		for _, sub := range slices.Collect(acc.Subscriptions()) {
			if sub.Conn() == nil && sub.Queue() != "" {
				sub.Withdraw()
			}
		}
	}
	ctx, cancel := context.WithDeadline(d.ctx, deadline)
	defer cancel()
	d.awaitRoundTrip(ctx, d.opt.Broker.Account(core.GlobalAccount))
}

// AwaitServices gives the server time to respond to the requests that it has accepted. It waits until isBusy returns
// false, or until the deadline.
func (d *Drainer) AwaitServices(deadline time.Time, isBusy func() bool) {
	await(d.ctx, min(time.Until(deadline), maxRequestAge), func() bool { return !isBusy() || !d.HasPeer() })
}

// AwaitMoves waits until the other servers have closed the given links, which they were asked to move, or until the
// deadline.
func (d *Drainer) AwaitMoves(links []*core.Conn, deadline time.Time) {
	await(d.ctx, min(time.Until(deadline), moveTimeout), func() bool {
		links = slices.DeleteFunc(links, isClosed)
		return len(links) == 0 || !d.HasClusterPeer()
	})
}

// AwaitLinks waits until the other servers have read what they were sent, or until the deadline. Clients may have had a
// PONG for those messages. A link is given up if its queue has not moved for linkTimeout. [C-28]
func (d *Drainer) AwaitLinks(deadline time.Time) {
	var waiting sync.WaitGroup
	d.opt.Broker.EachConn(func(c *core.Conn) bool {
		if c.Kind().IsLink() && c.IsEstablished() {
			waiting.Go(func() { d.awaitLink(c, deadline) })
		}
		return true
	})
	waiting.Wait()
}

func (d *Drainer) awaitLink(c *core.Conn, deadline time.Time) {
	pong := c.Probe()
	stats, movedAt := c.Stats(), time.Now()
	await(d.ctx, time.Until(deadline), func() bool {
		now := c.Stats()
		if now.Pending < stats.Pending {
			movedAt = time.Now()
		}
		stats = now
		return wake.IsClosed(pong) || time.Since(movedAt) > linkTimeout+time.Duration(d.numSentRests.Load())*linkTimeoutPerPull
	})
}

// roundTrips lets clients share the PINGs on a set of links.
type roundTrips struct {
	turn    chan struct{} // holds a value while a round trip is under way
	started atomic.Uint64
}

// awaitRoundTrip waits until the servers on the routes have processed what this server has sent them so far, and until
// their earlier messages have arrived. Unless acc is nil, it also waits for the gateways, and for the leafnodes of acc.
func (d *Drainer) awaitRoundTrip(ctx context.Context, acc *core.Account) {
	d.mu.Lock()
	r := d.roundTrips[acc]
	if r == nil {
		r = &roundTrips{turn: make(chan struct{}, 1)}
		d.roundTrips[acc] = r
	}
	d.mu.Unlock()
	before := r.started.Load()
	select {
	case r.turn <- struct{}{}:
	case <-ctx.Done():
		return
	}
	defer func() { <-r.turn }()
	// A round trip that another client has started during the wait serves this one too.
	if ctx.Err() == nil && r.started.CompareAndSwap(before, before+1) {
		d.opt.Broker.PingLinksAndWait(acc, linkTimeout)
	}
}

// await waits until isDone returns true, and reports whether it has. It gives up after the timeout, or when ctx ends.
func await(ctx context.Context, timeout time.Duration, isDone func() bool) bool {
	for began := time.Now(); !isDone(); time.Sleep(pollInterval) {
		if ctx.Err() != nil || time.Since(began) >= timeout {
			return false
		}
	}
	return true
}
