package core

import (
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/protocol"
)

// firstPingDelay is the maximum delay of a new connection's first PING, before up to 20 % of jitter is added. The short
// delay gets the round-trip time measured early, and the jitter keeps clients from all being pinged at once after a
// restart. [P-23]
const firstPingDelay = 2 * time.Second

// rttMaxAge is how long a measurement of the round-trip time stays valid. After that time a PING is sent to measure it
// again, even if the peer is active.
const rttMaxAge = time.Hour

// pinger pings a quiet peer and measures the round trip.
type pinger struct {
	isSilent    atomic.Bool   // see Broker.MarkServerSilent
	isStopping  atomic.Bool   // see Broker.MarkServerStopping
	isStarted   atomic.Bool   // StartPing has been called, so the handshake is complete
	isRelaying  atomic.Bool   // relayedFences is not empty
	oldestFence atomic.Uint64 // the first of ownFences, or 0

	mu              sync.Mutex
	timer           *time.Timer // nil until StartPing schedules the first PING
	interval        time.Duration
	maxOutstanding  int       // maximum number of outstanding PINGs before the connection is stale
	unansweredPings int       // number of PINGs sent since the last PONG
	sentAt          time.Time // when the PING that is being timed was sent; zero if there is none
	measuredAt      time.Time // when the round-trip time was last measured
	lastPeerPing    time.Time // when the peer last sent a PING
	stopped         bool
	pending         []pendingPing       // the PINGs whose PONG has not arrived, oldest first
	ownFences       []fenceID           // this server's fences among them
	relayedFences   map[*Conn][]fenceID // the fences of other servers among them, by the link to that server
}

// pendingPing is a PING whose PONG has not arrived.
type pendingPing struct {
	done       chan struct{} // closed by the PONG; may be nil
	probedAt   time.Time     // when the PING was queued; set only with done
	fence      fenceID       // 0 unless the PING sets a fence
	relayedFor *Conn         // the link to the server whose fence it is; nil for this server
}

// queuePing queues a PING. The caller calls flushQueued afterwards.
func (c *Conn) queuePing(w pendingPing) {
	c.ping.mu.Lock()
	defer c.ping.mu.Unlock()
	c.queuePingLocked(w)
}

// queuePingLocked is like queuePing. PONGs are matched by their order, so the PING is queued under the same lock that
// records it.
func (c *Conn) queuePingLocked(w pendingPing) {
	p := &c.ping
	if p.stopped {
		if w.done != nil {
			close(w.done)
		}
		return
	}
	p.pending = append(p.pending, w)
	if w.fence != 0 {
		p.addFenceLocked(w)
	}
	c.queue([]byte(protocol.PingLine))
}

// queue queues bytes without I/O, so that the caller may hold a lock. The caller calls flushQueued afterwards.
func (c *Conn) queue(bytes []byte) {
	c.logLinkLines(bytes)
	o := &c.outbound
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.flags&outClosed == 0 {
		o.appendLocked(bytes)
	}
}

// flushQueued writes what is queued; see flush for inline.
func (c *Conn) flushQueued(inline bool) {
	o := &c.outbound
	o.mu.Lock()
	isClosed, isBehind := o.flags&outClosed != 0, o.pendingBytes > o.stallThreshold
	o.mu.Unlock()
	if isClosed {
		return
	}
	c.flush(inline, mono.Now())
	if isBehind {
		c.checkSlowConsumer()
	}
}

// pingedLinks returns the routes or the gateways whose handshake is complete.
func (b *Broker) pingedLinks(kind Kind) (links []*Conn) {
	set := &b.gatewayConns
	if kind.IsRoute() {
		set = &b.routes
	}
	for key := range set.Range {
		links = append(links, key.(*Conn))
	}
	return links
}

// StartPing starts pinging the peer at the given interval. The connection is closed as stale when more than
// maxOutstanding PINGs would be without a PONG. If the early argument is true, the first PING is sent after about
// firstPingDelay, unless the interval is shorter. StartPing may be called again with other values; an interval of zero
// or less stops the pinging.
func (c *Conn) StartPing(interval time.Duration, maxOutstanding int, early bool) {
	p := &c.ping
	p.mu.Lock()
	defer p.mu.Unlock()
	p.interval, p.maxOutstanding = interval, maxOutstanding
	if p.stopped {
		return
	}
	if !p.isStarted.Swap(true) && c.Kind().IsLink() && c.broker.dropFinder != nil {
		c.broker.dropFinder.LinkOpened(c)
	}
	if c.Kind().IsRoute() {
		c.broker.routes.Store(c, nil)
	} else if c.Kind().IsLink() && !c.Kind().IsLeafnode() {
		c.broker.gatewayConns.Store(c, nil)
	}
	if interval <= 0 {
		if p.timer != nil {
			p.timer.Stop()
		}
		return
	}
	wait := interval
	if early {
		wait = min(interval, firstPingDelay)
		wait += rand.N(wait/5 + 1)
	}
	if p.timer == nil {
		p.timer = time.AfterFunc(wait, c.onPingTimer)
		return
	}
	p.timer.Reset(wait)
}

func (p *pinger) stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stopped = true
	// The fences stay, because the read loop may still be publishing what it has read.
	for _, w := range p.pending {
		if w.done != nil {
			close(w.done)
		}
	}
	p.pending = nil
	if p.timer != nil {
		p.timer.Stop()
	}
}

// finishOldestPingLocked removes the oldest PING from p.pending and wakes the goroutine that is waiting for its
// PONG, if any.
func (p *pinger) finishOldestPingLocked() {
	w := p.pending[0]
	p.pending[0], p.pending = pendingPing{}, p.pending[1:]
	if w.fence != 0 {
		p.removeFenceLocked(w)
	}
	if w.done != nil {
		close(w.done)
	}
}

// onPingTimer runs when the ping timer fires. It sends a PING if the peer was quiet for a whole interval or the
// round-trip time has to be measured. If too many PINGs are outstanding, it closes the connection as stale instead.
func (c *Conn) onPingTimer() {
	p := &c.ping
	p.mu.Lock()
	if p.stopped || p.interval <= 0 {
		p.mu.Unlock()
		return
	}
	now := time.Now()
	quiet := mono.Since(c.lastRead.Load()) >= p.interval && now.Sub(p.lastPeerPing) >= p.interval
	outdated := p.measuredAt.IsZero() || now.Sub(p.measuredAt) > rttMaxAge
	stale := false
	send := quiet || outdated
	if send {
		if p.unansweredPings+1 > p.maxOutstanding {
			stale = true
		} else {
			p.unansweredPings++
			p.sentAt = now
			c.queuePingLocked(pendingPing{})
		}
	}
	p.timer.Reset(p.interval)
	p.mu.Unlock()
	switch {
	case stale:
		c.CloseStale()
	case send:
		c.flushQueued(true)
	}
}

// CloseStale closes the connection of a peer that has stopped responding.
func (c *Conn) CloseStale() {
	c.broker.staleConns[c.Kind()].Add(1)
	c.broker.log.Debugf("%s - Stale Client Connection - Closing", c)
	c.Fail(protocol.ErrStale)
}

// LostAt returns when a connection that has just closed stopped working. A stale one did so long before.
func (c *Conn) LostAt() time.Time {
	if reason, _ := c.Closed(); reason == protocol.StaleConnection {
		return c.LastRead().Time()
	}
	return time.Now()
}

// LastRead returns when data was last received from the peer.
func (c *Conn) LastRead() mono.Time { return c.lastRead.Load() }

// MeasureRTT sends a PING right away if the round-trip time has not been measured yet, so that monitoring can show
// it.
func (c *Conn) MeasureRTT() {
	p := &c.ping
	p.mu.Lock()
	send := !p.stopped && p.unansweredPings == 0 && p.measuredAt.IsZero()
	if send {
		p.unansweredPings++
		p.sentAt = time.Now()
		c.queuePingLocked(pendingPing{})
	}
	p.mu.Unlock()
	if send {
		c.flushQueued(true)
	}
}

// Probe sends a PING and returns a channel that is closed when the PONG arrives. By then the peer has processed
// everything that was sent before the PING. The channel is also closed when the connection closes.
func (c *Conn) Probe() <-chan struct{} {
	done := make(chan struct{})
	c.queuePing(pendingPing{done: done, probedAt: time.Now()})
	c.flushQueued(true)
	return done
}

// PingAndWait is like Probe, and waits up to timeout.
func (c *Conn) PingAndWait(timeout time.Duration) { pingAndWait([]*Conn{c}, timeout) }

// hasProbeOlderThan reports whether a PING from Probe has waited for its PONG for at least the given time.
func (c *Conn) hasProbeOlderThan(age time.Duration) bool {
	c.ping.mu.Lock()
	defer c.ping.mu.Unlock()
	i := slices.IndexFunc(c.ping.pending, func(w pendingPing) bool { return w.done != nil })
	return i >= 0 && time.Since(c.ping.pending[i].probedAt) >= age
}

// EstimateRTT sets the round-trip time to the age of the connection, as an estimate until a PING measures it. Call it
// when the peer has responded to INFO.
func (c *Conn) EstimateRTT() {
	c.rtt.CompareAndSwap(0, max(int64(time.Since(c.startTime)), 1))
}

// HandlePong records a PONG.
func (c *Conn) HandlePong() {
	p := &c.ping
	p.mu.Lock()
	p.unansweredPings = 0
	p.isSilent.Store(false)
	// Do not measure the round-trip time if this PONG responds to a probe or a fence, because p.sentAt is the time of
	// another PING.
	probed := len(p.pending) > 0 && p.pending[0] != pendingPing{}
	if len(p.pending) > 0 {
		p.finishOldestPingLocked()
	}
	now := time.Now()
	if !p.sentAt.IsZero() && !probed {
		p.measuredAt = now
		c.rtt.Store(max(int64(now.Sub(p.sentAt)), 1))
		p.sentAt = time.Time{}
	}
	p.mu.Unlock()
}

// HandlePing responds to a PING from the peer, and records the PING as a sign that the peer is alive.
func (c *Conn) HandlePing() {
	p := &c.ping
	p.mu.Lock()
	p.lastPeerPing = time.Now()
	p.mu.Unlock()
	c.Reply([]byte(protocol.PongLine))
}

// RTT returns the most recent round-trip time, or 0 if it is not known.
func (c *Conn) RTT() time.Duration { return time.Duration(c.rtt.Load()) }

// ParallelLinks returns all routes to the same server if c is a route, and otherwise c alone. It returns nil for a nil
// Conn.
func (c *Conn) ParallelLinks() (links []*Conn) {
	if c == nil {
		return nil
	}
	if !c.Kind().IsRoute() {
		return []*Conn{c}
	}
	for key := range c.broker.routes.Range {
		if route := key.(*Conn); route.Name() == c.Name() {
			links = append(links, route)
		}
	}
	return links
}

// PingRoutesAndWait sends a PING on every route and waits, up to timeout, for the PONGs. Once they have arrived, the
// other servers know of all subscriptions that this server made before the call. This server has also delivered all
// messages that those servers sent before their PONG. [JC-40]
func (b *Broker) PingRoutesAndWait(timeout time.Duration) { b.PingServerAndWait("", timeout) }

// PingRoutesAndHubsAndWait is like Broker.PingRoutesAndWait, but also waits for the account's leafnode hubs. It leaves
// out the links on which an earlier wait of this length has timed out, until their PONG arrives.
func (a *Account) PingRoutesAndHubsAndWait(timeout time.Duration) {
	links := append(a.broker.pingedLinks(KindRoute), a.hubs()...)
	pingAndWait(slices.DeleteFunc(links, func(c *Conn) bool { return c.hasProbeOlderThan(timeout) }), timeout)
}

// IsRouteOverdue reports whether the named server has left the PING of a wait unanswered for at least the given time.
func (b *Broker) IsRouteOverdue(server string, age time.Duration) bool {
	return slices.ContainsFunc(b.pingedLinks(KindRoute), func(c *Conn) bool { return c.Name() == server && c.hasProbeOlderThan(age) })
}

// PingServerAndWait is like PingRoutesAndWait, but waits only for the routes to the named server. If server is empty,
// it waits for all routes.
func (b *Broker) PingServerAndWait(server string, timeout time.Duration) {
	pingAndWait(slices.DeleteFunc(b.pingedLinks(KindRoute), func(c *Conn) bool { return server != "" && c.Name() != server }), timeout)
}

// HasRouteTo reports whether the named server is connected to this one by a route.
func (b *Broker) HasRouteTo(server string) bool {
	return slices.ContainsFunc(b.pingedLinks(KindRoute), func(c *Conn) bool { return c.Name() == server })
}

func pingAndWait(links []*Conn, timeout time.Duration) {
	var probes []<-chan struct{}
	for _, c := range links {
		probes = append(probes, c.Probe())
	}
	awaitAll(probes, timeout)
}

// awaitAll waits until all channels are closed, or until the timeout.
func awaitAll(signals []<-chan struct{}, timeout time.Duration) {
	late := time.After(timeout)
	for _, done := range signals {
		select {
		case <-done:
		case <-late:
			return
		}
	}
}
