package otel

import (
	"cmp"
	"time"

	"github.com/midge-nats/midge/internal/trace/otel/spans"
	"github.com/midge-nats/midge/trace"
)

// maxUnacked is how many deliveries that await an acknowledgement are remembered at least. The span of a forgotten one
// gets no duration.
const maxUnacked = 1 << 15

// deliveryKey identifies the delivery of one stream message to one consumer.
type deliveryKey struct {
	account, stream, consumer string
	seq                       uint64
}

// deliveryInfo records when a message was delivered, and its delivery count.
type deliveryInfo struct {
	at     time.Time
	count  uint64 // delivery count; 1 for the first delivery
	client trace.LifeClientInfo
}

// describe returns the event for the span of a delivery that a later event has ended.
func (o deliveryInfo) describe(later *trace.Life) *trace.Life {
	l := *later
	l.Type = trace.LifeDeliver
	l.Deliveries = o.count
	l.Client = o.client
	return &l
}

// settlements maps each kind of acknowledgement to the outcome that is recorded in the delivery's span.
var settlements = map[trace.LifeType]spans.DeliveryOutcome{
	trace.LifeAck: spans.Acked, trace.LifeNak: spans.Nacked, trace.LifeTerm: spans.Terminated, trace.LifeTimeout: spans.TimedOut,
}

// exportLifecycleEvent builds the spans for a lifecycle event of a stored message. The span of a delivery lasts until
// the consumer sends an ack, nak or term, or until the ack wait ends. [otel.md 10]
func (x *Exporter) exportLifecycleEvent(s *activeConfig, server *trace.Server, l *trace.Life) {
	key := deliveryKey{l.Account, l.Stream, l.Consumer, l.Seq}
	before, open := x.unacked.Get(key)
	x.unacked.Delete(key)
	settled, settles := settlements[l.Type]
	if l.Implied && settles { // nothing shows that the client has dealt with this message
		settled = spans.Unknown
	}
	switch {
	case open && settles && l.Deliveries < before.count: // a late answer says nothing about the client of the last delivery
		x.addSpan(s, server, before.describe(l), before.at, spans.Unknown)
	case open && settles:
		ended := *l
		ended.Client = cmp.Or(before.client, l.Client) // one on another server may be known only now
		x.addSpan(s, server, &ended, before.at, settled)
		return
	case l.Type == trace.LifeTimeout:
		return
	case open: // the earlier delivery timed out: the message is being redelivered or given up on
		x.addSpan(s, server, before.describe(l), before.at, spans.TimedOut)
	}
	// The rate limit also applies to lifecycle events, because a new consumer on an existing stream may cause an
	// event for every stored message. [O-36]
	if !x.withinLimit(s, l.Account, false) {
		x.countDrop(overRateLimit)
		return
	}
	if l.Acknowledged && (l.Type == trace.LifeDeliver || l.Type == trace.LifeRedeliver) {
		x.unacked.Set(key, deliveryInfo{l.Time, l.Deliveries, l.Client}, maxUnacked)
		return
	}
	x.addSpan(s, server, l, l.Time, settled)
}

func (x *Exporter) addSpan(s *activeConfig, server *trace.Server, l *trace.Life, began time.Time, settled spans.DeliveryOutcome) {
	info := server.Info()
	if !s.sender.AddForAccount(l.Account, s.maker.LifecycleSpan(&info, l, began, settled), nil) {
		x.countDrop(queueFull)
	}
}

// ExportLife implements [server.SpanExporter]. It keeps a reference to l, so the caller must not modify l afterwards.
func (x *Exporter) ExportLife(server *trace.Server, l *trace.Life) {
	s := x.state.Load()
	if s == nil || !s.exportsAccount(l.Account) {
		return
	}
	if !x.inbox.add(inboxItem{server: server, lifecycleEvent: l}) {
		x.countDrop(queueFull)
	}
}
