package otel

import (
	"time"

	"github.com/midge-nats/midge/internal/otel/spans"
	"github.com/midge-nats/midge/trace"
)

// maxOpen bounds the deliveries that are remembered until they are settled. Past it the
// older half is forgotten: what becomes of those has no length.
const maxOpen = 1 << 15

// deliveries are those that wait for an answer. They belong to the goroutine that makes
// spans.
type deliveries struct {
	current, older map[delivery]opened
}

// delivery names one message at one consumer.
type delivery struct {
	account, stream, consumer string
	seq                       uint64
}

// opened is when a message was handed out, for which time.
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

// settlements are the answers to a delivery.
var settlements = map[trace.LifeType]spans.Settled{
	trace.LifeAck: spans.Acked, trace.LifeNak: spans.Naked, trace.LifeTerm: spans.Termed,
}

// live makes the spans of what became of a stored message. A delivery is one from when
// it was handed out until it was settled, by the consumer or by being made again.
// [otel.md 10]
func (x *Exporter) live(s *state, server *trace.Server, l *trace.Life) {
	key := delivery{l.Account, l.Stream, l.Consumer, l.Seq}
	before, open := x.open.close(key)
	settled, settles := settlements[l.Type]
	switch {
	case open && settles:
		x.addSpan(s, server, l, before.at, settled)
		return
	case open: // made again, or given up: nobody has answered
		earlier := *l
		earlier.Type, earlier.Deliveries = trace.LifeDeliver, before.count
		x.addSpan(s, server, &earlier, before.at, spans.TimedOut)
	}
	// What begins here is bounded as everything that begins: a new consumer of an old
	// stream has all its messages delivered once more. [O-36]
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
