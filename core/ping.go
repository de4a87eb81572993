package core

import (
	"math/rand/v2"
	"sync"
	"time"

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
	mu              sync.Mutex
	timer           *time.Timer // nil until StartPing schedules the first PING
	interval        time.Duration
	maxOutstanding  int       // maximum number of outstanding PINGs before the connection is stale
	unansweredPings int       // number of PINGs sent since the last PONG
	sentAt          time.Time // when the PING that is being timed was sent; zero if there is none
	measuredAt      time.Time // when the round-trip time was last measured
	lastPeerPing    time.Time // when the peer last sent a PING
	stopped         bool
	// pongWaiters has one element for each PING whose PONG has not arrived, oldest first. The element is a channel that
	// the PONG closes, or nil if nobody waits for that PONG.
	pongWaiters []chan struct{}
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
	if c.Kind().IsRoute() {
		c.broker.routes.Store(c, nil)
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
	for len(p.pongWaiters) > 0 {
		p.finishOldestPingLocked()
	}
	if p.timer != nil {
		p.timer.Stop()
	}
}

// finishOldestPingLocked removes the oldest PING from p.pongWaiters and wakes the goroutine that is waiting for its
// PONG, if any.
func (p *pinger) finishOldestPingLocked() {
	if done := p.pongWaiters[0]; done != nil {
		close(done)
	}
	p.pongWaiters = p.pongWaiters[1:]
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
	active := time.Unix(0, c.lastRead.Load())
	quiet := now.Sub(active) >= p.interval && now.Sub(p.lastPeerPing) >= p.interval
	outdated := p.measuredAt.IsZero() || now.Sub(p.measuredAt) > rttMaxAge
	stale := false
	send := quiet || outdated
	if send {
		if p.unansweredPings+1 > p.maxOutstanding {
			stale = true
		} else {
			p.unansweredPings++
			p.sentAt, p.pongWaiters = now, append(p.pongWaiters, nil)
		}
	}
	p.timer.Reset(p.interval)
	p.mu.Unlock()
	switch {
	case stale:
		c.CloseStale()
	case send:
		c.Send([]byte(protocol.PingLine))
	}
}

// CloseStale closes the connection of a peer that has stopped responding.
func (c *Conn) CloseStale() {
	c.broker.staleConns[c.Kind()].Add(1)
	c.broker.log.Debugf("%s - Stale Client Connection - Closing", c)
	c.Fail(protocol.ErrStale)
}

// LastRead returns when data was last received from the peer.
func (c *Conn) LastRead() time.Time { return time.Unix(0, c.lastRead.Load()) }

// MeasureRTT sends a PING right away if the round-trip time has not been measured yet, so that monitoring can show
// it.
func (c *Conn) MeasureRTT() {
	p := &c.ping
	p.mu.Lock()
	send := !p.stopped && p.unansweredPings == 0 && p.measuredAt.IsZero()
	if send {
		p.unansweredPings++
		p.sentAt, p.pongWaiters = time.Now(), append(p.pongWaiters, nil)
	}
	p.mu.Unlock()
	if send {
		c.Send([]byte(protocol.PingLine))
	}
}

// Probe sends a PING and returns a channel that is closed when the PONG arrives. By then the peer has processed
// everything that was sent before the PING. The channel is also closed when the connection closes.
func (c *Conn) Probe() <-chan struct{} {
	done := make(chan struct{})
	c.ping.mu.Lock()
	if c.ping.pongWaiters = append(c.ping.pongWaiters, done); c.ping.stopped {
		c.ping.finishOldestPingLocked()
	}
	c.ping.mu.Unlock()
	c.Send([]byte(protocol.PingLine))
	return done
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
	// Do not measure the round-trip time if this PONG responds to Probe, because p.sentAt is the time of another PING.
	probed := len(p.pongWaiters) > 0 && p.pongWaiters[0] != nil
	if len(p.pongWaiters) > 0 {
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

// PingRoutesAndWait sends a PING on every route and waits, up to timeout, for the PONGs. Once they have arrived, the other
// servers know of all subscriptions that this server made before the call. This server has also delivered all messages
// that those servers sent before their PONG. [JC-40]
func (b *Broker) PingRoutesAndWait(timeout time.Duration) { b.PingServerAndWait("", timeout) }

// PingServerAndWait is like PingRoutesAndWait, but waits only for the routes to the named server. If server is empty, it waits
// for all routes.
func (b *Broker) PingServerAndWait(server string, timeout time.Duration) {
	var probes []<-chan struct{}
	for key := range b.routes.Range {
		if c := key.(*Conn); server == "" || c.Name() == server {
			probes = append(probes, c.Probe())
		}
	}
	late := time.After(timeout)
	for _, done := range probes {
		select {
		case <-done:
		case <-late:
			return
		}
	}
}
