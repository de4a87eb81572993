// Package tracer sends a traced message and collects its traces. [trace.md 15]
package tracer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

const (
	// firstProbeWait is how long to wait for the traces of the first probe before sending another. The wait doubles
	// with each probe. A probe is a trace-only copy of the message, sent to test that every server's trace arrives.
	firstProbeWait = 50 * time.Millisecond

	// propagationDelay is the typical time for a new subscription to propagate across gateways. [trace.md 15]
	propagationDelay = 250 * time.Millisecond

	// maxProbeTime is the longest time that probes (trace-only copies of a message) may delay the real message.
	maxProbeTime = time.Second
)

// Request describes a message to trace and how to send it. It need not be a NATS request.
type Request struct {
	Subject, Reply string
	Payload        []byte
	Header         nats.Header
	Deliver        bool // deliver the message as well as tracing it
	Compress       bool // let servers compress their traces
	// ResponseTimeout is how long TraceRequest waits for the response. It is 0 for any other use.
	ResponseTimeout time.Duration
	// Follow is for how long streams are to follow the message after they have stored it, or 0.
	Follow time.Duration
	// ServerFlags is appended to the commands that a remedy or hint suggests.
	ServerFlags string
}

// Message is a message that the Tracer published, together with the traces received for it.
type Message struct {
	dest       string                   // trace destination, used for this message only
	Published  time.Time                // when the message was published
	Collector  link.Collector           // links the servers' traces into a tree
	RoundTrips map[string]time.Duration // time from the publish until each server's trace arrived, by hop ID
	Raw        []json.RawMessage        // the JSON of each trace; compressed traces are left out
	Events     []StreamEvent            // events that occurred after a stream stored the message

	// Set by TraceRequest.
	Reply    string // the reply subject
	Response *outcome.Response

	reply     *nats.Msg // the first message on the reply subject
	replyTime time.Duration
	lives     watch.Lives
}

// Life returns the lifecycle events that have arrived. Unlike Events, it has those of all types.
func (s *Message) Life() []trace.Life {
	return s.lives.Events("")
}

// KnownAge returns for how long after the publish the message's fate is known. A link may have stalled since.
func (s *Message) KnownAge() time.Duration {
	return s.lives.KnownUntil("", time.Now()).Sub(s.Published)
}

// pathSignature returns a string that describes the shape of the message's tree and marks the servers whose trace is
// missing. It omits hop ids, because a tracing domain that hides its servers assigns random ones to each message. [D-8]
func (s *Message) pathSignature() string {
	var b strings.Builder
	s.Collector.Root().Walk(func(n *link.Node) { fmt.Fprintf(&b, "%d:%v ", len(n.Children()), n.Missing) })
	return b.String()
}

// Tracer sends messages with a trace destination and collects the traces. It has no goroutine of its own: incoming
// traces are read by whichever method is running, and only one method may run at a time.
type Tracer struct {
	// Immutable after construction.
	nc          *nats.Conn
	request     Request
	inbox       string // prefix of all trace destinations
	traces      chan *nats.Msg
	asyncErrors <-chan error // asynchronous errors of the connection

	// The following fields need no lock, because only one method runs at a time.
	sent           []*Message          // all messages sent so far, including probes
	byDest         map[string]*Message // the messages in sent, by trace destination
	awaiting       *Message            // the request whose response is awaited, or nil
	omitViewHeader bool                // the connected server does not know midge's headers, and would pass them to subscribers
	permissionErr  error               // permission violation caused by the publish; reported if no trace arrives
}

// New returns a Tracer that is subscribed to a new inbox. The channel asyncErrors must deliver the connection's
// asynchronous errors. New returns an error if the server does not support tracing.
func New(nc *nats.Conn, request Request, asyncErrors <-chan error) (*Tracer, error) {
	return NewWithInbox(nc, request, asyncErrors, func(inbox string, traces chan *nats.Msg) error {
		_, err := nc.ChanSubscribe(inbox+".*", traces)
		return err
	})
}

// NewWithInbox is like New, but calls subscribe instead of subscribing on nc. The subscribe function must arrange for
// all messages that match inbox+".*" to be sent to the traces channel.
func NewWithInbox(nc *nats.Conn, request Request, asyncErrors <-chan error, subscribe func(inbox string, traces chan *nats.Msg) error) (*Tracer, error) {
	if err := checkTracingSupport(nc); err != nil {
		return nil, err
	}
	const backlog = 1024 // number of traces to buffer; every server on the path sends one per message
	t := &Tracer{nc: nc, request: request, inbox: nc.NewInbox(), traces: make(chan *nats.Msg, backlog),
		asyncErrors: asyncErrors, byDest: make(map[string]*Message)}
	if err := subscribe(t.inbox, t.traces); err != nil {
		return nil, fmt.Errorf("subscribe to trace destination %q: %w", t.inbox+".*", err)
	}
	return t, nil
}

// Trace publishes the message and returns when the traces of all servers have arrived. If ctx ends first, it returns
// the traces received so far, or an error if there are none.
//
// The inbox subscription must have propagated to each server before the message arrives there, or that server's trace
// is lost. A fixed delay would be too long for a single server and too short for a slow gateway. Trace therefore
// first sends probes: trace-only copies of the message, each with its own trace destination. It stops when a probe
// has a trace from every server that it reached. If the message is to be delivered or has a reply subject, Trace then
// sends the real message. Otherwise it returns the complete probe as the result.
func (t *Tracer) Trace(ctx context.Context) (*Message, error) {
	s, err := t.prepare(ctx)
	if err != nil {
		return nil, err
	}
	if t.request.Deliver || t.request.Reply != "" {
		s, err = t.send(t.request.Deliver, t.request.Reply)
		if err != nil {
			return nil, err
		}
		if err := t.await(ctx, s.Collector.Complete); err != nil {
			return nil, err
		}
	}
	if s.Collector.Root() == nil {
		return nil, t.errNoTrace()
	}
	return s, nil
}

// prepare waits until the servers on the message's path know the inbox. It returns the best probe, or nil if it sent
// none.
func (t *Tracer) prepare(ctx context.Context) (*Message, error) {
	if t.request.HasSideEffects() {
		if t.request.Deliver {
			// Wait for a fixed time instead of sending probes, because some servers would execute the request once for
			// each probe.
			return nil, t.receiveUntil(ctx, propagationDelay, func() bool { return false })
		}
		if err := t.checkServerIsMidge(ctx); err != nil {
			return nil, err
		}
	}
	probe, err := t.sendProbes(ctx)
	if err != nil {
		return nil, err
	}
	// The real message is sent even if no probe got a response. A tracing domain that hides its servers may send its
	// trace late, or not at all. [D-5] [D-10]
	root := probe.Collector.Root()
	if root == nil && t.permissionErr != nil {
		return nil, t.errNoTrace()
	}
	if t.request.Deliver || t.request.Reply != "" {
		t.omitViewHeader = root != nil && mayIgnoreTraceOnlyFlag(root)
	}
	return probe, nil
}

// TraceRepeatedly sends count trace-only messages, one per interval, and returns them when all their traces have
// arrived. The timeout argument applies twice: to the probes before the first message, and to the wait for traces after
// the last message.
func (t *Tracer) TraceRepeatedly(count int, interval, timeout time.Duration) ([]*Message, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	// This initial trace ensures that the inbox subscription has reached all servers.
	if _, err := t.Trace(ctx); err != nil {
		return nil, err
	}
	var list []*Message
	for range count {
		s, err := t.send(false, "")
		if err != nil {
			return nil, err
		}
		list = append(list, s)
		if err := t.receiveUntil(context.Background(), interval, func() bool { return false }); err != nil {
			return nil, err
		}
	}
	complete := func() bool {
		return !slices.ContainsFunc(list, func(s *Message) bool { return !s.Collector.Complete() })
	}
	return list, t.receiveUntil(context.Background(), timeout, complete)
}

// FollowStreamEvents keeps receiving stream events and adding them to the sent messages, until d has passed or done
// returns true. It calls done once before waiting, and again after each message that it receives.
//
// A dead connection can look like one without events, so FollowStreamEvents ends with a PING. It returns an error if
// the server does not respond within pingTimeout.
func (t *Tracer) FollowStreamEvents(d, pingTimeout time.Duration, done func() bool) error {
	err := t.receiveUntil(context.Background(), d, done)
	if err == nil {
		err = t.nc.FlushTimeout(pingTimeout)
		if err != nil {
			err = fmt.Errorf("the connection to the server was lost: %w", err)
		}
	}
	// Events that arrived before a failure are still reported.
	for pending := len(t.traces); !done() && pending > 0; pending-- {
		t.addTrace(<-t.traces)
	}
	for _, s := range t.sent {
		s.lives.ExpireOverdue(time.Now())
	}
	return err
}

// Conn returns the connection that was passed to New.
func (t *Tracer) Conn() *nats.Conn { return t.nc }

// sendProbes sends probes (trace-only copies of the message) until all traces of one probe have arrived. If the real
// message is still to be sent, it also stops when two consecutive probes took the same path and are missing the same
// traces. That keeps a server that never sends traces from delaying the real message.
func (t *Tracer) sendProbes(ctx context.Context) (*Message, error) {
	limited := ctx
	if t.request.Deliver || t.request.Reply != "" {
		var cancel context.CancelFunc
		limited, cancel = context.WithTimeout(ctx, maxProbeTime)
		defer cancel()
	}
	begin, last := time.Now(), ""
	for wait := firstProbeWait; ; wait *= 2 {
		p, err := t.send(false, "")
		if err != nil {
			return nil, err
		}
		if err := t.receiveUntil(limited, wait, func() bool { return t.findCompleteMessage() != nil }); err != nil {
			return nil, err
		}
		// The connected server knows the inbox from the start. If its own trace is missing, that trace is late or
		// hidden, and another probe would not help. [D-10]
		if err := t.await(limited, func() bool { return p.Collector.Root() != nil || t.findCompleteMessage() != nil }); err != nil {
			return nil, err
		}
		for _, s := range t.sent {
			if err := t.checkNoSideEffects(s); err != nil {
				return nil, err
			}
		}
		if done := t.findCompleteMessage(); done != nil {
			return done, nil
		}
		shape := p.pathSignature()
		settled := limited != ctx && shape != "" && shape == last && time.Since(begin) > propagationDelay
		if settled || limited.Err() != nil {
			best := p // in a tie, the latest
			for _, s := range slices.Backward(t.sent) {
				if s.Collector.Len() > best.Collector.Len() {
					best = s
				}
			}
			return best, nil
		}
		last = shape
	}
}

// findCompleteMessage returns a sent message for which all traces have arrived, or nil if there is none.
func (t *Tracer) findCompleteMessage() *Message {
	for _, s := range t.sent {
		if s.Collector.Complete() {
			return s
		}
	}
	return nil
}

// send publishes the message with a new, unique trace destination.
func (t *Tracer) send(deliver bool, reply string) (*Message, error) {
	return t.sendRequest(&t.request, deliver, reply)
}

func (t *Tracer) sendRequest(r *Request, deliver bool, reply string) (*Message, error) {
	s := &Message{dest: t.inbox + "." + strconv.Itoa(len(t.byDest)+1), Published: time.Now(), RoundTrips: map[string]time.Duration{}}
	m := &nats.Msg{Subject: r.Subject, Reply: reply, Data: r.Payload, Header: nats.Header{}}
	for k, v := range r.Header {
		if !deliver && r.Deliver && strings.EqualFold(k, "traceparent") {
			continue // omit traceparent from probes, so that OpenTelemetry shows only the real message
		}
		m.Header[k] = v
	}
	m.Header.Set(trace.DestHeader, s.dest)
	m.Header.Set(trace.DetailHeader, "true")
	if !t.omitViewHeader && m.Header[trace.ViewHeader] == nil {
		m.Header.Set(trace.ViewHeader, trace.ViewFull.String()) // [D-2]
	}
	if deliver && r.ResponseTimeout > 0 && !t.omitViewHeader {
		m.Header.Set(trace.ResponseHeader, r.ResponseTimeout.String())
	}
	if deliver && r.Follow > 0 && !t.omitViewHeader {
		m.Header.Set(trace.FollowHeader, r.Follow.String())
	}
	if !deliver {
		m.Header.Set(trace.OnlyHeader, "true")
		m.Header.Set(trace.RoomHeader, "true")
	}
	if r.Compress {
		m.Header.Set(trace.AcceptEncodingHeader, "snappy")
	}
	if err := t.nc.PublishMsg(m); errors.Is(err, nats.ErrMaxPayload) {
		return nil, t.errTooLarge(m)
	} else if err != nil {
		return nil, fmt.Errorf("publish to %q: %w", r.Subject, err)
	}
	t.sent = append(t.sent, s)
	t.byDest[s.dest] = s
	return s, nil
}

// await is like receiveUntil, with no time limit but that of ctx.
func (t *Tracer) await(ctx context.Context, done func() bool) error {
	return t.receiveUntil(ctx, math.MaxInt64, done)
}

// receiveUntil handles incoming traces until done returns true, d has passed or ctx ends. It returns an error if the
// server denies access to the inbox or the connection reports another error. If the server only denies publishing the
// traced message, receiveUntil stores that error in t.permissionErr and continues.
func (t *Tracer) receiveUntil(ctx context.Context, d time.Duration, done func() bool) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	for !done() {
		select {
		case m := <-t.traces:
			t.addTrace(m)
		case err := <-t.asyncErrors:
			if strings.Contains(err.Error(), t.inbox) || !errors.Is(err, nats.ErrPermissionViolation) {
				return t.addAdvice(err)
			}
			t.permissionErr = err
		case <-timer.C:
			return nil
		case <-ctx.Done():
			return nil
		}
	}
	return nil
}

// addTrace adds a received trace or stream event to the sent message that it belongs to. Other messages are ignored,
// since any client may publish to the inbox.
func (t *Tracer) addTrace(m *nats.Msg) {
	s := t.byDest[m.Subject]
	if s == nil {
		t.addResponse(m)
		return
	}
	if life, ok := trace.ParseLife(m.Data); ok {
		s.lives.Add(life, time.Now())
		if !life.Type.IsOnlyForFollowing() {
			s.Events = append(s.Events, StreamEvent{life, m.Data})
		}
		return
	}
	encoding := m.Header.Get(trace.ContentEncodingHeader)
	parsed, err := trace.Parse(m.Data, encoding)
	if err != nil || t.isEcho(parsed) || !s.Collector.Add(parsed) {
		return
	}
	if parsed.Response == nil {
		s.RoundTrips[parsed.Hop()] = time.Since(s.Published)
	}
	if encoding == "" || encoding == "identity" {
		s.Raw = append(s.Raw, m.Data)
	}
}

// errTooLarge returns the error for a message that exceeds the connection's payload limit.
func (t *Tracer) errTooLarge(m *nats.Msg) error {
	limit, headers := t.nc.MaxPayload(), int64((&nats.Msg{Header: m.Header}).Size())
	advice := "raise the limit: the headers alone exceed it"
	if headers <= limit {
		advice = fmt.Sprintf("trace with a payload of at most %d bytes, or raise the limit", limit-headers)
	}
	return remedy.With(fmt.Errorf("%d bytes of payload and %d bytes of headers exceed this user's max_payload of %d bytes", len(m.Data), headers, limit),
		"the trace headers count towards the limit, which is the lowest of the server's, the account's and the user's;\n%s", advice)
}

// errNoTrace returns the error to report when no trace was received.
func (t *Tracer) errNoTrace() error {
	if t.permissionErr != nil {
		return t.addAdvice(t.permissionErr)
	}
	how := "no trace came back"
	if t.request.Deliver {
		how = "the message was published, but no trace of it came back"
	}
	return remedy.With(fmt.Errorf("trace %q: %s from server %q", t.request.Subject, how, link.ShortName(t.nc.ConnectedServerName())),
		"the server needs a system account, and the user permission to publish to the trace's destination;\n"+
			"a server or account with the trace view none sends no traces; or try a longer --timeout")
}

// checkTracingSupport returns an error if the connected server does not support message tracing. Such a server would
// deliver a trace-only message like any other.
func checkTracingSupport(nc *nats.Conn) error {
	v := nc.ConnectedServerVersion()
	var major, minor int
	_, err := fmt.Sscanf(v, "%d.%d", &major, &minor)
	isTooOld := major < 2 || (major == 2 && minor < 11)
	if err != nil || isTooOld || !nc.HeadersSupported() {
		return remedy.With(fmt.Errorf("server %q (version %q) has no message tracing", link.ShortName(nc.ConnectedServerName()), v),
			"tracing needs version 2.11 or later, and headers; nothing was published")
	}
	return nil
}
