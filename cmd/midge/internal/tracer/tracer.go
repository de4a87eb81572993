// Package tracer sends a traced message and collects its traces. [trace.md 15]
package tracer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/cmd/midge/internal/remedy"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

const (
	// firstWait is the time between the first two probes; it doubles with each probe.
	firstWait = 50 * time.Millisecond

	// propagation is how long a subscription typically takes to be known behind
	// gateways. [trace.md 15]
	propagation = 250 * time.Millisecond

	// probing is the longest time for probes before a message that is delivered.
	probing = time.Second
)

// Request is the message to trace.
type Request struct {
	Subject, Reply string
	Payload        []byte
	Header         nats.Header
	Deliver        bool // deliver it too, instead of tracing only
	Compress       bool // let servers compress their traces
}

// HasEffects reports whether even a message that is only traced has effects: services
// inside a server carry it out. [trace.md 13]
func (r *Request) HasEffects() bool {
	return strings.HasPrefix(r.Subject, "$JS.") || strings.HasPrefix(r.Subject, "$SYS.")
}

// Message is one message that was sent, with its traces.
type Message struct {
	dest      string // trace destination, used for this message only
	Published time.Time
	Collector link.Collector
	Returned  map[string]time.Duration // by hop: the time from publishing until its trace arrived
	Raw       []json.RawMessage        // the trace messages, unless they were compressed
	Events    []StreamEvent            // what happened to it after a stream had stored it
}

// shape describes which servers reported and which are missing. It is the same for two
// probes that found the same subscriptions.
func (s *Message) shape() string {
	root := s.Collector.Root()
	if root == nil {
		return ""
	}
	var b strings.Builder
	root.Walk(func(n *link.Node) { fmt.Fprintf(&b, "%s:%v ", n.Hop, n.Missing) })
	return b.String()
}

// Tracer sends messages with a trace destination and collects the traces. It
// has no goroutine: one method at a time reads what the connection delivers.
type Tracer struct {
	// Immutable after construction.
	nc      *nats.Conn
	request Request
	inbox   string // destinations are below it
	traces  chan *nats.Msg
	refused <-chan error // asynchronous errors of the connection

	// Owned by the running method.
	sent    []*Message
	byDest  map[string]*Message
	refusal error // a permission violation that concerns the message, reported if no trace comes
}

// New subscribes to a new inbox. refused delivers the connection's asynchronous errors.
// It returns an error if the server does not support tracing.
func New(nc *nats.Conn, request Request, refused <-chan error) (*Tracer, error) {
	if err := canTrace(nc); err != nil {
		return nil, err
	}
	const backlog = 1024 // a trace per server and probe
	t := &Tracer{nc: nc, request: request, inbox: nc.NewInbox(), traces: make(chan *nats.Msg, backlog),
		refused: refused, byDest: make(map[string]*Message)}
	if _, err := nc.ChanSubscribe(t.inbox+".*", t.traces); err != nil {
		return nil, fmt.Errorf("subscribe to trace destination %q: %w", t.inbox+".*", err)
	}
	return t, nil
}

// Trace publishes the message and returns when the traces of all servers have come. When
// ctx ends it returns the traces so far, or an error if there are none.
//
// Each server must know the subscription to the inbox before the message arrives, or its
// trace is lost. A fixed wait would be too long for one server and too short for a slow
// gateway. So it sends probes, copies that are only traced, each with its own destination,
// until every server that one of them reached has sent its trace. That probe is the result,
// unless the message is to be delivered or has a reply subject.
func (t *Tracer) Trace(ctx context.Context) (*Message, error) {
	if t.request.HasEffects() {
		if err := t.await(ctx, propagation, func() bool { return false }); err != nil {
			return nil, err
		}
	} else {
		probe, err := t.sendProbes(ctx)
		if err != nil || !t.request.Deliver && t.request.Reply == "" {
			return probe, err
		}
	}
	final, err := t.send(t.request.Deliver, t.request.Reply)
	if err != nil {
		return nil, err
	}
	for ctx.Err() == nil && !final.Collector.Complete() {
		if err := t.await(ctx, time.Hour, final.Collector.Complete); err != nil {
			return nil, err
		}
	}
	if final.Collector.Root() == nil {
		return nil, t.errNoTrace()
	}
	return final, nil
}

// Repeat sends count trace-only messages, one per interval, and returns them when all their
// traces have arrived. timeout bounds the probes before the first message, and the wait after the last.
func (t *Tracer) Repeat(count int, interval, timeout time.Duration) ([]*Message, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if _, err := t.Trace(ctx); err != nil { // afterwards all servers know the inbox
		return nil, err
	}
	var list []*Message
	for range count {
		s, err := t.send(false, "")
		if err != nil {
			return nil, err
		}
		list = append(list, s)
		if err := t.await(context.Background(), interval, func() bool { return false }); err != nil {
			return nil, err
		}
	}
	complete := func() bool {
		return !slices.ContainsFunc(list, func(s *Message) bool { return !s.Collector.Complete() })
	}
	return list, t.await(context.Background(), timeout, complete)
}

// Follow keeps adding stream events to the messages that were sent, until d has passed or done
// returns true. It calls done at the start, and after each message that arrives.
func (t *Tracer) Follow(d time.Duration, done func() bool) error {
	return t.await(context.Background(), d, done)
}

// Conn returns the connection that was passed to New.
func (t *Tracer) Conn() *nats.Conn { return t.nc }

// sendProbes sends probes until one is complete. If the message is to be delivered,
// two incomplete ones of the same shape in a row are enough: a server that never
// responds must not delay the message.
func (t *Tracer) sendProbes(ctx context.Context) (*Message, error) {
	limited := ctx
	if t.request.Deliver || t.request.Reply != "" {
		var cancel context.CancelFunc
		limited, cancel = context.WithTimeout(ctx, probing)
		defer cancel()
	}
	begin, last := time.Now(), ""
	for wait := firstWait; ; wait *= 2 {
		p, err := t.send(false, "")
		if err != nil {
			return nil, err
		}
		if err := t.await(limited, wait, func() bool { return t.complete() != nil }); err != nil {
			return nil, err
		}
		if done := t.complete(); done != nil {
			return done, nil
		}
		shape := p.shape()
		settled := limited != ctx && shape != "" && shape == last && time.Since(begin) > propagation
		if settled || limited.Err() != nil {
			return t.mostTraced()
		}
		last = shape
	}
}

// complete returns a message that every server it reached has reported.
func (t *Tracer) complete() *Message {
	for _, s := range t.sent {
		if s.Collector.Complete() {
			return s
		}
	}
	return nil
}

// mostTraced returns the message with the most traces, the latest of several.
func (t *Tracer) mostTraced() (*Message, error) {
	var best *Message
	for _, s := range t.sent {
		if best == nil || s.Collector.Len() >= best.Collector.Len() {
			best = s
		}
	}
	if best == nil || best.Collector.Root() == nil {
		return nil, t.errNoTrace()
	}
	return best, nil
}

// send publishes the message with a destination of its own.
func (t *Tracer) send(deliver bool, reply string) (*Message, error) {
	s := &Message{dest: t.inbox + "." + strconv.Itoa(len(t.sent)+1), Published: time.Now(), Returned: map[string]time.Duration{}}
	m := &nats.Msg{Subject: t.request.Subject, Reply: reply, Data: t.request.Payload, Header: nats.Header{}}
	for k, v := range t.request.Header {
		if !deliver && t.request.Deliver && strings.EqualFold(k, "traceparent") {
			continue // probes do not belong to the OpenTelemetry trace
		}
		m.Header[k] = v
	}
	m.Header.Set(trace.DestHeader, s.dest)
	if !deliver {
		m.Header.Set(trace.OnlyHeader, "true")
		m.Header.Set(trace.RoomHeader, "true")
	}
	if t.request.Compress {
		m.Header.Set(trace.AcceptEncodingHeader, "snappy")
	}
	if err := t.nc.PublishMsg(m); err != nil {
		return nil, fmt.Errorf("publish to %q: %w", t.request.Subject, err)
	}
	t.sent = append(t.sent, s)
	t.byDest[s.dest] = s
	return s, nil
}

// await handles incoming traces until done returns true, d has passed or ctx ends. It returns an
// error only if the server refuses the message or the inbox.
func (t *Tracer) await(ctx context.Context, d time.Duration, done func() bool) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	for !done() {
		select {
		case m := <-t.traces:
			t.addTrace(m)
		case err := <-t.refused:
			if strings.Contains(err.Error(), t.inbox) || !errors.Is(err, nats.ErrPermissionViolation) {
				return t.explain(err)
			}
			t.refusal = err
		case <-timer.C:
			return nil
		case <-ctx.Done():
			return nil
		}
	}
	return nil
}

// addTrace adds a trace or a stream event to the message it is about. Anyone may publish to the
// inbox: anything else is ignored.
func (t *Tracer) addTrace(m *nats.Msg) {
	s := t.byDest[m.Subject]
	if s == nil {
		return
	}
	if event, ok := parseStreamEvent(m.Data); ok {
		s.Events = append(s.Events, event)
		return
	}
	encoding := m.Header.Get(trace.ContentEncodingHeader)
	parsed, err := trace.Parse(m.Data, encoding)
	if err != nil {
		return
	}
	if !s.Collector.Add(parsed) {
		return
	}
	s.Returned[parsed.Hop()] = time.Since(s.Published)
	if encoding == "" || encoding == "identity" {
		s.Raw = append(s.Raw, m.Data)
	}
}

// explain adds the permissions that the user needs to a refusal.
func (t *Tracer) explain(err error) error {
	if errors.Is(err, nats.ErrPermissionViolation) {
		return remedy.With(fmt.Errorf("the server refused: %w", err),
			"the user must be allowed to publish to %q, and to publish and subscribe to %q;\nuse --inbox-prefix to receive the traces on other subjects",
			t.request.Subject, t.inbox+".>")
	}
	return fmt.Errorf("the server refused: %w", err)
}

// errNoTrace returns the error if no trace came back.
func (t *Tracer) errNoTrace() error {
	if t.refusal != nil {
		return t.explain(t.refusal)
	}
	how := "no trace came back"
	if t.request.Deliver {
		how = "the message was published, but no trace of it came back"
	}
	return remedy.With(fmt.Errorf("trace %q: %s from server %q", t.request.Subject, how, t.nc.ConnectedServerName()),
		"the server needs a system account, and the user permission to publish to the trace's destination;\nor try a longer --timeout")
}

// canTrace refuses servers without message tracing, which would deliver a message
// that is only to be traced.
func canTrace(nc *nats.Conn) error {
	v := nc.ConnectedServerVersion()
	var major, minor int
	if _, err := fmt.Sscanf(v, "%d.%d", &major, &minor); err != nil || major < 2 || major == 2 && minor < 11 || !nc.HeadersSupported() {
		return remedy.With(fmt.Errorf("server %q (version %q) has no message tracing", nc.ConnectedServerName(), v),
			"tracing needs version 2.11 or later, and headers; nothing was published")
	}
	return nil
}
