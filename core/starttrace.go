package core

import (
	"time"

	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// TraceRules are a protocol's rules for messages whose headers ask for tracing.
type TraceRules struct {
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
func (c *Conn) StartTrace(m *Msg, rules TraceRules) (process bool) {
	h, ok := trace.Scan(m.Header())
	if !ok {
		return true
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
		t := m.Account.Tracing()
		if t == nil {
			return true
		}
		if rules.ShouldSample != nil && !rules.ShouldSample(t.Sampling) {
			m.disableTrace()
			return true
		}
		h.Dest = t.Dest
	}
	// Check the destination subject. A trace that is only exported as OpenTelemetry spans has none. [O-2]
	if h.Dest != "" || !h.External {
		if most := c.broker.MaxSubjectLen(); len(h.Dest) > most || !subject.ValidLiteral(h.Dest) {
			log.Errorf("%s - %s", c, trace.LogInvalidDest(h.Dest[:min(len(h.Dest), most)]))
			return !h.Only
		}
		// The destination must not be a gateway reply subject, because a client could use that to forge a response in
		// another cluster. [T-15]
		if rules.MayTrace != nil && !rules.MayTrace(h.Dest) || protocol.ForGateways(h.Dest) {
			log.Errorf("%s - %s", c, trace.LogPublishViolation(h.Dest))
			if !h.Only {
				c.publisher.Drop(m, drops.TraceDenied, nil)
			}
			return false
		}
	}
	export := c.AdmitExport(m.Account, m.Reply, &h)
	if export != nil || h.Dest != "" {
		m.Trace = c.NewRecorder(h, m.Account, m.Subject, m.Size())
		m.Trace.SetExport(export)
	}
	if export == nil {
		c.removeParentHeader(m)
	}
	return true
}

// NewRecorder begins the trace of a message that was received on this connection. The size argument is the message's
// size in bytes, including its headers.
func (c *Conn) NewRecorder(h trace.Headers, acc *Account, subj []byte, size int) *trace.Recorder {
	in := trace.Ingress{Kind: c.Kind().TraceKind(), CID: c.id, Name: c.Name(), Account: acc.Name(), Subject: string(subj)}
	return trace.NewRecorder(h, in, size, time.Now())
}

// disableTrace sets the message's trace destination header to trace.DestDisabled, so that no server on the message's
// path traces it. [T-5]
func (m *Msg) disableTrace() {
	m.ReplaceHeader(protocol.AppendWithHeader(nil, m.Header(), trace.DestHeader, trace.DestDisabled))
}
