package core

// This file is on the hot path of message handling.

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/token"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// replyPrefix begins the reply subjects that a server generates for service requests. Two tokens follow it: the first
// identifies the exporting account on this server, and the second identifies the request.
const replyPrefix = protocol.ServiceReplyPrefix

// responseTable returns the account's table of pending responses. The first call creates the table and the wildcard
// subscription that receives all responses.
func (a *Account) responseTable() *responseTable {
	if t := a.responses.Load(); t != nil {
		return t
	}
	a.importMu.Lock()
	defer a.importMu.Unlock()
	if t := a.responses.Load(); t != nil {
		return t
	}
	prefix := append(a.replyToken.Append([]byte(replyPrefix)), '.')
	t := &responseTable{
		account: a, prefix: prefix, lookupSubject: append(slices.Clone(prefix), '-'), created: time.Now(), maxWeight: maxPendingResponses,
	}
	// The subject is generated and always valid, so an error is not expected.
	if _, err := a.AddHandler(string(t.prefix)+">", "", t.deliver, WithTraceOnly); err != nil {
		a.broker.log.Errorf("Account %q: %v", a.name, err)
	}
	a.responses.Store(t)
	return t
}

// PendingResponses returns the number of requests to the account's services that are still awaiting a response.
func (a *Account) PendingResponses() int {
	t := a.responses.Load()
	if t == nil {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.pendingCount
}

// AwaitsResponse reports whether reply is a reply subject that this server generated for a request to one of the
// account's services, and that request is still awaiting a response.
func (a *Account) AwaitsResponse(reply []byte) bool {
	t := a.responses.Load()
	if t == nil || len(reply) < len(t.prefix) {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.findLocked(t.tokenOf(reply))
	return r != nil && t.generatedReply(r) == string(reply)
}

// tokenOf returns the token in a reply subject that begins with the prefix of the table or of an importedInbox.
func (t *responseTable) tokenOf(reply []byte) token.Token {
	return token.Parse(t.account.broker.latency.unmarkReply(reply[len(t.prefix):]))
}

// deliver sends a response back to the requester.
func (t *responseTable) deliver(p *Publisher, _ *Subscription, m *Msg) (delivered bool) {
	n := p.PushFrame()
	if n == nil {
		return false
	}
	id := t.tokenOf(m.Subject)
	im, reply, extras := t.lookup(p, id, m, n.subject[:0])
	if im != nil {
		// The response is published as the importing account's own message (KindAccount), so it may be sent to any
		// kind of connection.
		n.Account = im.importer
		n.From = KindAccount
		n.crossedAccount = true
		n.Trace = m.Trace.Watch()
		// The requester chose the reply subject, so keep the response away from reserved subjects. Flow control
		// subjects are an exception, because a client may be responding to a consumer's flow control request. The
		// exception does not apply if a server generated the response.
		n.intent = IntentFlowControl
		if m.intent.isServerOutput() {
			n.intent = IntentUserSubject
		}
		// Only a server can have sent a request with such a reply subject.
		isTrace := extras != nil && extras.traceReturns != nil
		isForServer := !isTrace && IsStateSubject(reply)
		if isForServer {
			n.intent = intentStateResponse
		}
		n.subject = reply
		n.Subject = reply
		n.Reply = m.Reply
		n.DeliverSubject = m.DeliverSubject
		forward := isTrace || isForServer || n.applyMappings()
		why := drops.Mapping
		if forward && p.broker.SubjectGrewTooLong(reply, n.Subject) {
			forward, why = false, drops.SubjectTooLong
		}
		if forward && m.role == positionWritten {
			n.role, n.position = m.role, m.position
			p.RecordWrittenPosition(n)
		}
		var awaited ImportedRequest
		if extras != nil {
			awaited = extras.awaited
		}
		if copyResponse(n, m) {
			switch {
			case !forward:
				p.dropImportedResponse(n, m, awaited, why)
			case awaited != nil || m.Trace != nil:
				delivered = p.publishImportedResponse(n, m, awaited)
			default:
				delivered = p.Publish(n)
			}
		}
	} else if r := m.responseTrace(); r != nil {
		r.NoteExpired(m)
	}
	p.popImportedMsg(n)
	if im == nil || m.IsTraceOnly() {
		return delivered
	}
	switch {
	case extras != nil && extras.measurement != nil:
		extras.measurement.finishWithResponse(p, m, delivered)
	case extras != nil && extras.traceReturns != nil:
		if extras.traceReturns.Returned(m.Payload()) {
			// That was the last expected trace message. [T-46]
			t.remove(id)
		}
	case !delivered && im.Export.Response != ResponseSingle:
		// The response did not reach the requester, so stop forwarding the remaining responses.
		t.remove(id)
	}
	return delivered
}

// applyMappings applies the account's mappings to the subject. It returns false if they
// discard the message.
func (m *Msg) applyMappings() bool {
	maps := m.Account.Mappings()
	if maps == nil {
		return true
	}
	to, matched, lost := maps.Map(nil, m.Subject)
	if matched && m.Account.isGuardedLogin(m.Subject) {
		return true
	}
	if matched && !lost {
		m.SetMappedSubject(to)
	}
	return !lost
}

// copyResponse copies the headers and payload of the response m to n, the message that the requester will receive. If m
// is traced, the trace ends at the import and n has tracing disabled. copyResponse returns false if m is trace-only, in
// which case n must not be published. [T-48]
func copyResponse(n, m *Msg) bool {
	r := m.Trace
	if r != nil {
		r.ServiceImport(n.Account.name, string(m.Subject), string(n.Subject))
	}
	if r.IsOnlyForSpans() {
		n.parentSpan = noParentSpan
	}
	if !r.Requested() || r.IsOnlyForSpans() {
		n.Wire = m.Wire
		n.HdrLen = m.HdrLen
		n.HdrText = m.HdrText
		n.SizeText = m.SizeText
		return true
	}
	n.SetContent(protocol.AppendWithHeader(nil, m.Header(), trace.DestHeader, trace.DestDisabled), m.Payload())
	return !r.Only()
}

// responseLookupSubject returns the subject with which to look up the subscribers of a message. For all service
// responses it returns the same fixed subject; any other subject is returned unchanged. Each response has its own
// subject, but all have the same subscribers (the response table and wildcard subscriptions), so they can share one
// entry in the match cache. The fixed subject is not used while anybody subscribes to individual responses, as some
// servers behind leafnodes do.
func (a *Account) responseLookupSubject(subject []byte) []byte {
	t := a.responses.Load()
	isResponse := t != nil && len(subject) == len(t.prefix)+token.Len && bytes.HasPrefix(subject, t.prefix)
	if !isResponse || a.singleResponseSubs.Load() > 0 {
		return subject
	}
	return t.lookupSubject
}

// matchesSingleServiceReply reports whether a subscription to pattern would receive the responses to just one request
// to the account's services. The last token of such a pattern is a request's token, not a wildcard.
func (a *Account) matchesSingleServiceReply(pattern string) bool {
	if pattern[0] != replyPrefix[0] && pattern[0] != '*' {
		return false
	}
	first, rest, _ := strings.Cut(pattern, ".")
	second, third, _ := strings.Cut(rest, ".")
	if first != "*" && first != replyPrefix[:len(replyPrefix)-1] {
		return false
	}
	if second != "*" && second != string(a.replyToken.Append(nil)) {
		return false
	}
	isWildcard := third == "*" || third == ">"
	return third != "" && !isWildcard && !strings.Contains(third, ".")
}
