package core

// This file connects Publish to the broker's Failover. It is on the hot path of message handling.

import (
	"strings"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/pullmsg"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/pubsub/sublist"
)

// Steering is what a Failover has decided about a message.
type Steering uint8

// The decisions.
const (
	SteerOn       Steering = iota // deliver it
	SteerTracked                  // deliver it; the account's ResponseObserver awaits the response
	SteerPastDown                 // like SteerTracked, but skip the consumers behind links that are down
	SteerHeld                     // the Failover has a copy, which it will publish with a Replayer
	SteerRefused                  // it is dropped, and counted
)

// accountFailover tells Publish whether the Failover needs to see the account's messages. Publish reads it for each
// message, which is cheaper than asking the Failover.
type accountFailover struct {
	observer            atomic.Pointer[ResponseObserver] // see SetResponseObserver
	holdsMessages       atomic.Bool                      // see SetHoldsMessages
	hasLeaderlessStream atomic.Bool                      // see SetHasLeaderlessStream
}

// publisherFailover is the part of a Publisher that serves the Failover.
type publisherFailover struct {
	replayed   *HeldMsg      // what a Replayer is publishing, in frames[0]
	numTracked int           // the messages on the stack that the Failover tracks
	epoch      atomic.Uint64 // counts how often numTracked has returned to 0; other goroutines read it through a Handoff
}

// SetFailover sets the broker's Failover; nil removes it.
func (b *Broker) SetFailover(f Failover) {
	if f == nil {
		b.failover.Store(nil)
		return
	}
	b.failover.Store(&f)
}

// SetResponseObserver sets the account's ResponseObserver; nil removes it.
func (a *Account) SetResponseObserver(o ResponseObserver) {
	if o == nil {
		a.failover.observer.Store(nil)
		return
	}
	a.failover.observer.Store(&o)
}

// ResponseObserver returns the account's ResponseObserver, or nil.
func (a *Account) ResponseObserver() ResponseObserver {
	if o := a.failover.observer.Load(); o != nil {
		return *o
	}
	return nil
}

// Handoff tells whether a tracked message has been queued for its receivers. Until then, a PING or request from another
// goroutine can overtake the message. The zero value is done.
type Handoff struct {
	publisher *publisherFailover
	epoch     uint64
}

// CurrentHandoff returns the Handoff of the message that Failover.Steer is about to track.
func (p *Publisher) CurrentHandoff() Handoff { return Handoff{&p.failover, p.failover.epoch.Load()} }

// IsDone reports whether the message has been queued for all its receivers. Any goroutine may call it.
func (h Handoff) IsDone() bool {
	return h.publisher == nil || h.publisher.epoch.Load() != h.epoch
}

// endHandoff must follow each call of steer that has returned SteerTracked.
func (p *Publisher) endHandoff(m *Msg, delivered bool) {
	if o := m.Account.ResponseObserver(); o != nil && !delivered {
		o.Forget(m)
	}
	p.failover.untrack()
}

// untrack ends the tracking of the topmost tracked message.
func (f *publisherFailover) untrack() {
	f.numTracked--
	if f.numTracked == 0 {
		f.epoch.Add(1)
	}
}

// SetHoldsMessages records whether the Failover is holding messages of the account back. While it is, it sees every
// message of the account's clients and leafnodes, so that none overtakes those.
func (a *Account) SetHoldsMessages(holds bool) { a.failover.holdsMessages.Store(holds) }

// HoldsMessages returns the value of SetHoldsMessages.
func (a *Account) HoldsMessages() bool { return a.failover.holdsMessages.Load() }

// SetHasLeaderlessStream records whether any stream of the account lacks a leader. While one does, the server checks
// whether each message reaches its stream's leader. Otherwise it skips that check for untraced messages that have a
// subscriber.
func (a *Account) SetHasLeaderlessStream(has bool) { a.failover.hasLeaderlessStream.Store(has) }

// hasLeaderlessStream returns the value of SetHasLeaderlessStream.
func (a *Account) hasLeaderlessStream() bool { return a.failover.hasLeaderlessStream.Load() }

// steer lets f decide whether to deliver, hold or track m, and shows responses to the account's ResponseObserver. It
// also returns the subscriptions in r that may receive m.
func (p *Publisher) steer(f Failover, m *Msg, r *sublist.Result[*Subscription]) (Steering, *sublist.Result[*Subscription]) {
	if o := m.Account.failover.observer.Load(); o != nil && (m.intent != intentPeer || m.From.IsLink()) {
		(*o).Observe(m)
	}
	if m.isRepeat {
		r = p.selectForRepeat(m, r)
	}
	if m.intent != intentPeer || m.isHandover || !p.isEntryOf(m) {
		return SteerOn, r
	}
	isAckWithoutReply := len(m.Reply) == 0 && subject.HasPrefix(m.Subject, ackPrefix)
	if isAckWithoutReply && (len(r.Plain) == 0 || r.Plain[0].conn != nil) { // its consumer is not on this server
		f.NoteAck(p.conn, m)
	}
	if !mayMissLeader(m, r) {
		return SteerOn, r
	}
	steering := f.Steer(p, m, r)
	if steering == SteerPastDown {
		steering, r = SteerTracked, withoutConsumersThatAreDown(r)
	}
	if steering == SteerTracked {
		p.failover.numTracked++
	}
	return steering, r
}

func withoutConsumersThatAreDown(r *sublist.Result[*Subscription]) *sublist.Result[*Subscription] {
	rest := &sublist.Result[*Subscription]{Queues: r.Queues}
	for _, sub := range r.Plain {
		c := sub.conn
		isLinkDown := c != nil && c.Kind().IsLink() && c.IsDown()
		if !isLinkDown || !strings.Contains(sub.Subject(), pullmsg.Infix) {
			rest.Plain = append(rest.Plain, sub)
		}
	}
	return rest
}

// steerIfAck calls steer if m, a response to another cluster, is an acknowledgement. A new leader's first deliveries
// have gateway reply subjects, so their acknowledgements take the path of responses.
func (p *Publisher) steerIfAck(m *Msg) Steering {
	f := p.broker.failover.Load()
	if f == nil || !subject.HasPrefix(m.Subject, ackPrefix) {
		return SteerOn
	}
	steering, _ := p.steer(*f, m, p.Match(m.Account, m.Subject))
	return steering
}

// isEntryOf reports whether m enters the cluster through p's connection. A message from a hub does not count, because
// the hub may have sent a copy to each server.
func (p *Publisher) isEntryOf(m *Msg) bool {
	return p.conn != nil && m.From == p.kind && isClientOrLeafnode(p.kind) && !p.kind.IsSpoke()
}

// IsUntrackedEntry reports whether m enters the cluster here, and the Failover does not track it. The Failover tracks
// no message for a leader on this server. Call it while p delivers m.
func (p *Publisher) IsUntrackedEntry(m *Msg) bool {
	return p.isEntryOf(m) && p.failover.numTracked == 0
}

// mayMissLeader reports whether a change of leader may affect m. If so, the Failover must look up its stream.
//
// Two common kinds of message need no lookup. One goes only to a handler on this server. The other has a subscriber and
// expects no response.
func mayMissLeader(m *Msg, r *sublist.Result[*Subscription]) bool {
	isRequest := len(m.Reply) > 0
	switch {
	case m.Account.HoldsMessages():
		return true
	case len(r.Plain) == 0:
		return isRequest || len(r.Queues) == 0
	case r.Plain[0].conn != nil:
		return isRequest || r.Plain[0].conn.IsDown()
	}
	return r.Plain[0].private || (isRequest && len(r.Plain)+len(r.Queues) > 1)
}

// selectForRepeat returns the subscriptions in r that lead to the stream for which m is repeated.
func (p *Publisher) selectForRepeat(m *Msg, r *sublist.Result[*Subscription]) *sublist.Result[*Subscription] {
	selected := new(sublist.Result[*Subscription])
	for _, sub := range r.Plain {
		if sub.viaImport != nil {
			continue
		}
		leadsToStream := false
		switch c := sub.conn; {
		case c == nil:
			_, stream := sub.Stream()
			leadsToStream = stream != ""
		case p.IsReplaying(m):
			leadsToStream = c.Kind().IsRoute() && c.Name() == p.failover.replayed.repeatFor
		}
		if leadsToStream {
			selected.Plain = append(selected.Plain, sub)
		}
	}
	return selected
}

// failoverPreventsBurst reports whether the Failover must see each message of the current burst.
func (p *Publisher) failoverPreventsBurst() bool {
	acc := p.burst.account.acc
	if isClientOrLeafnode(p.kind) && acc.HoldsMessages() {
		return true
	}
	o := acc.ResponseObserver()
	return p.kind.IsLink() && o != nil && o.Awaits(p.burst.subject)
}

// IsDown reports whether c is closing, or is a route to a server that has stopped responding.
func (c *Conn) IsDown() bool { return c.closeReason.Load() != 0 || c.ping.isSilent.Load() }

// ProbeServer completes a round trip on each route to the named server, if there are any. It returns false if a route
// closes first, or as soon as canceled returns true.
func (b *Broker) ProbeServer(server string, canceled func() bool) bool {
	const pollInterval = 20 * time.Millisecond
	probes := make(map[*Conn]<-chan struct{})
	for _, c := range b.pingedLinks(KindRoute) {
		if c.Name() != server {
			continue
		}
		if c.ping.isSilent.Load() {
			return false // it has a PING outstanding, and more would pile up
		}
		probes[c] = c.Probe()
	}
	poll := time.NewTicker(pollInterval)
	defer poll.Stop()
	for c, done := range probes {
		for done != nil {
			select {
			case <-done:
				done = nil
			case <-poll.C:
			}
			if c.closeReason.Load() != 0 || canceled() {
				return false
			}
		}
	}
	return true
}

func (c *Conn) reportLinkClosing() {
	if f := c.broker.failover.Load(); f != nil && c.Kind().IsLink() && c.ping.isStarted.Load() {
		(*f).LinkClosing(c)
	}
}
