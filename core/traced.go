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
		switch {
		case m.mayTraceInto(sub.original.acc, im.AllowTrace):
		case r.Only(): // [T-49]
			return ""
		case r.Watch() != nil:
			r = r.Watch()
		default:
			return p.deliver(sub, m)
		}
	}
	var failed string
	var pending pendingDelivery
	if r.Only() {
		failed = p.simulateDelivery(sub, m)
	} else {
		pending = awaitResponseFrom(sub, m)
		failed = p.deliver(sub, m)
		pending.settle(failed == "")
	}
	if failed == NoMatch {
		return failed
	}
	e := c.newEgress("")
	if c.mqtt != nil {
		e.MQTT = c.mqtt.DescribeDelivery(sub, p.deliverySubject(sub, m), m)
	}
	e.Subscription, e.Queue, e.Error, e.Responder = sub.subject, sub.queue, failed, pending.responder
	r.Egress(e)
	m.recordResponseDelivery(sub, e)
	if failed == "" && r.Only() {
		// nats-server's statistics count a trace-only delivery as a delivery. [T-54]
		p.accountStateFor(m.Account).stats.out.add(m.Size())
	}
	return failed
}

// deliverTracedToHandler passes a traced message to the handler h of an internal subscription.
func (p *Publisher) deliverTracedToHandler(h MsgHandler, sub *Subscription, m *Msg) (accepted bool) {
	var pending pendingDelivery
	if !sub.IsServiceImport() {
		pending = awaitResponseFrom(sub, m)
	}
	if s := m.watchState(); s != nil {
		accepted = p.deliverWatchedToHandler(h, sub, m, s)
	} else {
		accepted = h(p, sub, m)
	}
	pending.settle(accepted)
	return accepted
}

// newEgress returns the egress event of a delivery to c. The hop id is empty for a client. [T-27]
func (c *Conn) newEgress(hop string) trace.Egress {
	e := trace.Egress{Kind: c.Kind().TraceKind(), CID: c.id, Name: c.Name(), Hop: hop}
	if acc := c.Account(); acc != nil {
		e.Account = acc.name
	}
	return e
}

// simulateDelivery simulates the delivery of the trace-only message m to sub. It returns the reason why the delivery would
// fail, or "" if it would succeed. trace.md 10 lists the checks that it makes.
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

// isSenderWithNoEcho reports whether c is the sender of m and has echo disabled. A trace reports this reason for a failed
// delivery in preference to any other.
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
	if p.publishState == nil {
		// publishState is still nil if the traced message was refused before the publisher had published anything.
		p.initPublishState()
	}
	now := time.Now()
	for i := 0; i < len(p.traces); i++ { // the list grows if a trace message is an awaited response
		r := p.traces[i]
		p.traces[i] = nil
		watched, requested := r.Watch(), r.Requested()
		if requested {
			p.finishRequestedTrace(server, r, now)
		}
		if !requested || (watched != nil && watched.Release()) {
			p.finishWatchTrace(watched)
		}
	}
	p.traces = p.traces[:0]
}

// finishRequestedTrace completes a trace that the message's headers requested. The trace destination receives only the
// events that the view allows, but the span exporter receives all events. [D-11]
func (p *Publisher) finishRequestedTrace(server *trace.Server, r *trace.Recorder, now time.Time) {
	switch {
	case server == nil || r.Dest() == "":
	case r.View() == trace.ViewFull:
		p.publishTrace(server, r, now)
	case r.View() == trace.ViewOpaque:
		p.finishOpaqueTrace(server, r, r.State().(*domainTrace))
	}
	if !p.exportTrace(server, r) {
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
	p.publishTraceTo(acc, r.Dest(), server, r, now)
}

// publishTraceTo publishes the trace message of r on dest in acc, which may be nil.
func (p *Publisher) publishTraceTo(acc *Account, dest string, server *trace.Server, r *trace.Recorder, now time.Time) {
	p.destScratch = append(p.destScratch[:0], dest...)
	if acc == nil || (p.Match(acc, p.destScratch).IsEmpty() && !acc.HasInterest(p.destScratch)) {
		p.broker.NextEventSeq()
		return
	}
	header, body := p.encodeTrace(r, server, acc, now)
	p.PublishInternal(acc, p.destScratch, nil, header, body)
}

// PublishInternal publishes a message that the server generated, with the account itself (KindAccount) as the sender.
// The subject is treated as chosen by a user (IntentUserSubject). PublishInternal does not retain the slices. Handlers
// that receive the message may publish on p during the call.
func (p *Publisher) PublishInternal(acc *Account, subject, reply, header, payload []byte) bool {
	return p.PublishInternalWithIntent(IntentUserSubject, acc, subject, reply, header, payload)
}

// PublishInternalWithIntent is like PublishInternal, but the caller chooses the PublishIntent, which determines the reserved
// subjects that the message may reach.
func (p *Publisher) PublishInternalWithIntent(intent PublishIntent, acc *Account, subject, reply, header, payload []byte) bool {
	return p.publishInternal(KindAccount, intent, acc, subject, reply, nil, header, payload)
}

// PublishToUserSubject publishes a message that the server generated, with the publisher's own Kind as the sender. The subject
// is treated as chosen by a user (IntentUserSubject). If the deliver argument is not nil, subscribers see it as the
// message's subject. PublishToUserSubject does not retain the slices. Handlers that receive the message may publish on p
// during the call.
func (p *Publisher) PublishToUserSubject(acc *Account, subject, reply, deliver, header, payload []byte) bool {
	return p.publishInternal(p.kind, IntentUserSubject, acc, subject, reply, deliver, header, payload)
}

// PublishWithIntent publishes a message that the server generated, with the publisher's own Kind as the sender. The
// intent determines which reserved subjects the message may reach. See also PublishToUserSubject.
func (p *Publisher) PublishWithIntent(intent PublishIntent, acc *Account, subject, reply, header, payload []byte) bool {
	return p.publishInternal(p.kind, intent, acc, subject, reply, nil, header, payload)
}

// PublishForStream is like PublishToUserSubject, for a stream's output. The intent is the result of IntentOfStream.
func (p *Publisher) PublishForStream(intent PublishIntent, acc *Account, subject, reply, deliver, header, payload []byte) bool {
	return p.publishInternal(p.kind, intent, acc, subject, reply, deliver, header, payload)
}

// RespondForStream sends a stream's response to the message that p is delivering to the stream's handler. The stream is the sender,
// not p: a message from a route or gateway is not sent back over one, nor that of a client without echo to itself.
func (p *Publisher) RespondForStream(intent PublishIntent, acc *Account, reply, header, payload []byte) {
	responder := p.broker.BorrowPublisher()
	responder.DelegateFlush(p)
	responder.PublishForStream(intent, acc, reply, nil, nil, header, payload)
	p.broker.ReturnPublisher(responder)
}

func (p *Publisher) publishInternal(from Kind, intent PublishIntent, acc *Account, subject, reply, deliver, header, payload []byte) bool {
	m := p.PushFrame()
	if m == nil {
		return false
	}
	m.From, m.Account, m.Subject, m.Reply, m.DeliverSubject = from, acc, subject, reply, deliver
	m.intent = intent
	m.SetContent(header, payload)
	p.logInternalMsg(m)
	delivered := p.Publish(m)
	p.PopFrame()
	return delivered
}

// RequesterAccount returns the account that the request m comes from, and whether m arrived through a service import. If
// account A imports the service from B, and B imports it from this account, the result is B, because B lets A send
// requests on its behalf.
func (p *Publisher) RequesterAccount(m *Msg) (acc *Account, imported bool) {
	if m.importedBy != nil {
		return m.importedBy.importer, true
	}
	return m.Account, false
}
