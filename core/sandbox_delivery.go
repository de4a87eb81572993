package core

import (
	"bytes"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// injectDeliveryFault applies the fault that the sandbox chooses for the delivery of m to sub, if any. subject is what the
// subscriber would see. If done is true, deliver must not queue m, and must return the second result.
func (p *Publisher) injectDeliveryFault(sub *Subscription, m *Msg, subject []byte) (done bool, refusal string) {
	c := sub.conn
	if sub.closed.Load() || p.isSenderWithNoEcho(c, m) || (c.mqtt != nil && !p.isDirectMQTTDelivery(sub, m, subject)) {
		return false, ""
	}
	f := p.broker.sandbox.InterceptDelivery(c, subject, m, p.deliversLate)
	if f == nil {
		return false, ""
	}
	if s := m.watchState(); s != nil && f.ID != 0 {
		p.broker.sandbox.RecordFault(s.record.id, &Fault{ID: f.ID, Action: f.Action})
	}
	if f.Drop || !p.delayDelivery(sub, m, f.Delay) {
		return true, trace.NotDeliveredInjectedFault
	}
	return true, ""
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
	done, refusal := p.injectDeliveryFault(sub, m, m.Subject)
	if refusal != "" {
		p.countRefusedDelivery(m, refusal, sub.conn)
	}
	return done
}

// isDirectMQTTDelivery reports whether the MQTT client of sub is about to get m from this publisher, and not from the
// consumer of its session. Wildcards at the start of a topic filter do not match "$".
func (p *Publisher) isDirectMQTTDelivery(sub *Subscription, m *Msg, subject []byte) bool {
	isHidden := bytes.HasPrefix(subject, []byte("$")) && (sub.subject[0] == '*' || sub.subject[0] == '>')
	return !isHidden && !sub.conn.mqtt.ReceivesViaConsumer(p, sub, m)
}

// delayDelivery copies m, and delivers the copy to sub after the delay. It returns false if the server cannot queue it.
func (p *Publisher) delayDelivery(sub *Subscription, m *Msg, delay time.Duration) bool {
	from, imported, shown := m.From, m.crossedAccount, bytes.Clone(m.DeliverSubject)
	d := newDelayedMsg(p.conn, m, delay)
	if d.from == nil {
		d.from = sub.conn
	}
	d.discard = func(p *Publisher, m *Msg) { p.RecordDrop(m, drops.InjectedFault, sub.conn) }
	d.publish = func(p *Publisher, m *Msg) {
		m.From, m.crossedAccount, m.DeliverSubject, p.deliversLate = from, imported, shown, true
		if refused := p.deliver(sub, m); refused != "" {
			p.countRefusedDelivery(m, refused, sub.conn)
		}
		p.removeExhaustedSubs()
	}
	return p.broker.queueDelayed(d)
}
