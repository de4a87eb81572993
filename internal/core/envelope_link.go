package core

// This file decides what goes into a message's envelope on a link, and applies the envelope of a received message. It
// is on the hot path of message handling.

import (
	"github.com/midge-nats/midge/internal/pubsub/reserved"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
)

// SetPeerIsMidge sets whether the other server of a link has announced midge's extensions. One that has not is treated
// as a nats-server.
func (c *Conn) SetPeerIsMidge(isMidge bool) { c.peerIsMidge.Store(isMidge) }

// PeerIsMidge reports whether the other server of a link understands envelopes and calls.
func (c *Conn) PeerIsMidge() bool { return c.peerIsMidge.Load() }

// prefixesWithoutIntent lists the subject prefixes of messages that are sent to other servers without their intent:
// inboxes, responses to service imports, and deliveries to mirrors and sources. Most of the server's own messages use
// these prefixes. The intent is not needed, because nobody maps these subjects to an API subject. API responses are the
// exception: their intent also limits who receives them, so it is always sent.
var prefixesWithoutIntent = [...]string{"_INBOX.", replyPrefix, "$JS.M.", "$JS.S."}

// intentForLinks returns the intent with which other servers receive m.
func (m *Msg) intentForLinks() PublishIntent {
	switch m.intent {
	case intentPeer, IntentServer:
		return intentPeer
	case IntentAPIResponse:
		return m.intent
	}
	for _, prefix := range prefixesWithoutIntent {
		if subject.HasPrefix(m.Subject, prefix) {
			return intentPeer
		}
	}
	return m.intent
}

// addEnvelope adds the envelope of m to the queue group names of t, unless it is empty. A position is not sent to
// leafnodes, where the same stream name may refer to a different stream.
func (t *linkTarget) addEnvelope(m *Msg) {
	e := envelope{
		linkMetadata: linkMetadata{intent: m.intentForLinks(), isHandover: m.isHandover, isRepeat: m.isRepeat},
		marks:        t.addParentSpan(m, t.addSender(m)), predatedFence: t.predatedFence,
	}
	e.hasPullRest = m.hasPullRest
	e.isOnlyForImport = m.isOnlyForImport
	e.isKeptFromLeafnodes = m.isKeptFromLeafnodes
	e.serial = m.serial
	e.readers = t.readersOf(m)
	if m.role != noPosition && !t.conn.Kind().IsLeafnode() {
		e.role, e.position = m.role, m.position
	}
	if e.linkMetadata == (linkMetadata{}) && e.marks == "" && e.predatedFence == 0 {
		return
	}
	t.addNamesFor(&e)
}

func (t *linkTarget) addNamesFor(e *envelope) {
	if !t.conn.PeerIsMidge() {
		return
	}
	t.addQueue("")
	name := &t.queues[len(t.queues)-1]
	*name = e.appendName(*name)
}

// bareEnvelopeSubject fills the subject's place when an envelope is sent without a message. Nothing is published to it.
var bareEnvelopeSubject = []byte("envelope")

// queueEnvelope queues an envelope without a message, if the other server understands envelopes. The caller calls
// flushQueued afterwards.
func (c *Conn) queueEnvelope(a *Account, e *envelope) {
	if c.PeerIsMidge() {
		line := protocol.LinkMsg{Account: a.nameBytes, Subject: bareEnvelopeSubject, Queues: [][]byte{e.appendName(nil)}, SizeText: []byte("0")}
		c.queue(append(c.style(nil, &line), crlf...))
	}
}

// handleBareEnvelope acts on an envelope that has arrived without a message. It returns false if e belongs to a
// message.
func (c *Conn) handleBareEnvelope(e *envelope) bool {
	switch {
	case e.relayFence != 0:
		c.relayFence(e.relayFence)
	case e.pingGateways != 0 && c.Kind().IsRoute():
		c.pingGatewaysFor(e.pingGateways)
	case e.pingedGateways != 0 && c.Kind().IsRoute():
		c.broker.gatewayPings.finish(e.pingedGateways)
	default:
		return false
	}
	return true
}

// readEnvelope returns the envelope among the queue group names of a message that has arrived on c.
func (c *Conn) readEnvelope(names [][]byte) envelope {
	if !c.PeerIsMidge() {
		return envelope{}
	}
	for _, name := range names {
		if isEnvelope(name) {
			return decodeEnvelope(name)
		}
	}
	return envelope{}
}

// ReceivedMarks returns the trace marks in the envelope of a message that has arrived on c, as the other server has
// passed them to Crossing.AddMarks.
func (c *Conn) ReceivedMarks(m *Msg) string { return c.readEnvelope(m.Queues).marks }

// DecodeQueueNames sets the queue group names that another server sent with m, and takes m's intent and stream position
// from the envelope among them. m.Account and m.Subject must already be set.
func (p *Publisher) DecodeQueueNames(m *Msg, names [][]byte) Arrival {
	m.Queues = names
	m.QueuesOnly = true
	p.predatedFence = 0
	if len(m.DeliverSubject) > 0 {
		if w := p.ensureLinkWitness(); w != nil {
			w.NoteArrival(m.Account)
		}
	}
	if len(names) == 0 {
		return PlainArrival
	}
	return p.applyEnvelope(m)
}

// Arrival says how a message from another server is to be handled.
type Arrival uint8

const (
	// PlainArrival is a message to be published.
	PlainArrival Arrival = iota
	// MarkedArrival is a message with trace marks, which Conn.RecordIfWatchedUpstream must see first.
	MarkedArrival
	// ConsumedArrival was only an envelope, which has been acted on. There is nothing to publish.
	ConsumedArrival
	// KeptArrival is a message for Conn.ReceiveKept, which must not be published.
	KeptArrival
)

func (p *Publisher) applyEnvelope(m *Msg) Arrival {
	e := p.conn.readEnvelope(m.Queues)
	if e.wantsSerials && m.Account != nil {
		m.Account.beginSerials(p.kind)
		return ConsumedArrival
	}
	if e.notice != "" {
		if w := p.ensureLinkWitness(); w != nil {
			w.ReceiveNotice(m.Account, e.notice)
		}
		return ConsumedArrival
	}
	if p.conn.handleBareEnvelope(&e) {
		return ConsumedArrival
	}
	m.intent = e.intent
	m.isHandover = e.isHandover
	m.isRepeat = e.isRepeat && !p.kind.IsLeafnode() // only the servers of a cluster repeat a publish for its stream
	p.predatedFence = e.predatedFence
	m.hasPullRest = e.hasPullRest
	m.isOnlyForImport = e.isOnlyForImport
	m.isKeptFromLeafnodes = e.isKeptFromLeafnodes && !p.kind.IsLeafnode()
	m.serial = e.serial
	m.sender = e.sender
	m.readers = e.readers
	m.parentSpan = e.parentSpan
	if e.role != noPosition && !p.kind.IsLeafnode() {
		m.role, m.position = e.role, e.position
		p.RecordWrittenPosition(m)
	}
	if e.kept != "" {
		return KeptArrival
	}
	if e.marks != "" {
		return MarkedArrival
	}
	return PlainArrival
}

// inferConfiguredIntent gives a message with IntentUserSubject the intent IntentConfigured, if it has arrived on a link
// c without envelopes. The other server cannot tell the two apart, and the output of its streams has to keep working.
func (c *Conn) inferConfiguredIntent(m *Msg) {
	if !c.PeerIsMidge() {
		m.intent = m.intent.ForConfiguredSubject()
	}
}

// inferStateIntent sets the intent of a message about an account's state, if the link c has no envelopes. class is
// the class of the message's subject.
//
// The other server does not say whether it made the message or one of its clients did. Its MQTT devices have to
// keep working, so the message counts as the server's. Announcements are the exception, because a nats-server makes
// none.
func (c *Conn) inferStateIntent(m *Msg, class reserved.Class) {
	switch {
	case c.PeerIsMidge():
		return
	case class == reserved.StateResponse:
		m.intent = intentStateResponse
	case (class == reserved.State || class == reserved.StateFlowControl) && m.intent == intentPeer:
		m.intent = IntentState
	}
}
