package core

import (
	"time"

	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// Fault is the effect of an injected fault on one message.
type Fault struct {
	// Name identifies the fault in traces.
	Name string
	// ID and Action identify the fault in the record.
	ID     int
	Action string
	// LoseAck withholds the PUBACK or PUBREC from an MQTT client.
	LoseAck bool
	// Duplicate delivers the message twice.
	Duplicate bool
	// Delay, if positive, postpones the delivery.
	Delay time.Duration
	// Drop discards the message. The remaining fields apply only together with Drop.
	Drop bool
	// NoResponders tells the publisher that the message had no receiver.
	NoResponders bool
	// Response, if not nil, is published to the message's reply subject.
	Response []byte
	// Status, if not nil, is a header block that is published instead of Response, without a payload.
	Status []byte
	// Disconnect closes the publisher's connection.
	Disconnect bool
}

// injectFault applies the fault that the sandbox chooses for m, if any. If done is true, Publish must not deliver m, and
// must return the second result.
func (p *Publisher) injectFault(m *Msg) (done, delivered bool) {
	var id uint64
	switch s := m.watchState(); {
	case s != nil && s.record.mayGetFault:
		id, s.record.mayGetFault = s.record.id, false
	case !m.Trace.Only() || !p.kind.IsClient() || p.depth > 1:
		return false, false
	}
	if p.conn.closedInline {
		// A fault has closed the connection, and m was already in the read buffer.
		p.RecordDrop(m, drops.InjectedFault, nil)
		return true, true
	}
	f := p.broker.sandbox.ChooseFault(id, p.conn, m)
	if f == nil {
		return false, false
	}
	p.RecordFault(m, f)
	switch {
	case f.Drop:
		p.DropForFault(m, f)
		return true, !f.NoResponders
	case m.Trace.Only():
	case f.Duplicate:
		p.Publish(m)
	case f.Delay > 0:
		if !p.broker.DelayMsg(p.conn, m, f.Delay, (*Publisher).publishDelayed) {
			p.DropForFault(m, f)
		}
		return true, true
	}
	return false, false
}

// RecordFault records that the fault f was injected into m, both in the trace of m and in the sandbox.
func (p *Publisher) RecordFault(m *Msg, f *Fault) {
	m.Trace.SetFault(f.Name)
	if s := m.watchState(); s != nil {
		p.broker.sandbox.RecordFault(s.record.id, f)
	}
}

// DropForFault discards m, and then responds to the publisher or disconnects it if f says so.
func (p *Publisher) DropForFault(m *Msg, f *Fault) {
	m.Trace.Fail(trace.NotDeliveredInjectedFault)
	p.RecordDrop(m, drops.InjectedFault, nil)
	switch {
	case m.Trace.Only():
	case f.Disconnect:
		p.flush()
		p.conn.closeFromReadLoop(protocol.Kicked)
	case f.Status != nil && len(m.Reply) > 0:
		p.PublishInternal(m.Account, m.Reply, nil, f.Status, nil)
	case f.Response != nil && len(m.Reply) > 0:
		p.PublishInternal(m.Account, m.Reply, nil, nil, f.Response)
	}
}
