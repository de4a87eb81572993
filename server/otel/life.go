package otel

import (
	"time"

	"github.com/midge-nats/midge/internal/otel/spans"
	"github.com/midge-nats/midge/trace"
)

// maxOpen bounds the deliveries that are remembered until they are settled. Beyond it the older half is
// forgotten, and their spans have no duration.
const maxOpen = 1 << 15

// deliveries are those that await an acknowledgement. They belong to the goroutine that makes spans.
type deliveries struct {
	current, older map[delivery]opened
}

// delivery names one message at one consumer.
type delivery struct {
	account, stream, consumer string
	seq                       uint64
}

// opened records when a message was delivered, and its delivery count.
type opened struct {
	at    time.Time
	count uint64
}

func (d *deliveries) open(key delivery, o opened) {
	if d.current == nil || len(d.current) >= maxOpen {
		d.older, d.current = d.current, make(map[delivery]opened)
	}
	d.current[key] = o
}

// close forgets a delivery, and returns when it was made.
func (d *deliveries) close(key delivery) (opened, bool) {
	for _, m := range []map[delivery]opened{d.current, d.older} {
		if o, ok := m[key]; ok {
			delete(m, key)
			return o, true
		}
	}
	return opened{}, false
}

// settlements maps the kinds of acknowledgement to how they settle a delivery.
var settlements = map[trace.LifeType]spans.Settled{
	trace.LifeAck: spans.Acked, trace.LifeNak: spans.Naked, trace.LifeTerm: spans.Termed,
}

// live makes the spans for an event in the life of a stored message. The span of a delivery lasts until the
// consumer settles it or the message is redelivered. [otel.md 10]
func (x *Exporter) live(s *state, server *trace.Server, l *trace.Life) {
	key := delivery{l.Account, l.Stream, l.Consumer, l.Seq}
	before, open := x.open.close(key)
	settled, settles := settlements[l.Type]
	switch {
	case open && settles:
		x.addSpan(s, server, l, before.at, settled)
		return
	case open: // redelivered or given up without an acknowledgement
		earlier := *l
		earlier.Type, earlier.Deliveries = trace.LifeDeliver, before.count
		x.addSpan(s, server, &earlier, before.at, spans.TimedOut)
	}
	// New traces are rate-limited here too: a new consumer of an old stream gets all its messages delivered
	// again. [O-36]
	if !x.withinLimit(s, l.Account, false) {
		x.refuse(overLimit)
		return
	}
	if l.Acknowledged && (l.Type == trace.LifeDeliver || l.Type == trace.LifeRedeliver) {
		x.open.open(key, opened{l.Time, l.Deliveries})
		return
	}
	x.addSpan(s, server, l, l.Time, settled)
}

func (x *Exporter) addSpan(s *state, server *trace.Server, l *trace.Life, began time.Time, settled spans.Settled) {
	info := server.Info()
	if !s.sender.AddFor(l.Account, s.maker.Life(&info, l, began, settled), nil) {
		x.refuse(queueFull)
	}
}

// ExportLife implements [server.SpanExporter]. It keeps l.
func (x *Exporter) ExportLife(server *trace.Server, l *trace.Life) {
	s := x.state.Load()
	if s == nil || !s.includes(l.Account) {
		return
	}
	if !x.inbox.add(work{server: server, life: l}) {
		x.refuse(queueFull)
	}
}
