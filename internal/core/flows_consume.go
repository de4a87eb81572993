package core

// This file counts the flows of workers where they are connected. It is on the hot path of deliveries and
// acknowledgements.

import (
	"bytes"

	"github.com/midge-nats/midge/internal/flows/meter"
	"github.com/midge-nats/midge/internal/pubsub/pullmsg"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// createConsumerInfix is in the subject of a request that creates a consumer, before the name of the stream.
const createConsumerInfix = ".CONSUMER.CREATE."

// noteIfEphemeralLocked tells the client's meter if the request m creates a consumer that is not durable.
func (c *Conn) noteIfEphemeralLocked(m *Msg) {
	if len(m.Subject) <= len(createConsumerInfix) || !subject.HasPrefix(m.Payload(), "{") {
		return
	}
	_, names, isCreation := bytes.Cut(m.Subject, []byte(createConsumerInfix))
	if isCreation && c.meter != nil && !bytes.Contains(m.Payload(), []byte(`"durable_name"`)) {
		stream, _, _ := bytes.Cut(names, []byte("."))
		c.meter.NoteEphemeral(stream)
	}
}

// isMereListener reports whether the client's subscription s, which gets a consumer's delivery, is no worker's.
func (s *Subscription) isMereListener() bool {
	return s.pulls == nil && subject.HasWildcard(s.subject) && (s.IsEavesdropper() || !isPlumbing(s.subjectStart()))
}

// countConsumedLocked counts a consumer's delivery m for the client's subscription s. ack is its reply subject.
func (p *Publisher) countConsumedLocked(s *Subscription, m *Msg, ack []byte) {
	c := s.conn
	if s.isMereListener() {
		return
	}
	f := c.meter.ConsumedAgain(ack)
	if f == nil && c.meterLocked() != nil {
		f = c.meter.Consumed(ack, false)
	}
	if f == nil {
		return
	}
	if from := p.frames[0].Account; from != s.acc {
		f.SetStreamAccount(from.name)
	}
	if p.countDelivery(f, m, ack) && !c.timesDeliveries.Load() {
		c.timesDeliveries.Store(true)
	}
}

// countDelivery reports whether the delivery is timed.
func (p *Publisher) countDelivery(f *meter.Flow, m *Msg, ack []byte) (isTimed bool) {
	now := p.cachedBatchStart()
	isTimed = f.CountDelivery(ack, m.Size(), now)
	if isTimed {
		f.TimeDelivery(ack, now, p.Now().UnixNano())
	}
	return isTimed
}

func classifyAck(payload []byte) meter.AckKind {
	switch {
	case subject.HasPrefix(payload, "+WPI"):
		return meter.InProgress
	case subject.HasPrefix(payload, "-NAK"):
		return meter.Nak
	case subject.HasPrefix(payload, "+TERM"):
		return meter.Term
	}
	return meter.Ack
}

// countAck counts the client's acknowledgement m. Most need no lock, because a busy worker has few deliveries timed.
func (c *Conn) countAck(m *Msg) {
	kind := classifyAck(m.Payload())
	if kind == meter.InProgress || (kind == meter.Ack && !c.timesDeliveries.Load()) || m.IsTraceOnly() {
		return
	}
	c.outbound.mu.Lock()
	defer c.outbound.mu.Unlock()
	f := c.meter.ConsumedAgain(m.Subject)
	if f == nil && c.meterLocked() != nil {
		f = c.meter.Consumed(m.Subject, false)
	}
	if f != nil && !f.CountAck(m.Subject, kind, c.lastRead.Load()) {
		c.timesDeliveries.Store(c.meter.IsTiming())
	}
}

// countUnseenDelivery counts a consumer's delivery m that leaves for a nats-server, so that the consumer's totals stay
// exact.
func (p *Publisher) countUnseenDelivery(m *Msg) {
	s := p.frames[0].Account.unseenWorkers()
	if !s.lock() {
		return
	}
	defer s.mu.Unlock()
	ack := TrimGatewayPrefix(m.Reply)
	f := s.meter.ConsumedAgain(ack)
	if f == nil {
		f = s.meter.Consumed(ack, true)
	}
	if f != nil {
		p.countDelivery(f, m, ack)
	}
}

// countUnseenAck counts an acknowledgement that comes from a nats-server, if its delivery has been counted here.
func (p *Publisher) countUnseenAck(m *Msg) {
	kind := classifyAck(m.Payload())
	s := m.Account.unseen.Load()
	if kind == meter.InProgress || s == nil || !s.lock() {
		return
	}
	defer s.mu.Unlock()
	f := s.meter.ConsumedAgain(m.Subject)
	if f == nil && s.meter.HasConsumed(m.Subject, true) {
		f = s.meter.Consumed(m.Subject, true)
	}
	if f != nil {
		f.CountAck(m.Subject, kind, p.cachedBatchStart())
	}
}

// HasConsumer reports whether a server has the subscriptions of the named consumer.
func (a *Account) HasConsumer(stream, consumer string) bool {
	names := stream + "." + consumer
	return a.HasSubscription([]byte(ackPrefix+names+PlainAckTokens), "") || a.HasSubscription([]byte("$JS.API"+pullmsg.Infix+names), "")
}
