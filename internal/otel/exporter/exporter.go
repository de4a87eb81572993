// Package exporter converts the trace messages that servers publish into spans, for servers
// that do not export spans themselves. [otel.md 9]
//
// The receiver of trace messages adds them to an [Exporter]. Messages of one second are
// put into the order in which servers saw them, so that each span finds the one above
// it, and go to a collector from there.
package exporter

import (
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/otel/otlp"
	"github.com/midge-nats/midge/internal/otel/spans"
	"github.com/midge-nats/midge/trace"

	tracepb "go.opentelemetry.io/proto/slim/otlp/trace/v1"
)

// Message is a trace message as it was received.
type Message struct {
	Body     []byte
	Encoding string // value of its Content-Encoding header, empty for none

	// Done is called when the message need not be read again. It is nil for messages
	// that are received only once: those are dropped when the collector is away for
	// too long, while the others wait.
	Done func()
}

// Options are what an exporter needs beside the settings.
type Options struct {
	Version string // of midge
	Log     otlp.Log

	// Verbose is called for each trace message, and may be nil.
	Verbose func(m *trace.Message, what string)

	// Shared is set where several exporters divide the trace messages among them.
	Shared bool

	// Patient keeps spans however long the collector is away. [O-42]
	Patient bool

	// Transport is what requests go through, nil for one of its own.
	Transport http.RoundTripper
}

// maxHeldBytes limits the memory of trace messages that wait for others. Above it they
// become spans at once, and some may get the wrong parent span. It also limits the spans that
// wait for room in the queue.
const maxHeldBytes = 64 << 20

// Exporter makes spans of trace messages. Its methods may be called from any
// goroutine.
type Exporter struct {
	// Immutable after construction.
	settings *otlp.Settings
	opts     Options
	sender   *otlp.Sender
	group    group.Group
	closing  chan struct{}

	// Guarded by mu.
	mu          sync.Mutex
	held        []held // in the order they came
	heldBytes   int
	unsent      []unsent // found no room in the sender's queue
	unsentBytes int
	register    spans.Register
	maker       spans.Maker
	admission   admission
}

// held is a trace message that waits for those of the servers before.
type held struct {
	message *trace.Message
	place   spans.Place
	bytes   int
	arrived time.Time
	done    func()
}

// unsent are spans of a message that is kept until the collector has them.
type unsent struct {
	spans *tracepb.ResourceSpans
	done  func()
}

// New starts an exporter. The caller has to close it.
func New(s *otlp.Settings, o Options) *Exporter {
	own := *s
	own.Interval = s.Interval / 10 // messages have waited here already
	x := &Exporter{
		settings: s, opts: o, closing: make(chan struct{}),
		sender:    otlp.NewSender(&own, otlp.Options{Agent: o.Version, Log: o.Log, Patient: o.Patient, Transport: o.Transport}),
		register:  spans.Register{Shared: o.Shared},
		admission: admission{limit: s.Limit, log: o.Log},
		maker: spans.Maker{
			Version: o.Version, Service: s.Service, Attributes: s.Attributes,
			RedactSubjects: s.RedactSubjects, RedactNames: s.RedactNames,
		},
	}
	x.group.Go("export", x.run)
	return x
}

// Add takes a trace message. It may come from anyone who can publish on the subject.
// [O-41]
func (x *Exporter) Add(in Message) {
	m, err := trace.Parse(in.Body, in.Encoding)
	if err != nil {
		x.skipMessage(nil, in.Done, err.Error())
		return
	}
	place, ok := spans.FindPlace(m)
	switch {
	case m.Span != "":
		x.skipMessage(m, in.Done, "its server exports it")
		return
	case !ok:
		x.skipMessage(m, in.Done, "the message has no traceparent")
		return
	case place.Flags&1 == 0:
		x.skipMessage(m, in.Done, "its publisher did not record it")
		return
	case len(x.settings.Accounts) > 0 && !slices.Contains(x.settings.Accounts, m.Ingress().Account):
		x.skipMessage(m, in.Done, "its account is not exported")
		return
	}
	h := held{message: m, place: place, bytes: m.Memory(), arrived: time.Now(), done: in.Done}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.unsentBytes > maxHeldBytes {
		return // without Done, so its stream delivers it again
	}
	x.held = append(x.held, h)
	if x.heldBytes += h.bytes; x.heldBytes > maxHeldBytes {
		x.export(x.takeHeld(time.Time{}))
	}
}

// Close makes spans of what is held and sends them, and returns when that is done or
// the time is over. [O-44]
func (x *Exporter) Close(within time.Duration) {
	close(x.closing)
	x.group.Wait()
	x.sender.Close(within)
}

// run makes spans of messages that have waited long enough, until the exporter is
// closed.
func (x *Exporter) run() {
	tick := time.NewTicker(max(x.settings.Interval/4, time.Millisecond))
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			x.flush(time.Now().Add(-x.settings.Interval))
		case <-x.closing:
			x.flush(time.Time{})
			return
		}
	}
}

// flush exports the messages that came before a time, all if that is zero.
func (x *Exporter) flush(before time.Time) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.admission.rotate(time.Now())
	waiting := x.unsent
	x.unsent, x.unsentBytes = nil, 0
	for _, u := range waiting {
		x.sendSpans(u.spans, u.done)
	}
	if len(x.unsent) == 0 {
		x.export(x.takeHeld(before))
	}
}

// takeHeld removes the messages that came before a time, all if that is zero, and
// those of the same traces that came later.
func (x *Exporter) takeHeld(before time.Time) []held {
	due := make(map[trace.TraceID]bool)
	for i := range x.held {
		if h := &x.held[i]; before.IsZero() || h.arrived.Before(before) {
			due[h.place.Trace] = true
		}
	}
	if len(due) == 0 {
		return nil
	}
	var taken, kept []held
	for _, h := range x.held {
		if due[h.place.Trace] {
			taken = append(taken, h)
			x.heldBytes -= h.bytes
		} else {
			kept = append(kept, h)
		}
	}
	x.held = kept
	return taken
}

// export makes spans of messages, those of the first servers first. [O-21]
func (x *Exporter) export(list []held) {
	slices.SortStableFunc(list, func(a, b held) int { return spans.ByPosition(a.message, b.message) })
	for i := range list {
		h := &list[i]
		if !x.admission.admit(&h.place, h.done != nil || x.sender.HasRoom("", 0, 0), h.arrived) {
			x.skipMessage(h.message, h.done, "too many messages a second, or too many spans that wait")
			continue
		}
		ids, ok := x.register.EnterAt(h.message, &h.place, h.arrived)
		if !ok {
			x.skipMessage(h.message, h.done, "it came twice")
			continue
		}
		made, err := x.maker.Spans(h.message, ids)
		if err != nil {
			x.skipMessage(h.message, h.done, err.Error())
			continue
		}
		x.reportMessage(h.message, "exported")
		x.sendSpans(made, h.done)
	}
}

// sendSpans queues spans. If the queue is full, those with a done function wait for room.
func (x *Exporter) sendSpans(made *tracepb.ResourceSpans, done func()) {
	settle := func(o otlp.Outcome) {
		if done != nil && o != otlp.Expired {
			done()
		}
	}
	if x.sender.Add(made, settle) {
		return
	}
	if done != nil {
		x.unsent = append(x.unsent, unsent{made, done})
		x.unsentBytes += otlp.Size(made)
		return
	}
	x.admission.refuse(time.Now())
}

// skipMessage drops a message that is not exported.
func (x *Exporter) skipMessage(m *trace.Message, done func(), why string) {
	x.reportMessage(m, "left out: "+why)
	if done != nil {
		done()
	}
}

func (x *Exporter) reportMessage(m *trace.Message, what string) {
	if x.opts.Verbose != nil {
		x.opts.Verbose(m, what)
	}
}
