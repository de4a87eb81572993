package core

import (
	"math/rand/v2"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// TraceOptions are a protocol's rules for messages whose headers ask for tracing.
type TraceOptions struct {
	// Account is the account name that the sender gave with the message. It is used only in log messages.
	Account string
	// ShouldSample decides at random, with the given probability in percent, whether a message with an external
	// traceparent is traced. It is nil if the server that first received the message has already decided. [T-11]
	ShouldSample func(percent int) bool
	// MayTrace reports whether the sender itself may publish to the trace destination. It is nil if the sender may
	// publish to any subject. [T-14]
	MayTrace func(dest string) bool
}

// StartTrace decides whether a message with tracing headers is traced on this server. It returns false if the message
// must be dropped, in which case no trace is published. [trace.md 2.4] [T-53]
func (c *Conn) StartTrace(m *Msg, rules TraceOptions) (process bool) {
	h, ok := trace.Scan(m.Header())
	size := m.Size() // as received
	if ok && h.External && m.Account != nil && m.Account.tracing.Load() == nil {
		// Only the export of spans asks for this trace, and that changes no byte of a message. [O-2]
		if m.Account.HasTraceViewHeader(m.Header()) {
			m.removeViewHeader()
		}
		if !c.isPrivateLogin(m) {
			c.attachTrace(m, h, size)
		}
		return true
	}
	m.removeViewHeader()
	if !ok {
		return true
	}
	if c.isPrivateLogin(m) {
		m.disableTrace()
		return !h.Only
	}
	if h.ResponseTimeout != "" { // a service that copies a request's headers must not have its own responses traced
		m.ReplaceHeader(protocol.AppendWithoutHeader(nil, m.Header(), trace.ResponseHeader))
	}
	log := c.broker.Log()
	switch {
	case h.OriginAccount != "":
		log.Errorf("%s - %s", c, trace.LogOriginAccount(h.OriginAccount))
		m.disableTrace()
		return !h.Only
	case m.Account == nil:
		log.Errorf("%s - %s", c, trace.LogUnknownAccount(rules.Account)) // [T-52]
		return !h.Only
	case h.External:
		t := m.Account.tracing.Load()
		if t == nil {
			return true
		}
		if rules.ShouldSample != nil && !rules.ShouldSample(t.Sampling) {
			m.disableTrace()
			return true
		}
		h.Dest = t.Dest
	}
	if most := c.broker.MaxSubjectLen(); len(h.Dest) > most || !subject.ValidLiteral(h.Dest) {
		log.Errorf("%s - %s", c, trace.LogInvalidDest(h.Dest[:min(len(h.Dest), most)]))
		return !h.Only
	}
	// The destination must not be a gateway reply subject, because a client could use that to forge a response in
	// another cluster. [T-15]
	if (rules.MayTrace != nil && !rules.MayTrace(h.Dest)) || protocol.ForGateways(h.Dest) {
		log.Errorf("%s - %s", c, trace.LogPublishViolation(h.Dest))
		if !h.Only {
			c.publisher.recordIfResponse(m)
			c.publisher.RecordDrop(m, drops.TraceDenied, nil)
		}
		return false
	}
	c.attachTrace(m, h, size)
	return true
}

// attachTrace sets m.Trace to a new Recorder, unless the trace has no destination and is not exported as spans. If
// m.Trace already holds a watch's Recorder, the new Recorder takes ownership of that reference.
func (c *Conn) attachTrace(m *Msg, h trace.Headers, size int) {
	var d DomainTrace
	if domain := c.broker.traceDomain; domain != nil && (m.Account.HasTracePolicy() || c.IsInTraceDomain()) {
		d, h = domain.Enter(c, m, h)
	}
	isOpaque := d != nil && d.View() != trace.ViewFull
	export := c.decideSpanExport(m, &h, isOpaque)
	if export == nil && h.Dest == "" {
		return
	}
	isHiddenSample := isOpaque && h.External && h.Dest != ""
	if isHiddenSample && !c.IsInTraceDomain() && c.broker.watcher != nil {
		c.broker.watcher.WatchHiddenTrace(c, m)
	}
	r := c.newRecorder(h, m.Account, m.Subject, size)
	r.SetExport(export)
	if d != nil {
		r.SetView(d.View())
		r.SetState(d)
	}
	if t := c.broker.responseTracer; t != nil && !h.External && len(m.Reply) > 0 {
		t.FollowRequest(c, m, r, h.ResponseTimeout)
	}
	if m.Trace != nil {
		m.Observation().Export = export
		r.SetWatch(m.Trace)
	}
	m.Trace = r
}

// TraceOversizedMsg traces a message that exceeds its sender's max_payload. The parser p has read only the beginning of
// the message. [T-23]
func (c *Conn) TraceOversizedMsg(h trace.Headers, acc *Account, p *protocol.Parser) {
	m := c.publisher.pushPlaceholderMsg(acc, p.Subject)
	m.Reply = p.Reply
	c.attachTrace(m, h, p.Size)
	if m.Trace != nil {
		m.Trace.Fail(trace.MaxPayload)
	}
	c.publisher.PopFrame()
}

// newRecorder begins the trace of a message that was received on this connection. acc is nil if the account is unknown.
// The size argument is the message's size in bytes, including its headers.
func (c *Conn) newRecorder(h trace.Headers, acc *Account, subj []byte, size int) *trace.Recorder {
	in := c.NewIngress()
	in.Subject = string(subj)
	if acc != nil {
		in.Account = acc.name
	}
	h.Redact(c.broker.tracePolicy.Load().Redact)
	return trace.NewRecorder(h, in, size, time.Now())
}

// NewIngress returns the part of an ingress event that identifies c.
func (c *Conn) NewIngress() trace.Ingress {
	return trace.Ingress{Kind: c.Kind().TraceKind(), CID: c.id, Name: c.Name()}
}

// disableTrace sets the message's trace destination header to trace.DestDisabled, so that no server on the message's
// path traces it. [T-5]
func (m *Msg) disableTrace() {
	m.ReplaceHeader(protocol.AppendWithHeader(nil, m.Header(), trace.DestHeader, trace.DestDisabled))
}

// ShouldSample decides at random whether to trace a message that has a traceparent header. It returns true with the
// given probability, in percent.
func ShouldSample(percent int) bool {
	return trace.Sampled(percent, func() int { return rand.IntN(100) })
}
