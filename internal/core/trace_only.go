package core

// This file is on the hot path of message handling.

import "github.com/midge-nats/midge/trace"

// A trace-only message has no effect, whatever its subject. Every service of the server, from acknowledgements to
// reloads, receives its messages through a MsgHandler. So handlers do not see such messages unless they ask to, and a
// new service is safe without knowing about tracing. [T-32] [trace.md 13]

// IsTraceOnly reports whether m is only to be traced, and so must have no effect.
func (m *Msg) IsTraceOnly() bool { return m.Trace != nil && m.Trace.Only() }

// isCurrentMsgTraceOnly reports whether the message that p is processing is trace-only. Use it where Msg.IsTraceOnly is
// not available: in code that has only the subject, or an untraced copy of the message.
func (p *Publisher) isCurrentMsgTraceOnly() bool { return p.depth > 0 && p.frames[0].IsTraceOnly() }

// HasTraceOnlyHeader reports whether the headers of m ask that it be traced but not delivered.
func (m *Msg) HasTraceOnlyHeader() bool {
	if !trace.Wanted(m.Header(), false) {
		return false
	}
	h, _ := trace.Scan(m.Header())
	return h.Only
}
