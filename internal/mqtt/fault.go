package mqtt

// This file applies the injected faults of a test server to a client's publishes. The sandbox cannot do that alone,
// because a fault also affects the stored copies and the acknowledgement. See docs/reference/dev.md.

import (
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/mqtt/packet"
	"github.com/midge-nats/midge/internal/sandbox/fault"
)

// injector returns the fault injector of a test server, or nil.
func (c *Conn) injector() fault.Injector {
	injector, _ := c.server.deps.Broker.Sandbox().(fault.Injector)
	return injector
}

// chooseFault returns the fault to inject into m, or nil. in.subject must be the subject before any mapping.
func (c *Conn) chooseFault(m *core.Msg, in *message) *fault.Effect {
	injector := c.injector()
	// The sandbox itself handles the faults of trace-only messages. A closing connection gets no faults, so that its
	// will is still published after an injected disconnect.
	if injector == nil || m.IsTraceOnly() || c.isClosing() {
		return nil
	}
	return injector.ChooseMQTTFault(c.conn, string(in.subject), in.qos > 0)
}

// publishWithFault is like publishAdmitted, but injects the fault f. It returns the error that the caller must pass to
// ack.complete. ack may be nil.
func (c *Conn) publishWithFault(m *core.Msg, in *message, ack *pendingAck, f *fault.Effect) *packet.Error {
	p := c.conn.Publisher()
	c.injector().RecordFault(m, f)
	if ack == nil {
		ack = c.newAck(0, 0)
		defer ack.complete(p, nil)
	}
	switch {
	case f.Drop, f.Delay > 0:
		if ack.trace != nil { // ack will not learn the outcome
			p.FinishTrace(ack.trace)
			ack.trace = nil
		}
		if !f.Drop && c.delayPublish(m, in, ack, f) {
			return nil
		}
		return c.discardPublish(m, ack, f)
	case f.LoseAck:
		ack.kind = 0
	case f.Duplicate:
		silent := &pendingAck{account: c.account}
		silent.remaining.Store(1)
		c.account.publishAdmitted(p, m, in, silent)
		silent.complete(p, nil)
	}
	c.account.publishAdmitted(p, m, in, ack)
	return nil
}

// discardPublish drops m because of f, and returns the error that its acknowledgement reports, if any.
func (c *Conn) discardPublish(m *core.Msg, ack *pendingAck, f *fault.Effect) *packet.Error {
	c.injector().DropMsg(c.conn.Publisher(), m, &fault.Effect{Disconnect: f.Disconnect})
	switch {
	case f.NoResponders: // MQTT acknowledges a message that has no subscriber
		return nil
	case f.Response != nil:
		_, err := parseResponse(f.Response)
		return toPacketError(err)
	case ack.kind == packet.PUBREC: // a retransmission must count as a new message
		c.mu.Lock()
		delete(c.acks.unreleased, ack.id)
		c.mu.Unlock()
	}
	ack.kind = 0
	return nil
}

// delayPublish stores, delivers and acknowledges m after f.Delay. It returns false if the server cannot queue m. The
// acknowledgement is queued only after the delay, so that neither later publishes nor closing the connection wait for
// it.
func (c *Conn) delayPublish(m *core.Msg, in *message, ack *pendingAck, f *fault.Effect) bool {
	kind := ack.kind
	id := ack.id
	qos := in.qos
	retain := in.retain
	kept := c.injector().DelayMsg(c.conn, m, f.Delay, func(p *core.Publisher, m *core.Msg) {
		c.mu.Lock()
		late := c.newAckLocked(kind, id)
		c.mu.Unlock()
		late.deferTraceUntilStored(m.Trace)
		c.account.publishAdmitted(p, m, &message{subject: m.Subject, header: m.Header(), payload: m.Payload(), qos: qos, retain: retain}, late)
		late.complete(p, nil)
	})
	if kept {
		ack.kind = 0
	}
	return kept
}

// injectFaultBeforePubrel applies f to a persistent session's message of QoS 2, and reports whether the message is
// still to be held until its PUBREL. If not, it completes ack.
func (c *Conn) injectFaultBeforePubrel(m *core.Msg, in *message, ack *pendingAck, f *fault.Effect) bool {
	if !f.Drop {
		setEntry(&c.heldFaults, ack.id, f)
		if f.LoseAck {
			ack.kind = 0
		}
		return true
	}
	m.Subject = in.subject
	e := c.startTrace(m, in, nil)
	if e == nil {
		e = c.publishWithFault(m, in, ack, f)
	}
	ack.complete(c.conn.Publisher(), e)
	return false
}
