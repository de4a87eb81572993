package mqtt

// This file holds publishers back while a subscription that has no consumer is far behind. Its messages of QoS 1 and 2
// wait in memory, and would be lost with the connection once they exceed max_pending. Only the account's own
// publishers wait, so that an importer cannot stop those of another account.

import (
	"bytes"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

const (
	// busyInterval is the time between two announcements of a busy subscription.
	busyInterval = 500 * time.Millisecond
	// busyLease is how long an announcement holds, so that a server that fails stops no publisher for good.
	busyLease = 6 * busyInterval
	// maxBusyFilters limits the busy subscriptions that an account knows of.
	maxBusyFilters = 1 << 16
)

// busyFilter identifies a busy subscription.
type busyFilter struct {
	token   string // of its connection
	subject string
}

// busyFilters has the busy subscriptions of an account, on all servers. It is safe for concurrent use.
type busyFilters struct {
	size atomic.Int32 // len(announcedAt)

	mu          sync.Mutex
	announcedAt map[busyFilter]mono.Time
	shrunk      chan struct{} // closed when a filter is removed; nil while nobody waits
}

// set adds or renews f if isBusy is true, and removes it otherwise.
func (b *busyFilters) set(f busyFilter, isBusy bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.announcedAt, f)
	if isBusy && len(b.announcedAt) < maxBusyFilters {
		setEntry(&b.announcedAt, f, mono.Now())
	}
	b.size.Store(int32(len(b.announcedAt)))
	if !isBusy && b.shrunk != nil {
		close(b.shrunk)
		b.shrunk = nil
	}
}

// match returns nil unless a subscription to subj is busy, other than one of the connection with the given token. The
// channel is closed when that may have changed.
func (b *busyFilters) match(subj []byte, token string) <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.announcedAt, func(_ busyFilter, at mono.Time) bool { return mono.Since(at) > busyLease })
	b.size.Store(int32(len(b.announcedAt)))
	for f := range b.announcedAt {
		if f.token != token && subject.Matches(subj, f.subject) && !isHiddenFromFilter(subj, f.subject) {
			if b.shrunk == nil {
				b.shrunk = make(chan struct{})
			}
			return b.shrunk
		}
	}
	return nil
}

// isBehindLocked reports whether so many messages wait that their publishers must be held back. The rest of
// max_pending is for the messages that are on their way.
func (c *Conn) isBehindLocked() bool {
	return !c.closed && c.window.waitingBytes-c.window.retainedBytes > c.server.settings.Load().pacedPending()/4
}

// markIfBusyLocked starts to hold back the publishers of s if the client is behind. Hot path.
func (c *Conn) markIfBusyLocked(s *subscription) {
	if s.isBusy || !c.isBehindLocked() {
		return
	}
	s.isBusy = true
	c.numBusy.Add(1)
	c.account.busy.set(busyFilter{c.token, s.subject}, true)
	c.server.deps.Broker.Go("mqtt busy", func() { c.announceWhileBusy(s) })
}

// announceWhileBusy tells the other servers of the busy subscription s until the client has caught up. It closes a
// client that acknowledges nothing for twice AckWait, which would otherwise stop the publishers for good.
func (c *Conn) announceWhileBusy(s *subscription) {
	a, f := c.account, busyFilter{c.token, s.subject}
	announce := func(verb string) {
		c.server.withPublisher(func(p *core.Publisher) {
			a.publishTakeover(p, takeoverMsg{verb: verb, newToken: f.token, clientID: f.subject})
		})
	}
	defer announce("ready")
	defer c.numBusy.Add(-1)
	var announcedAt mono.Atomic
	numFinished, progressAt := uint64(0), mono.Now()
	for {
		if announcedAt.RenewAfter(busyInterval) {
			announce("busy")
		}
		isRunning := c.server.sleepUnlessStopped(retryPause)
		c.mu.Lock()
		isBusy := isRunning && c.isBehindLocked()
		s.isBusy = isBusy
		a.busy.set(f, isBusy)
		if c.window.numFinished != numFinished {
			numFinished, progressAt = c.window.numFinished, mono.Now()
		}
		c.mu.Unlock()
		if !isBusy {
			return
		}
		if mono.Since(progressAt) > 2*c.server.settings.Load().AckWait {
			c.conn.CloseSlowConsumer()
		}
	}
}

// awaitBusySubscribers blocks the read loop while a subscriber of subj is busy. A client that is busy itself is only
// slowed down: its acknowledgements follow on the same connection, and the other client may be waiting for them.
func (c *Conn) awaitBusySubscribers(subj []byte) {
	a := c.account
	if mappings := a.core.Mappings(); mappings != nil {
		if to, matched, lost := mappings.Map(nil, subj); matched && !lost {
			subj = to
		}
	}
	if a.busy.match(subj, c.token) == nil {
		return
	}
	c.runBlocking(func() {
		a.awaitSubscribers(subj, c.token, func() bool { return c.isClosing() || c.numBusy.Load() > 0 })
		if c.numBusy.Load() > 0 {
			c.server.sleepUnlessStopped(retryPause)
		}
	})
}

// awaitSubscribers waits until busy.match finds no subscription, or mustStop returns true.
func (a *account) awaitSubscribers(subj []byte, token string, mustStop func() bool) {
	for shrunk := a.busy.match(subj, token); shrunk != nil && !mustStop(); shrunk = a.busy.match(subj, token) {
		a.server.await(shrunk, busyInterval)
	}
}

// delayResponseIfBusy delays the response to a request on $MQTT.pub while a subscriber of subj is busy. That is the
// only way to hold a NATS client back without stopping its other messages.
func (a *account) delayResponseIfBusy(subj []byte, ack *pendingAck) {
	if len(ack.reply) == 0 || a.busy.size.Load() == 0 || a.busy.match(subj, "") == nil {
		return
	}
	kept := bytes.Clone(subj)
	ack.remaining.Add(1)
	a.server.deps.Broker.Go("mqtt response", func() {
		a.awaitSubscribers(kept, "", a.server.isAborted)
		a.server.withPublisher(func(p *core.Publisher) { ack.complete(p, nil) })
	})
}
