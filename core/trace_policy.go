package core

import "github.com/midge-nats/midge/trace"

// TracePolicy is the operator's configuration of who sees a trace. It is immutable. [trace-control.md 1]
type TracePolicy struct {
	// Domain is the tracing domain that this server announces, or empty if it announces none. [D-13]
	Domain string
	// View applies to everybody but the insiders.
	View trace.View
	// Insiders lists who may ask for full traces, each as ACCOUNT or ACCOUNT/USER.
	Insiders []string
	// Redact lists the headers whose values no trace shows. A name that ends in * is a prefix. [D-12]
	Redact []string
}

// SetTracePolicy replaces the policy for all later messages.
func (b *Broker) SetTracePolicy(p TracePolicy) { b.tracePolicy.Store(&p) }

// SetTraceView sets the account's view, which counts only if it is stricter than the server's. [D-2]
func (a *Account) SetTraceView(v trace.View) { a.traceView.Store(uint32(v)) }

// TracePeer is what the other server of a link has announced about tracing.
type TracePeer struct {
	ServerID string
	Domain   string // empty if it announced none, and always for a leafnode [D-1]
	Watches  bool   // it supports watches and tracing domains [D-22]
}

// SetTracePeer records the announcement of the other server. It may be called at any time, from any goroutine.
func (c *Conn) SetTracePeer(p TracePeer) { c.tracePeer.Store(&p) }
