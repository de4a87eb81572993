package core

import (
	"slices"

	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// TracePolicy is the operator's configuration of who sees a trace. It is immutable. [trace-control.md 1]
type TracePolicy struct {
	// Domain is the tracing domain that this server announces, or empty if it announces none. [D-13]
	Domain string
	// View sets how much a trace reveals to users who are not listed in Insiders.
	View trace.View
	// Insiders lists who may ask for full traces, each as ACCOUNT or ACCOUNT/USER.
	Insiders []string
	// Redact decides which values of headers traces and watches show. [D-12]
	Redact disclosure.Redaction
}

// SetTracePolicy replaces the policy for all later messages.
func (b *Broker) SetTracePolicy(p TracePolicy) { b.tracePolicy.Store(&p) }

// SetTraceDomain sets the component that applies the policy's view to traces. Call it before the first connection is
// created.
func (b *Broker) SetTraceDomain(d TraceDomain) { b.traceDomain = d }

// SetTraceView sets how much the account's traces reveal. It applies only if it is stricter than the server's setting.
// [D-2]
func (a *Account) SetTraceView(v trace.View) { a.traceView.Store(uint32(v)) }

// DefaultTraceView returns how much the account's traces reveal to users who are not in TracePolicy.Insiders. It is the
// stricter of the server's and the account's setting. [D-2]
func (a *Account) DefaultTraceView() trace.View {
	return max(a.broker.tracePolicy.Load().View, trace.View(a.traceView.Load()))
}

// HasTracePolicy reports whether the server or the account has configured a tracing domain, a view or insiders.
func (a *Account) HasTracePolicy() bool {
	p := a.broker.tracePolicy.Load()
	return p.Domain != "" || len(p.Insiders) > 0 || a.DefaultTraceView() != trace.ViewFull
}

// HasTraceViewHeader reports whether TracePolicy.Insiders is not empty and the header block hdr has a trace.ViewHeader.
// Conn.StartTrace must then see the message to remove that header, even if the message is not traced. Hot path.
func (a *Account) HasTraceViewHeader(hdr []byte) bool {
	return len(a.broker.tracePolicy.Load().Insiders) > 0 && protocol.HasIdentity(hdr, trace.ViewHeader)
}

// MayRequestFullTrace reports whether c is a client that may ask for full traces. In operator mode, accounts and users
// are matched by public key, because an account can put any name into its JWTs. [D-2] [D-3]
func (c *Conn) MayRequestFullTrace() bool {
	g, insiders := c.Grant(), c.broker.tracePolicy.Load().Insiders
	if !c.Kind().IsClient() || g == nil {
		return false
	}
	hasName := g.User != "" && !g.IsUserClaimed
	return slices.Contains(insiders, g.Account.name) || (hasName && slices.Contains(insiders, g.Account.name+"/"+g.User))
}

// WidestTraceView returns the most detailed trace view that the client c may request. [D-2]
func (c *Conn) WidestTraceView() trace.View {
	if c.MayRequestFullTrace() {
		return trace.ViewFull
	}
	return c.Account().DefaultTraceView()
}

// TracePeer holds the tracing settings that the server at the other end of a link has announced.
type TracePeer struct {
	ServerID string
	Domain   string // empty if it announced none, and always for a leafnode [D-1]
	Watches  bool   // the server supports watches and tracing domains [D-22]
}

// SetTracePeer records the announcement of the other server. It may be called at any time, from any goroutine.
func (c *Conn) SetTracePeer(p TracePeer) { c.tracePeer.Store(&p) }

// TracePeer returns the announcement of the other server, or nil if there has been none.
func (c *Conn) TracePeer() *TracePeer { return c.tracePeer.Load() }

// IsInTraceDomain reports whether c leads to another server of this server's tracing domain. Servers of one cluster
// that have no domain name count as one domain, so an account's view works without a configured domain. [D-1] [D-13]
func (c *Conn) IsInTraceDomain() bool {
	peer := c.tracePeer.Load()
	if peer == nil || !peer.Watches || peer.Domain != c.broker.tracePolicy.Load().Domain {
		return false
	}
	return c.Kind().IsRoute() || (c.Kind().IsGateway() && peer.Domain != "")
}

// TracePolicy returns the policy that SetTracePolicy has set. The caller must not modify it.
func (b *Broker) TracePolicy() *TracePolicy { return b.tracePolicy.Load() }

// removeViewHeader removes trace.ViewHeader from m, in any spelling that a client library might accept. A service may
// copy a request's headers into its own messages. If the header stayed, a service that is allowed full traces would
// then request one for a user who is not. [D-2]
func (m *Msg) removeViewHeader() {
	if m.Account != nil && m.Account.HasTracePolicy() && protocol.HasIdentity(m.Header(), trace.ViewHeader) {
		normalized := protocol.AppendWithIdentity(nil, m.Header(), trace.ViewHeader, "")
		m.ReplaceHeader(protocol.AppendWithoutHeader(nil, normalized, trace.ViewHeader))
	}
}

// mayTraceInto reports whether the trace that m's publisher has requested continues through an import into the account
// acc. allowTrace is the setting of the import or export. [T-44] [T-49] [D-2]
func (m *Msg) mayTraceInto(acc *Account, allowTrace bool) bool {
	return allowTrace && acc.DefaultTraceView() <= max(m.Trace.View(), m.Account.DefaultTraceView())
}
