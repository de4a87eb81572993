// Package exporter converts the trace messages that servers publish into spans, for servers that do not export spans
// themselves. [otel.md 9]
//
// The caller receives trace messages and adds them to an [Exporter]. The Exporter buffers them for about a second and
// sorts them in the order in which the traced message passed through the servers, so that each span can find its
// parent. It then sends the spans to a collector.
package exporter

import (
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/trace/otel/otlp"
	"github.com/midge-nats/midge/internal/trace/otel/spans"
	"github.com/midge-nats/midge/trace"

	tracepb "go.opentelemetry.io/proto/slim/otlp/trace/v1"
)

// Message is a trace message as it was received.
type Message struct {
	Body     []byte
	Encoding string // value of its Content-Encoding header, empty for none

	// Done is called when the message has been dealt with and need not be redelivered. It is nil for messages that
	// cannot be redelivered. If the collector is unavailable for too long, messages without Done are dropped, while
	// messages with Done keep waiting.
	Done func()
}

// Options configure the parts of an Exporter that otlp.Settings does not cover.
type Options struct {
	Version string // midge's version
	Log     otlp.Log

	// OnMessage, if not nil, is called for each trace message with a text that says whether the message was exported.
	OnMessage func(m *trace.Message, what string)

	// SeesPartialTraces must be set if this exporter receives only some of the trace messages, and other exporters
	// receive the rest.
	SeesPartialTraces bool

	// RetryForever makes the exporter keep retrying spans for as long as the collector is unavailable. [O-42]
	RetryForever bool

	// Transport performs the HTTP requests. If it is nil, the exporter creates its own transport.
	Transport http.RoundTripper
}

// maxBufferedBytes limits the memory used by trace messages that are buffered for sorting. Above the limit they are
// converted to spans immediately, and some spans may get the wrong parent. The same limit applies to spans that wait
// for space in the sender's queue.
const maxBufferedBytes = 64 << 20

// Exporter converts trace messages to spans and sends the spans to a collector. It is safe for concurrent use.
type Exporter struct {
	// Immutable after construction.
	settings *otlp.Settings
	opts     Options
	sender   *otlp.Sender
	group    group.Group
	closing  chan struct{}

	// Guarded by mu.
	mu            sync.Mutex
	buffered      []bufferedMessage // in order of arrival
	bufferedBytes int
	unsent        []unsentSpans // spans that did not fit into the sender's queue
	unsentBytes   int
	registry      spans.Registry
	maker         spans.Maker
	admission     admissionControl
}

// bufferedMessage is a trace message that is buffered so that the trace messages of upstream servers have time to
// arrive.
type bufferedMessage struct {
	message   *trace.Message
	place     spans.TracePosition
	bytes     int
	arrivedAt time.Time
	done      func()
}

// unsentSpans holds the spans of one trace message while the sender's queue is too full for them. The exporter tries to
// queue them again later.
type unsentSpans struct {
	spans *tracepb.ResourceSpans
	done  func()
}

// New starts an exporter. The caller has to close it.
func New(s *otlp.Settings, o Options) *Exporter {
	own := *s
	// The exporter already buffers messages for the configured interval, so the sender batches for only a tenth of it.
	own.Interval = s.Interval / 10
	x := &Exporter{
		settings: s, opts: o, closing: make(chan struct{}),
		sender:    otlp.NewSender(&own, otlp.Options{Version: o.Version, Log: o.Log, RetryForever: o.RetryForever, Transport: o.Transport}),
		registry:  spans.Registry{SeesPartialTraces: o.SeesPartialTraces},
		admission: admissionControl{limit: s.Limit, log: o.Log},
		maker: spans.Maker{
			Version: o.Version, Service: s.Service, Attributes: s.Attributes,
			RedactSubjects: s.RedactSubjects, RedactNames: s.RedactNames,
		},
	}
	x.group.Go("export", x.run)
	return x
}

// Add submits a trace message for export. The message is not trusted, because anyone who can publish on the trace
// subject may have sent it. [O-41]
func (x *Exporter) Add(in Message) {
	m, err := trace.Parse(in.Body, in.Encoding)
	if err != nil {
		x.skipMessage(nil, in.Done, err.Error())
		return
	}
	place, ok := spans.FindTracePosition(m)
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
	h := bufferedMessage{message: m, place: place, bytes: m.Memory(), arrivedAt: time.Now(), done: in.Done}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.unsentBytes > maxBufferedBytes {
		// Too many spans are waiting. Discard the message without calling Done, so that its stream redelivers it.
		return
	}
	x.buffered = append(x.buffered, h)
	x.bufferedBytes += h.bytes
	if x.bufferedBytes > maxBufferedBytes {
		x.export(x.popBufferedMessages(time.Time{}))
	}
}

// Close converts the buffered messages to spans and sends them. It returns when all spans have been sent or the
// timeout has expired. [O-44]
func (x *Exporter) Close(timeout time.Duration) {
	close(x.closing)
	x.group.Wait()
	x.sender.Close(timeout)
}

// run periodically converts the messages that have been buffered for one interval to spans, until the exporter is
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

// flush tries again to queue the unsent spans. If none are left over, it exports the buffered messages that arrived
// before the given time. A zero time selects all buffered messages.
func (x *Exporter) flush(before time.Time) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.admission.rotateGenerations(time.Now())
	waiting := x.unsent
	x.unsent, x.unsentBytes = nil, 0
	for _, u := range waiting {
		x.sendSpans(u.spans, u.done)
	}
	if len(x.unsent) == 0 {
		x.export(x.popBufferedMessages(before))
	}
}

// popBufferedMessages removes and returns the buffered messages that arrived before the given time, together with later
// messages of the same traces. A zero time selects all messages.
func (x *Exporter) popBufferedMessages(before time.Time) []bufferedMessage {
	due := make(map[trace.TraceID]bool)
	for i := range x.buffered {
		if h := &x.buffered[i]; before.IsZero() || h.arrivedAt.Before(before) {
			due[h.place.Trace] = true
		}
	}
	if len(due) == 0 {
		return nil
	}
	var taken, kept []bufferedMessage
	for _, h := range x.buffered {
		if due[h.place.Trace] {
			taken = append(taken, h)
			x.bufferedBytes -= h.bytes
		} else {
			kept = append(kept, h)
		}
	}
	x.buffered = kept
	return taken
}

// export converts the messages to spans and queues the spans. It handles upstream servers first, so that a parent
// span is registered before its children. [O-21]
func (x *Exporter) export(list []bufferedMessage) {
	slices.SortStableFunc(list, func(a, b bufferedMessage) int { return spans.CompareHopCount(a.message, b.message) })
	for i := range list {
		h := &list[i]
		if !x.admission.admit(&h.place, h.done != nil || x.sender.HasSpace("", 0, 0), h.arrivedAt) {
			x.skipMessage(h.message, h.done, "too many messages a second, or too many spans that wait")
			continue
		}
		ids, ok := x.registry.AssignIDs(h.message, &h.place, h.arrivedAt)
		if !ok {
			x.skipMessage(h.message, h.done, "it came twice")
			continue
		}
		made, err := x.maker.Spans(h.message, ids)
		if err != nil {
			x.skipMessage(h.message, h.done, err.Error())
			continue
		}
		x.callOnMessage(h.message, "exported")
		x.sendSpans(made, h.done)
	}
}

// sendSpans adds spans to the sender's queue. Spans that do not fit are kept for a retry, or dropped if done is nil.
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
		x.unsent = append(x.unsent, unsentSpans{made, done})
		x.unsentBytes += otlp.Size(made)
		return
	}
	x.admission.countRefusal(time.Now())
}

// skipMessage discards a message without exporting it. It reports the reason to OnMessage and calls done.
func (x *Exporter) skipMessage(m *trace.Message, done func(), why string) {
	x.callOnMessage(m, "left out: "+why)
	if done != nil {
		done()
	}
}

func (x *Exporter) callOnMessage(m *trace.Message, what string) {
	if x.opts.OnMessage != nil {
		x.opts.OnMessage(m, what)
	}
}
