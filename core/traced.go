package core

import (
	"time"

	"github.com/midge-nats/midge/trace"
)

// deliverTraced delivers a traced message, or only checks whether it could, and
// records the result in the trace. It returns what deliver does. [T-25] [T-32]
func (p *Publisher) deliverTraced(sub *Subscription, m *Msg) string {
	c, r := sub.conn, m.Trace
	if im := sub.imported; im != nil {
		r.StreamExport(sub.original.acc.name, string(p.deliverySubject(sub, m)))
		switch {
		case im.AllowTrace:
		case r.Only(): // [T-49]
			return ""
		default:
			return p.deliver(sub, m)
		}
	}
	var failed string
	if r.Only() {
		failed = p.checkDelivery(sub, m)
	} else {
		failed = p.deliver(sub, m)
	}
	e := trace.Egress{Kind: c.Kind().Wire(), CID: c.id, Name: c.Name(), Subscription: sub.subject, Queue: sub.queue, Error: failed}
	if acc := c.Account(); acc != nil && acc.name != r.Account() {
		e.Account = acc.name
	}
	r.Egress(e)
	if failed == "" && r.Only() {
		// nats-server's statistics count a trace-only delivery as a delivery. [T-54]
		p.state(m.Account).stats.out.add(m.Size())
	}
	return failed
}

// checkDelivery returns the reason why m could not be delivered, "" if there is none. It
// makes only the checks that come before the trace-only stop of trace.md 10.
func (p *Publisher) checkDelivery(sub *Subscription, m *Msg) string {
	c := sub.conn
	switch {
	case p.rejectsEcho(c, m):
		return trace.NotDeliveredNoEcho
	case sub.filtered.Load() && !c.mayReceive(p.deliverySubject(sub, m), sub.queue):
		return trace.NotDeliveredSubscriptionDenied
	case sub.closed.Load():
		return trace.NotDeliveredSubscriptionClosed
	}
	return ""
}

// rejectsEcho reports whether m comes from the client itself, which does not want its own
// messages. This reason is reported before all others.
func (p *Publisher) rejectsEcho(c *Conn, m *Msg) bool {
	if c != p.conn || m.From != p.kind {
		return false
	}
	c.outbound.mu.Lock()
	defer c.outbound.mu.Unlock()
	return c.outbound.flags&outNoEcho != 0
}

// FinishTrace ends the trace of a message that goes no further, for publication with the batch.
func (p *Publisher) FinishTrace(r *trace.Recorder) {
	if r.Release() {
		p.traces = append(p.traces, r)
	}
}

// publishTraces publishes the trace messages of the batch, each in the account where its
// message entered, as the account's own: without permissions, mappings or tracing. They
// are not published without a system account. [T-35] [T-37] The exporter gets those that
// it has admitted. [O-1]
func (p *Publisher) publishTraces() {
	server := p.broker.server.Load()
	if p.publishState == nil {
		p.initPublishState() // a message was refused before anything was published
	}
	now := time.Now()
	for i, r := range p.traces {
		p.traces[i] = nil
		if server != nil && r.Dest() != "" {
			p.publishTrace(server, r, now)
		}
		if !p.exportTrace(server, r) {
			r.Free()
		}
	}
	p.traces = p.traces[:0]
}

func (p *Publisher) publishTrace(server *trace.Server, r *trace.Recorder, now time.Time) {
	var acc *Account
	if l := p.current; l != nil && l.acc.name == r.Account() {
		acc = l.acc
	} else {
		acc = p.broker.LookupAccount(r.Account())
	}
	p.destScratch = append(p.destScratch[:0], r.Dest()...)
	if acc == nil || p.match(acc, p.destScratch).IsEmpty() && !acc.HasInterest(p.destScratch) {
		p.broker.NextSeq()
		return
	}
	header, body := p.encodeTrace(r, server, acc, now)
	p.PublishInternal(acc, p.destScratch, nil, header, body)
}

// PublishInternal publishes a message as the account itself, with IntentOutput. The slices are
// borrowed for the call, and handlers may publish on p meanwhile.
func (p *Publisher) PublishInternal(acc *Account, subject, reply, header, payload []byte) bool {
	return p.PublishInternalFor(IntentOutput, acc, subject, reply, header, payload)
}

// PublishInternalFor is PublishInternal with another intent.
func (p *Publisher) PublishInternalFor(intent Intent, acc *Account, subject, reply, header, payload []byte) bool {
	return p.publishOwn(KindAccount, intent, acc, subject, reply, nil, header, payload)
}

// PublishAs publishes a message with the publisher's own kind and IntentOutput. deliver is the
// subject shown to subscribers, nil if it is the same. The slices are borrowed for the call, and
// handlers may publish on p meanwhile.
func (p *Publisher) PublishAs(acc *Account, subject, reply, deliver, header, payload []byte) bool {
	return p.publishOwn(p.kind, IntentOutput, acc, subject, reply, deliver, header, payload)
}

// PublishFor is PublishAs with another intent.
func (p *Publisher) PublishFor(intent Intent, acc *Account, subject, reply, header, payload []byte) bool {
	return p.publishOwn(p.kind, intent, acc, subject, reply, nil, header, payload)
}

func (p *Publisher) publishOwn(from Kind, intent Intent, acc *Account, subject, reply, deliver, header, payload []byte) bool {
	m := p.Push()
	if m == nil {
		return false
	}
	m.From, m.Account, m.Subject, m.Reply, m.Deliver = from, acc, subject, reply, deliver
	m.intent = intent
	m.setWire(header, payload)
	p.logInternal(m)
	delivered := p.Publish(m)
	p.Pop()
	return delivered
}

// Requester returns the account that a request comes from, and whether it came by an
// import. In a chain of imports that is the account of the last one, which lets others
// ask on its behalf.
func (p *Publisher) Requester(m *Msg) (acc *Account, imported bool) {
	if m.importedBy != nil {
		return m.importedBy.importer, true
	}
	return m.Account, false
}
