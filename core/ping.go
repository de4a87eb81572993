package core

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/midge-nats/midge/protocol"
)

// firstPing is the longest wait for a new connection's first PING, plus up to 20 % of jitter: the
// round trip is known early, and clients are not all pinged at once after a restart. [P-23]
const firstPing = 2 * time.Second

// rttMaxAge is the age at which the round trip is measured again even if the peer
// is active.
const rttMaxAge = time.Hour

// pinger pings a quiet peer and measures the round trip.
type pinger struct {
	mu         sync.Mutex
	timer      *time.Timer // nil before the first ping is due and after stop
	interval   time.Duration
	max        int // unanswered PINGs before the peer counts as stale
	unanswered int // unanswered PINGs
	sent       time.Time
	measured   time.Time // when the round trip was last known
	heard      time.Time // when the peer last sent a PING
	stopped    bool
	// awaited has an element for each PING without a PONG, oldest first: a channel to close, or nil.
	awaited []chan struct{}
}

// StartPing begins to ping every interval; more than max unanswered PINGs
// close the connection as stale. With early the first one comes soon. It may
// be called again with other values; an interval of zero or less ends the pinging.
func (c *Conn) StartPing(interval time.Duration, max int, early bool) {
	p := &c.ping
	p.mu.Lock()
	defer p.mu.Unlock()
	p.interval, p.max = interval, max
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
		wait = min(interval, firstPing)
		wait += rand.N(wait/5 + 1)
	}
	if p.timer == nil {
		p.timer = time.AfterFunc(wait, c.pingDue)
		return
	}
	p.timer.Reset(wait)
}

func (p *pinger) stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stopped = true
	for len(p.awaited) > 0 {
		p.endOldestLocked()
	}
	if p.timer != nil {
		p.timer.Stop()
	}
}

// endOldestLocked ends the wait for the oldest PING without a PONG.
func (p *pinger) endOldestLocked() {
	if done := p.awaited[0]; done != nil {
		close(done)
	}
	p.awaited = p.awaited[1:]
}

// pingDue sends a PING unless the peer was active within the interval, or closes
// the connection as stale.
func (c *Conn) pingDue() {
	p := &c.ping
	p.mu.Lock()
	if p.stopped || p.interval <= 0 {
		p.mu.Unlock()
		return
	}
	now := time.Now()
	active := time.Unix(0, c.lastRead.Load())
	quiet := now.Sub(active) >= p.interval && now.Sub(p.heard) >= p.interval
	outdated := p.measured.IsZero() || now.Sub(p.measured) > rttMaxAge
	stale := false
	send := quiet || outdated
	if send {
		if p.unanswered+1 > p.max {
			stale = true
		} else {
			p.unanswered++
			p.sent, p.awaited = now, append(p.awaited, nil)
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

// LastRead returns when the peer has last sent anything.
func (c *Conn) LastRead() time.Time { return time.Unix(0, c.lastRead.Load()) }

// MeasureRTT sends a PING ahead of its time if the round trip is not known yet:
// monitoring wants to show it.
func (c *Conn) MeasureRTT() {
	p := &c.ping
	p.mu.Lock()
	send := !p.stopped && p.unanswered == 0 && p.measured.IsZero()
	if send {
		p.unanswered++
		p.sent, p.awaited = time.Now(), append(p.awaited, nil)
	}
	p.mu.Unlock()
	if send {
		c.Send([]byte(protocol.PingLine))
	}
}

// Probe sends a PING and returns a channel that its PONG closes: the peer has then processed all that
// was sent before. The end of the connection closes it too.
func (c *Conn) Probe() <-chan struct{} {
	done := make(chan struct{})
	c.ping.mu.Lock()
	if c.ping.awaited = append(c.ping.awaited, done); c.ping.stopped {
		c.ping.endOldestLocked()
	}
	c.ping.mu.Unlock()
	c.Send([]byte(protocol.PingLine))
	return done
}

// EstimateRTT is called when the peer has responded to INFO: the time that took serves as the round trip until
// a PING has measured it.
func (c *Conn) EstimateRTT() {
	c.rtt.CompareAndSwap(0, max(int64(time.Since(c.start)), 1))
}

// NotePong records a PONG.
func (c *Conn) NotePong() {
	p := &c.ping
	p.mu.Lock()
	p.unanswered = 0
	probed := len(p.awaited) > 0 && p.awaited[0] != nil // so the PONG is not for the PING of p.sent
	if len(p.awaited) > 0 {
		p.endOldestLocked()
	}
	now := time.Now()
	if !p.sent.IsZero() && !probed {
		p.measured = now
		c.rtt.Store(max(int64(now.Sub(p.sent)), 1))
		p.sent = time.Time{}
	}
	p.mu.Unlock()
}

// AnswerPing responds to a PING from the peer, which also shows that it is alive.
func (c *Conn) AnswerPing() {
	p := &c.ping
	p.mu.Lock()
	p.heard = time.Now()
	p.mu.Unlock()
	c.Reply([]byte(protocol.PongLine))
}

// RTT returns the round trip measured last, 0 when none was.
func (c *Conn) RTT() time.Duration { return time.Duration(c.rtt.Load()) }

// AwaitRoutes waits, up to timeout, for a round trip on every route. After it the other servers know of all
// earlier subscriptions here, and what they had sent before has been published here. [JC-40]
func (b *Broker) AwaitRoutes(timeout time.Duration) { b.AwaitRoutesTo("", timeout) }

// AwaitRoutesTo is AwaitRoutes for the routes to the server with a name, "" for all.
func (b *Broker) AwaitRoutesTo(server string, timeout time.Duration) {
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
