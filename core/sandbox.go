package core

import (
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// MsgOutcome describes how one server has handled a recorded message.
type MsgOutcome struct {
	// Events holds the message's deliveries to clients, and the decisions of streams.
	Events []trace.Event
	// Drops names the reasons for which the message was dropped, as in the drop ledger.
	Drops []string
	// WantStreams names the clustered streams that should get the message, on whichever server.
	WantStreams []string
	// Accepted is set if the message reached a receiver that Events does not list. That is either a service of this
	// server, such as the JetStream API, or another server that does not report to the sandbox.
	Accepted bool
	// MQTT has the details of an MQTT publish, and is nil for other messages.
	MQTT *trace.MQTT
}

// recordedMsg is this server's state for a message that is in the sandbox's record.
type recordedMsg struct {
	id          uint64 // 0 if the message is not recorded
	mayGetFault bool   // a NATS client of this server published the message, and Sandbox.ChooseFault has not seen it yet
	forwarded   bool   // the message was sent to another server
	leftSandbox bool   // the message was sent to a server that will not report
}

// SetSandbox puts the broker into a sandbox. Call it before the first connection is created.
func (b *Broker) SetSandbox(s Sandbox) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sandbox = s
	b.updateAllWatchesLocked()
}

// Sandbox returns the broker's sandbox, or nil for an ordinary server.
func (b *Broker) Sandbox() Sandbox { return b.sandbox }

// startSandboxRecord adds m to the sandbox's record, if c is a client and m is not trace-only.
func (c *Conn) startSandboxRecord(m *Msg) {
	if !c.Kind().IsClient() || m.hasTraceOnlyHeader() {
		return
	}
	if id := c.broker.sandbox.RecordMsg(c, m); id != 0 {
		c.attachWatchRecorder(m, &watchedMsg{record: recordedMsg{id: id, mayGetFault: c.mqtt == nil}})
	}
}

// recordSandboxedUpstream starts to record what this server does with m, which another server has entered in the sandbox's
// record with the given id.
func (c *Conn) recordSandboxedUpstream(m *Msg, id uint64) {
	if m.Trace == nil {
		c.attachWatchRecorder(m, new(watchedMsg))
	}
	m.watchState().record.id = id
}

// addSandboxMark marks m as recorded on the link t, and reports whether the sandbox now expects a report from the other
// server.
func (p *Publisher) addSandboxMark(t *linkTarget, m *Msg, id uint64) bool {
	peer := t.conn.tracePeer.Load()
	if peer == nil || !p.broker.sandbox.ExpectReport(id, peer.ServerID) {
		return false
	}
	if !p.addTraceMarks(t, m, traceMarks{recordID: id}) {
		p.broker.sandbox.Report(id, MsgOutcome{})
		return false
	}
	return true
}

// forwardSandboxMsg sends a recorded message over a link. It returns "", or a trace.NotDelivered reason.
func (p *Publisher) forwardSandboxMsg(t *linkTarget, m *Msg, s *watchedMsg) (failed string) {
	marked := p.addSandboxMark(t, m, s.record.id)
	switch failed = p.forwardWatchedMsg(t, m, s); {
	case failed != "" && marked:
		p.broker.sandbox.Report(s.record.id, MsgOutcome{})
	case failed == "":
		s.record.forwarded, s.record.leftSandbox = true, s.record.leftSandbox || !marked
	}
	return failed
}

// SetValveFunc sets the function that makes the valve of each connection. Call it before the first connection is created.
func (b *Broker) SetValveFunc(fn func(c *Conn) Valve) { b.newValve = fn }

// Valve returns the connection's valve, or nil on an ordinary server.
func (c *Conn) Valve() Valve { return c.valve }

// RecordID returns the id of m's entry in the sandbox's record, or 0.
func (m *Msg) RecordID() uint64 {
	if s := m.watchState(); s != nil {
		return s.record.id
	}
	return 0
}

// TakeRecordID returns the RecordID and true, once, if a NATS client of this server has published m.
func (m *Msg) TakeRecordID() (id uint64, ok bool) {
	s := m.watchState()
	if s == nil || !s.record.mayGetFault {
		return 0, false
	}
	s.record.mayGetFault = false
	return s.record.id, true
}

// offerDeliveryToSandbox calls Sandbox.InterceptDelivery, unless the client of sub would not get m anyway.
func (p *Publisher) offerDeliveryToSandbox(sub *Subscription, m *Msg, subject []byte) (done bool, refusal string) {
	if sub.closed.Load() || p.isSenderWithNoEcho(sub.conn, m) {
		return false, ""
	}
	return p.broker.sandbox.InterceptDelivery(p, sub, m, subject)
}

// InjectNoRespondersFault applies the fault that the sandbox chooses for the "no responders" status of a request, which is
// for the subscription sub. It reports whether there was one, in which case the caller must not send the status. [B-6]
func (p *Publisher) InjectNoRespondersFault(sub *Subscription, request *Msg) bool {
	if p.broker.sandbox == nil {
		return false
	}
	m := p.PushFrame()
	if m == nil {
		return false
	}
	defer p.PopFrame()
	m.Account, m.From, m.Subject = request.Account, KindAccount, request.Reply
	m.SetContent(protocol.AppendNoResponders(nil, request.Subject), nil)
	done, refusal := p.offerDeliveryToSandbox(sub, m, m.Subject)
	if refusal != "" {
		p.countRefusedDelivery(m, refusal, sub.conn)
	}
	return done
}

// DeliverTo delivers m to the client's subscription sub alone, and counts the drop if that fails. m is a copy of a message
// that Sandbox.InterceptDelivery has kept from sub, and isImported is the result of IsImported for the original.
func (p *Publisher) DeliverTo(sub *Subscription, m *Msg, isImported bool) {
	m.crossedAccount = isImported
	if refused := p.deliver(sub, m); refused != "" {
		p.countRefusedDelivery(m, refused, sub.conn)
	}
	p.removeExhaustedSubs()
}
