package core

// This file saves the responses for a client that is reconnecting to another server. The old server diverts the
// client's inbox and forwards its messages to the other servers. They keep the messages until the client subscribes
// again. A kept message is never published: it goes to that one subscription. [C-28]

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/midge-nats/midge/internal/base/field"
)

// InboxID identifies a subscription across a reconnect, by its account, user, subject and sid. Libraries keep all four.
type InboxID [16]byte

// InboxID returns the id of a client's subscription.
func (s *Subscription) InboxID() InboxID {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q", s.acc.name, s.conn.Grant().User, s.subject, s.sid))
	return InboxID(sum[:])
}

// SetKeeper sets the broker's Keeper. Call it before the first connection is created.
func (b *Broker) SetKeeper(k Keeper) { b.keeper = k }

// Divert gives the messages of the client's subscription s to the connection's Interceptor from now on, and reports
// whether it could. The subscription stays announced, even if it was withdrawn or the connection closes, until
// RemoveDiverted is called.
func (s *Subscription) Divert() bool {
	c := s.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.subs[s.sid] != s || s.closed.Load() || len(s.listShadows()) > 0 {
		return false
	}
	delete(c.subs, s.sid)
	c.outbound.mu.Lock()
	s.isDiverted = true
	c.outbound.mu.Unlock()
	s.needsDeliveryCheck.Store(true)

	s.acc.interestMu.Lock()
	defer s.acc.unlockInterest()
	if s.isWithdrawn {
		s.isWithdrawn = false
		s.acc.announceLocked(s, 1)
	}
	return true
}

// RemoveDiverted removes a subscription for which Divert has returned true.
func (s *Subscription) RemoveDiverted() { s.remove() }

// divert passes m to the Interceptor of the client of sub if sub is diverted, and reports whether it has.
func (p *Publisher) divert(sub *Subscription, m *Msg) bool {
	c := sub.conn
	c.outbound.mu.Lock()
	isDiverted := sub.isDiverted
	c.outbound.mu.Unlock()
	if !isDiverted || p.isSenderWithNoEcho(c, m) {
		return false
	}
	r := c.openRequests.Load()
	c.forgetSent(m.Subject)
	(*r.interceptor.Load()).InterceptResponse(p, sub, m)
	return true
}

// The value of tagKept is one of these bytes, followed by an InboxID.
const (
	keptAdd    = '+'
	keptLate   = '1' // like keptAdd, but the inbox exists already
	keptForget = '-'
)

// SendToKeep passes m to the Keepers behind the given routes. isLate says that the inbox is on one of those servers
// already.
func (p *Publisher) SendToKeep(routes []*Conn, id InboxID, m *Msg, isLate bool) {
	action := byte(keptAdd)
	if isLate {
		action = keptLate
	}
	n := p.pushCopyWithoutContent(m)
	if n == nil {
		return
	}
	defer p.PopFrame()
	n.SetContent(m.Header(), m.Payload())
	p.sendKept(routes, action, id, n)
}

// SendToForget asks the servers of the given routes to drop what they keep for an inbox of acc.
func (p *Publisher) SendToForget(routes []*Conn, id InboxID, acc *Account) {
	m := p.PushFrame()
	defer p.PopFrame()
	m.Account, m.Subject = acc, bareEnvelopeSubject
	m.SetContent(nil, nil)
	p.sendKept(routes, keptForget, id, m)
}

func (p *Publisher) sendKept(routes []*Conn, action byte, id InboxID, m *Msg) {
	m.Origin = nil
	m.isHandover = true // to no queue group, so a server that does not know tagKept delivers m to nobody
	marks := string(field.AppendText([]byte{tagKept}, string(action)+string(id[:])))
	for _, c := range routes {
		if c.PeerIsMidge() {
			p.sendToLink(&linkTarget{conn: c, marks: marks}, m)
		}
	}
}

// KeptMsg is a message that waits for its inbox.
type KeptMsg struct {
	Subject                                []byte
	reply, deliverSubject, header, payload []byte
	written                                StreamPosition // of the write that it acknowledges [JC-83]
}

// Size returns the number of bytes in the message's subjects and content.
func (k *KeptMsg) Size() int {
	return len(k.Subject) + len(k.reply) + len(k.deliverSubject) + len(k.header) + len(k.payload)
}

// ReceiveKept passes a message whose Arrival is KeptArrival to the Keeper.
func (c *Conn) ReceiveKept(m *Msg) {
	value, keeper := c.readEnvelope(m.Queues).kept, c.broker.keeper
	isValid := m.Account != nil && c.Kind().IsRoute() && len(value) > len(InboxID{})
	if keeper == nil || !isValid {
		return
	}
	switch id := InboxID([]byte(value[1:])); value[0] {
	case keptAdd, keptLate:
		keeper.Keep(m.Account, id, KeptMsg{
			Subject: bytes.Clone(m.Subject), reply: bytes.Clone(m.Reply), deliverSubject: bytes.Clone(m.DeliverSubject),
			header: bytes.Clone(m.Header()), payload: bytes.Clone(m.Payload()), written: m.WrittenPosition(),
		}, value[0] == keptLate)
	case keptForget:
		keeper.Forget(m.Account, id)
	}
}

// deliverKept delivers what is kept for a subscription that the client is about to make, and returns the number of
// deliveries. They come first, because nothing else can find the subscription yet.
func (c *Conn) deliverKept(subject, queue, sid []byte) (delivered uint64) {
	keeper := c.broker.keeper
	if keeper == nil || keeper.IsEmpty() {
		return 0
	}
	isNewInbox := len(queue) == 0 && c.mqtt == nil && !c.HasSID(string(sid))
	if !isNewInbox {
		return 0
	}
	g := c.grant.Load()
	if g.Permissions.CheckSubscription(subject, nil) != nil {
		return 0
	}
	s := newSubscription(g.Account, c, subject, nil, sid, c.lastRead.Load())
	s.needsDeliveryCheck.Store(true)
	p := c.broker.BorrowPublisher()
	defer c.broker.ReturnPublisher(p)
	for _, k := range keeper.Take(s.InboxID()) {
		p.DeliverTo(s, p.pushKept(s, k), false)
		p.PopFrame()
	}
	return s.delivered
}

// OfferKept delivers k to the inbox with the given id, unless that has had a message that was not kept. It reports
// whether the inbox is on this server.
func (a *Account) OfferKept(id InboxID, k KeptMsg) (hasInbox bool) {
	subs := a.subs.MatchUncounted(k.Subject).Plain
	i := slices.IndexFunc(subs, func(s *Subscription) bool {
		return s.conn != nil && s.conn.Kind().IsClient() && s.conn.mqtt == nil && s.viaImport == nil && s.InboxID() == id
	})
	if i < 0 {
		return false
	}
	s, c := subs[i], subs[i].conn
	if len(k.reply) > 0 || !c.mayReceive(k.Subject, "") {
		return true
	}
	p := a.broker.BorrowPublisher()
	defer a.broker.ReturnPublisher(p)
	m := p.pushKept(s, k)
	defer p.PopFrame()
	// Publisher.deliver would let another message come between the check and the delivery.
	r, o := c.ensureOpenRequests(), &c.outbound
	o.mu.Lock()
	isOpen := !s.isDiverted && !s.reachedMaxMsgsLocked() && o.flags&outClosed == 0
	isSafe := isOpen && s.delivered == r.numKept[s]
	if isSafe {
		s.delivered++
		r.setNumKeptLocked(s)
		r.table.Forget(m.Subject)
		o.sent.add(appendMsgLocked(c, m.Subject, s.sid, nil, m))
	}
	isExhausted := s.reachedMaxMsgsLocked()
	o.mu.Unlock()
	if !isSafe {
		return true
	}
	c.flushQueued(true)
	if isExhausted {
		c.Unsubscribe(s)
	}
	return true
}

// countKept records that the new subscription s begins with n kept messages.
func (s *Subscription) countKept(n uint64) {
	if n == 0 {
		return
	}
	r, o := s.conn.ensureOpenRequests(), &s.conn.outbound
	o.mu.Lock()
	defer o.mu.Unlock()
	s.delivered = n
	r.setNumKeptLocked(s)
}

// setNumKeptLocked records that all deliveries to s so far were kept messages.
func (r *openRequests) setNumKeptLocked(s *Subscription) {
	if r.numKept == nil {
		r.numKept = make(map[*Subscription]uint64)
	}
	r.numKept[s] = s.delivered
}

// pushKept pushes a frame with k, which is about to be delivered to s.
func (p *Publisher) pushKept(s *Subscription, k KeptMsg) *Msg {
	m := p.PushFrame()
	m.Account = s.acc
	m.Subject = k.Subject
	m.Reply = k.reply
	m.DeliverSubject = k.deliverSubject
	m.SetContent(k.header, k.payload)
	if k.written != (StreamPosition{}) {
		recordWrittenPosition([]*Subscription{s}, k.written)
	}
	return m
}
