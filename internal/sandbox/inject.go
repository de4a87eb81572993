package sandbox

// This file applies the faults to the messages of one server.

import (
	"bytes"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/sandbox/fault"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

var _ fault.Injector = (*brokerHooks)(nil)

// InterceptPublish implements core.Sandbox.
func (h *brokerHooks) InterceptPublish(p *core.Publisher, m *core.Msg) (done, delivered bool) {
	var id uint64
	if r := findRecorded(m); r != nil && r.mayGetFault {
		id, r.mayGetFault = r.id, false
	} else if !m.Trace.Only() || !m.From.IsClient() || !p.IsFirstFrame(m) {
		return false, false
	}
	if p.Conn().IsDisconnected() {
		// A fault has closed the connection, and m was already in the read buffer.
		p.RecordDrop(m, drops.InjectedFault, nil)
		return true, true
	}
	f := h.chooseFault(id, p.Conn(), m)
	if f == nil {
		return false, false
	}
	h.RecordFault(m, f)
	switch {
	case f.Drop:
		h.DropMsg(p, m, f)
		return true, !f.NoResponders
	case m.Trace.Only():
		return false, false
	case f.Duplicate:
		p.Publish(m)
	case f.Delay > 0:
		if !h.DelayMsg(p.Conn(), m, f.Delay, publishDelayed) {
			h.DropMsg(p, m, f)
		}
		return true, true
	}
	return false, false
}

// chooseFault returns the fault to inject into m, or nil. id is that of its entry in the record, or 0 for a trace-only
// message, which leaves the faults unchanged.
func (h *brokerHooks) chooseFault(id uint64, c *core.Conn, m *core.Msg) *fault.Effect {
	f := h.Faults.choose(faultCandidate{conn: c, subject: m.Trace.Subject(), wantsReply: len(m.Reply) > 0, traceOnly: m.Trace.Only()})
	if id != 0 && len(m.Reply) > 0 {
		h.Faults.lostReplies.trackRequest(c, m, f != nil && f.Action == DropReply)
	}
	if f == nil {
		return nil
	}
	effect := f.effect
	if f.Action == Reject {
		effect.Status = rejectionStatus(f.ErrCode, m.Trace.Subject(), string(m.Subject))
	}
	return &effect
}

// ChooseMQTTFault implements fault.Injector.
func (h *brokerHooks) ChooseMQTTFault(c *core.Conn, subject string, hasAck bool) *fault.Effect {
	if c.Name() == ControlClient {
		return nil
	}
	if f := h.Faults.choose(faultCandidate{conn: c, subject: subject, wantsReply: hasAck}); f != nil {
		return &f.effect
	}
	return nil
}

// RecordFault implements fault.Injector.
func (h *brokerHooks) RecordFault(m *core.Msg, f *fault.Effect) {
	m.Trace.SetFault(f.Name)
	h.Record.addFault(m, f)
}

// addFault records f in the entry of m, unless that has a fault already, as when others hit the message's deliveries.
func (r *MessageRecord) addFault(m *core.Msg, f *fault.Effect) {
	recorded := findRecorded(m)
	if recorded == nil {
		return
	}
	r.update(recorded.id, func(e *messageEntry) {
		if e.msg.Fault == "" {
			e.msg.Fault = Action(f.Action)
			e.msg.FaultID = f.ID
			e.sentAt = e.sentAt.Add(f.Delay)
		}
	})
}

// DropMsg implements fault.Injector.
func (*brokerHooks) DropMsg(p *core.Publisher, m *core.Msg, f *fault.Effect) {
	m.Trace.Fail(trace.NotDeliveredInjectedFault)
	p.RecordDrop(m, drops.InjectedFault, nil)
	if m.Trace.Only() {
		return
	}
	switch {
	case f.Disconnect:
		p.Disconnect(protocol.Kicked)
	case f.Status != nil && len(m.Reply) > 0:
		p.PublishInternal(m.Account, m.Reply, nil, f.Status, nil)
	case f.Response != nil && len(m.Reply) > 0:
		p.PublishInternal(m.Account, m.Reply, nil, nil, f.Response)
	}
}

// InterceptDelivery implements core.Sandbox.
func (h *brokerHooks) InterceptDelivery(p *core.Publisher, sub *core.Subscription, m *core.Msg, subject []byte) (done bool, refusal string) {
	c := sub.Conn()
	if c.MQTT() != nil && !isDirectMQTTDelivery(p, sub, m, subject) {
		return false, ""
	}
	var f *fault.Effect
	if h.server.delayed.late.Load() != p {
		f = h.chooseDeliveryFault(c, subject, m)
	}
	if c.MQTT() == nil {
		h.workers.trackDelivery(h.server, c, m, f != nil)
	}
	if f == nil {
		return false, ""
	}
	if f.ID != 0 {
		h.Record.addFault(m, &fault.Effect{ID: f.ID, Action: f.Action})
	}
	if f.Drop || !h.server.delayed.delayDelivery(p, sub, m, f.Delay) {
		return true, trace.NotDeliveredInjectedFault
	}
	return true, ""
}

// chooseDeliveryFault returns the fault to inject into the delivery of m to c, or nil. The fault either drops or
// delays. Its ID is 0 if the fault has hit the request that m responds to.
func (h *brokerHooks) chooseDeliveryFault(c *core.Conn, subject []byte, m *core.Msg) *fault.Effect {
	if h.Faults.lostReplies.claimReply(c, m.Subject) {
		return &fault.Effect{Drop: true}
	}
	if c.Name() == ControlClient {
		return nil
	}
	if f := h.Faults.choose(faultCandidate{conn: c, subject: string(subject), isDelivery: true}); f != nil {
		return &f.effect
	}
	return nil
}

// isDirectMQTTDelivery reports whether the MQTT client of sub is about to get m from the publisher p, and not from the
// consumer of its session. Wildcards at the start of a topic filter do not match "$".
func isDirectMQTTDelivery(p *core.Publisher, sub *core.Subscription, m *core.Msg, subject []byte) bool {
	isHidden := bytes.HasPrefix(subject, []byte("$")) && (sub.Subject()[0] == '*' || sub.Subject()[0] == '>')
	return !isHidden && !sub.Conn().MQTT().ReceivesViaConsumer(p, sub, m)
}
