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
	// Account is the message's account as the sender named it, for the log.
	Account string
	// Sampled decides at random whether an external traceparent is followed, at a rate
	// in percent. Nil if the server where the message entered has decided. [T-11]
	Sampled func(percent int) bool
	// MayTrace reports whether the sender could itself publish to a destination;
	// nil for a sender that may publish anything. [T-14]
	MayTrace func(dest string) bool
}

// StartTrace decides whether a message with tracing headers is traced here. It returns false if the
// message is to be dropped untraced. [trace.md 2.4] [T-53]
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
		if rules.Sampled != nil && !rules.Sampled(t.Sampling) {
			m.disableTrace()
			return true
		}
		h.Dest = t.Dest
	}
	if h.Dest != "" || !h.External { // else nothing is published [O-2]
		if most := c.broker.MaxSubject(); len(h.Dest) > most || !subject.ValidLiteral(h.Dest) {
			log.Errorf("%s - %s", c, trace.LogInvalidDest(h.Dest[:min(len(h.Dest), most)]))
			return !h.Only
		}
		// A trace must not go to another cluster as a reply: a client could forge a response that way. [T-15]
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
		c.dropAnnouncement(m)
	}
	return true
}

// NewRecorder begins the trace of a message that this connection sent; size is
// in bytes, headers included.
func (c *Conn) NewRecorder(h trace.Headers, acc *Account, subj []byte, size int) *trace.Recorder {
	in := trace.Ingress{Kind: c.Kind().Wire(), CID: c.id, Name: c.Name(), Account: acc.Name(), Subject: string(subj)}
	return trace.NewRecorder(h, in, size, time.Now())
}

// disableTrace puts the sentinel in the header block, where every server on the
// message's way sees it. [T-5]
func (m *Msg) disableTrace() {
	m.ReplaceHeader(protocol.AppendWithHeader(nil, m.Header(), trace.DestHeader, trace.DestDisabled))
}
