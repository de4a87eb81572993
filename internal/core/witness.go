package core

// This file tells the broker's Witness what happens to JetStream deliveries. It is on the hot path of those, and of
// drops. [I-10]

import (
	"strings"
	"sync/atomic"

	"github.com/midge-nats/midge/internal/pubsub/acksubject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/protocol"
)

// publisherWitness is what a publisher keeps as evidence about JetStream deliveries.
type publisherWitness struct {
	receiver *Subscription // that a stream's last delivery has reached; see TakeReceiver
	link     LinkWitness   // nil until a JetStream delivery or a notice crosses a link
}

// SetWitness sets the broker's Witness. Call it before the first connection is created.
func (b *Broker) SetWitness(w Witness) { b.witness = w }

// Evidence returns the place where the Witness keeps what it knows of the account.
func (a *Account) Evidence() *atomic.Value { return &a.evidence }

// Evidence returns the place where the Witness keeps what belongs to no account.
func (b *Broker) Evidence() *atomic.Value { return &b.evidence }

// ensureLinkWitness returns the publisher's LinkWitness, or nil if the broker has no Witness.
func (p *Publisher) ensureLinkWitness() LinkWitness {
	if p.witness.link == nil && p.broker.witness != nil {
		p.witness.link = p.broker.witness.NewLinkWitness(p)
	}
	return p.witness.link
}

// noteReceiver is called for each JetStream delivery m that is about to be queued for a client's subscription.
func (p *Publisher) noteReceiver(sub *Subscription, m *Msg) {
	if p.conn == nil {
		if p.witness.receiver == nil || len(sub.subject) >= len(p.witness.receiver.subject) {
			p.witness.receiver = sub
		}
		return
	}
	if !m.From.IsLink() {
		return
	}
	if w := p.ensureLinkWitness(); w != nil {
		w.NoteReceiver(sub, m)
	}
}

// TakeReceiver returns the subscription that has received p's last JetStream delivery. It returns nil unless that
// belongs to a client of acc on this server. Call it after each delivery.
func (p *Publisher) TakeReceiver(acc *Account) *Subscription {
	if p.publishState == nil {
		return nil
	}
	sub := p.witness.receiver
	if sub == nil {
		return nil
	}
	p.witness.receiver = nil
	if sub.IsEavesdropper() || sub.conn.Account() != acc {
		return nil
	}
	return sub
}

// noteLinkDelivery is called for each JetStream delivery m that is about to be sent over the link c.
func (p *Publisher) noteLinkDelivery(c *Conn, m *Msg) {
	if c.PeerIsMidge() || m.intent.isAboutState() {
		return
	}
	if w := p.ensureLinkWitness(); w != nil {
		w.NoteUnreported(m)
	}
}

// reportDrop tells the Witness that m is dropped. to is the connection that has refused m, or nil.
func (p *Publisher) reportDrop(m *Msg, r drops.Reason, to *Conn) {
	if w := p.broker.witness; w != nil && m.Account != nil && !m.intent.isAboutState() {
		w.NoteDrop(p, m, r, to)
	}
}

// reportIfOnlyOverheard tells the Witness if a client's acknowledgement m has reached subscribers, but not its
// consumer. Such an acknowledgement is lost without counting as dropped. subs are the plain subscriptions that
// match it.
func (p *Publisher) reportIfOnlyOverheard(m *Msg, subs []*Subscription) {
	for _, s := range subs {
		c := s.conn
		if c == nil { // the consumer, or an import
			return
		}
		if s.viaImport != nil || !c.Kind().IsLink() || !strings.HasPrefix(s.subject, protocol.StreamPrefix) {
			continue
		}
		if c.Kind().IsLeafnode() || strings.Count(s.subject, ".") >= acksubject.ShortDots { // routes announce no imports
			return
		}
	}
	if !m.IsTraceOnly() && !m.Account.HasGatewayInterest(m.Subject) {
		p.reportDrop(m, drops.NoInterest, nil)
	}
}

// discardForSlowConsumerLocked is like Outbound.discardLocked, but first shows the queue to the Witness. The outbound
// lock is released meanwhile.
func (c *Conn) discardForSlowConsumerLocked() {
	o := &c.outbound
	o.flags |= outClosed
	blocks := o.popAllBlocksLocked()
	o.mu.Unlock()
	defer o.mu.Lock()
	// Routes and gateways have no single account.
	if w := c.broker.witness; w != nil && c.Account() != nil && isClientOrLeafnode(c.Kind()) {
		var unsent [][]byte
		for i := range blocks {
			unsent = blocks[i].appendUnwritten(unsent)
		}
		w.NoteUnsent(c, unsent)
	}
	for i := range blocks {
		blocks[i].free()
	}
}

// ReportDeniedSubscription tells the Witness that c was refused a subscription to subj. limit is the subscription
// limit that c has reached, or 0 if its permissions deny subj.
func (c *Conn) ReportDeniedSubscription(subj, queue string, limit int) {
	if w := c.broker.witness; w != nil {
		w.NoteDeniedSubscription(c, subj, queue, limit)
	}
}

// SendNotice sends an encoded notice about a consumer of a over the link c, as an envelope without a message.
// It does nothing if the other server would not understand it, or the link is congested.
func (c *Conn) SendNotice(a *Account, notice string) {
	if !c.PeerIsMidge() {
		return
	}
	e := envelope{notice: notice}
	line := protocol.LinkMsg{Account: a.nameBytes, Subject: bareEnvelopeSubject, Queues: [][]byte{e.appendName(nil)}, SizeText: []byte("0")}
	c.outbound.mu.Lock()
	isCongested := c.outbound.flags&outSlow != 0
	c.outbound.mu.Unlock()
	if !isCongested && c.unsendableReason(&line, 0) == "" {
		c.queueEnvelope(a, &e)
		c.flushQueued(true)
	}
}

// HasLinkOf reports whether s describes a link that is connected again. acc is the account of s, or nil if it is
// not loaded.
func (b *Broker) HasLinkOf(acc *Account, s *drops.Subscriber) (isUp bool) {
	if !s.IsLink() {
		return false
	}
	b.EachConn(func(c *Conn) bool {
		_, isClosed := c.Closed()
		isUp = !isClosed && c.Kind().String() == s.Kind && c.Name() == s.Name && (c.Kind().IsRoute() || c.Account() == acc)
		return !isUp
	})
	return isUp
}
