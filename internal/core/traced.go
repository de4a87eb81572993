package core

import (
	"time"

	"github.com/midge-nats/midge/trace"
)

// deliverTraced delivers a traced message to sub and records the result in the trace. For a trace-only message it only
// checks whether delivery would succeed. It returns "", or a trace.NotDelivered reason. [T-25] [T-32]
func (p *Publisher) deliverTraced(sub *Subscription, m *Msg) string {
	c, r := sub.conn, m.Trace
	if im := sub.viaImport; im != nil {
		r.StreamExport(sub.original.acc.name, string(p.deliverySubject(sub, m)))
		if !m.mayTraceInto(sub.original.acc, im.AllowTrace) {
			if r.Only() { // [T-49]
				return ""
			}
			if r.Watch() == nil {
				return p.deliver(sub, m)
			}
			r = r.Watch()
		}
	}
	var failed string
	var responder *trace.Responder
	if r.Only() {
		failed = p.simulateDelivery(sub, m)
	} else {
		var settle func(accepted bool)
		responder, settle = p.awaitResponseFrom(sub, m)
		failed = p.deliver(sub, m)
		if settle != nil {
			settle(failed == "")
		}
	}
	if failed == NoMatch {
		return failed
	}
	e := c.NewEgress("")
	if c.mqtt != nil {
		e.MQTT = c.mqtt.DescribeDelivery(sub, p.deliverySubject(sub, m), m)
	}
	e.Subscription = sub.subject
	e.Queue = sub.queue
	e.Error = failed
	e.Responder = responder
	r.Egress(e)
	if t := m.responseTrace(); t != nil {
		t.NoteDelivery(sub, m, e)
	}
	if failed == "" && r.Only() {
		// nats-server's statistics count a trace-only delivery as a delivery. [T-54]
		p.accountStateFor(m.Account).stats.out.add(m.Size())
	}
	return failed
}

// deliverTracedToHandler passes a traced message to the handler h of an internal subscription.
func (p *Publisher) deliverTracedToHandler(h MsgHandler, sub *Subscription, m *Msg) (accepted bool) {
	var settle func(accepted bool)
	if !sub.IsServiceImport() {
		_, settle = p.awaitResponseFrom(sub, m)
	}
	if o := m.Observation(); o != nil {
		accepted = o.deliverToHandler(p, h, sub, m)
	} else {
		accepted = h(p, sub, m)
	}
	if settle != nil {
		settle(accepted)
	}
	return accepted
}

// NewEgress returns the egress event of a delivery to c. The hop id is empty for a client. [T-27]
func (c *Conn) NewEgress(hop string) trace.Egress {
	e := trace.Egress{Kind: c.Kind().TraceKind(), CID: c.id, Name: c.Name(), Hop: hop}
	if acc := c.Account(); acc != nil {
		e.Account = acc.name
	}
	return e
}

// simulateDelivery simulates the delivery of the trace-only message m to sub. It returns the reason why the delivery
// would fail, or "" if it would succeed. trace.md 10 lists the checks that it makes.
func (p *Publisher) simulateDelivery(sub *Subscription, m *Msg) string {
	c := sub.conn
	switch {
	case p.isSenderWithNoEcho(c, m):
		return trace.NotDeliveredNoEcho
	case sub.needsDeliveryCheck.Load() && !c.mayReceive(p.deliverySubject(sub, m), sub.queue):
		return trace.NotDeliveredSubscriptionDenied
	case sub.closed.Load():
		return trace.NotDeliveredSubscriptionClosed
	case c.mqtt != nil:
		return c.mqtt.Deliver(p, sub, p.deliverySubject(sub, m), m.Reply, m)
	}
	return ""
}

// isSenderWithNoEcho reports whether c is the sender of m and has echo disabled. A trace reports this reason for a
// failed delivery in preference to any other.
func (p *Publisher) isSenderWithNoEcho(c *Conn, m *Msg) bool {
	if c != p.conn || m.From != p.kind {
		return false
	}
	c.outbound.mu.Lock()
	defer c.outbound.mu.Unlock()
	return c.outbound.flags&outNoEcho != 0
}

// FinishTrace completes the trace of a message that was rejected before it could be published. The trace is published
// at the end of the batch.
func (p *Publisher) FinishTrace(r *trace.Recorder) {
	if r.Release() {
		p.traces = append(p.traces, r)
	}
}

// publishTraces publishes the completed traces of the batch. Each is published in the account in which the traced
// message arrived. The sender is the account itself (KindAccount), so no permissions, mappings or tracing apply.
// Nothing is published if there is no system account. [T-35] [T-37] Traces that were admitted for span export are also
// passed to the exporter. [O-1]
func (p *Publisher) publishTraces() {
	server := p.broker.server.Load()
	now := time.Now()
	for i := 0; i < len(p.traces); i++ { // the list grows if a trace message is an awaited response
		r := p.traces[i]
		p.traces[i] = nil
		watched, requested := r.Watch(), r.Requested()
		if requested {
			p.finishRequestedTrace(server, r, now)
		}
		if !requested || (watched != nil && watched.Release()) {
			watched.State().(*Observation).finish(p)
		}
	}
	p.traces = p.traces[:0]
}

// finishRequestedTrace completes a trace that the message's headers requested. The trace destination receives only the
// events that the view allows, but the span exporter receives all events. [D-11]
func (p *Publisher) finishRequestedTrace(server *trace.Server, r *trace.Recorder, now time.Time) {
	if server != nil && r.Dest() != "" {
		switch r.View() {
		case trace.ViewFull:
			p.publishTrace(server, r, now)
		case trace.ViewOpaque:
			r.State().(DomainTrace).FinishOpaque(p, server, r)
		}
	}
	if !p.ExportTrace(server, r) {
		r.Free()
	}
}

func (p *Publisher) publishTrace(server *trace.Server, r *trace.Recorder, now time.Time) {
	var acc *Account
	if l := p.currentAccount; l != nil && l.acc.name == r.Account() {
		acc = l.acc
	} else {
		acc = p.broker.LookupAccount(r.Account())
	}
	p.PublishTrace(acc, r.Dest(), server, r, now)
}

// PublishTrace publishes the trace message of r on dest in acc, which may be nil.
func (p *Publisher) PublishTrace(acc *Account, dest string, server *trace.Server, r *trace.Recorder, now time.Time) {
	if p.publishState == nil {
		p.initPublishState() // p has published nothing yet
	}
	p.destScratch = append(p.destScratch[:0], dest...)
	if acc == nil || (p.Match(acc, p.destScratch).IsEmpty() && !acc.HasInterest(p.destScratch)) {
		p.broker.NextEventSeq()
		return
	}
	header, body := p.encodeTrace(r, server, acc, now)
	p.PublishInternal(acc, p.destScratch, nil, header, body)
}
