package core

// Hot path.

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/token"
	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// replyPrefix begins the reply subjects that a server generates for requests to services:
// a token for the account on this server follows, and one for the request.
const replyPrefix = protocol.ServiceReplyPrefix

// responseTable returns the account's table of pending responses. The first call creates it, with one
// subscription for all of them.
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
	t := &responseTable{account: a, prefix: prefix, lookupSubject: append(slices.Clone(prefix), '-'), began: time.Now()}
	if _, err := a.Handle(string(t.prefix)+">", "", t.deliver); err != nil { // the subject is made here and valid
		a.broker.log.Errorf("Account %q: %v", a.name, err)
	}
	a.responses.Store(t)
	return t
}

// PendingResponses returns the number of responses that the account waits for.
func (a *Account) PendingResponses() int {
	t := a.responses.Load()
	if t == nil {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.pending
}

// AwaitsResponse reports whether reply is a subject that an import into the account has generated on
// this server, and the request has been neither answered nor given up.
func (a *Account) AwaitsResponse(reply []byte) bool {
	t := a.responses.Load()
	if t == nil || !bytes.HasPrefix(reply, t.prefix) {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.findLocked(t.tokenOf(reply)) != nil
}

// tokenOf returns the token in a reply subject that begins with the table's prefix.
func (t *responseTable) tokenOf(reply []byte) token.Token {
	return token.Read(bytes.TrimSuffix(reply[len(t.prefix):], t.account.broker.measuredReplySuffix))
}

// deliver sends a response back to the requester.
func (t *responseTable) deliver(p *Publisher, _ *Subscription, m *Msg) (delivered bool) {
	n := p.Push()
	if n == nil {
		return false
	}
	id := t.tokenOf(m.Subject)
	im, reply, more := t.lookup(p, id, m, n.subject[:0])
	if im != nil {
		// As a new message of the account it may go to any kind of connection.
		n.Account, n.From, n.imported = im.importer, KindAccount, true
		// The requester chose the reply subject. Only a consumer's can be one of flow control.
		if n.intent = IntentFlowControl; m.intent == IntentOutput || m.intent == IntentAPIResponse {
			n.intent = IntentOutput
		}
		n.subject, n.Subject, n.Reply, n.Deliver = reply, reply, m.Reply, m.Deliver
		goesOn := more != nil && more.returns != nil || n.applyMappings()
		if goesOn && p.broker.Outgrows(reply, n.Subject) {
			goesOn = false
			p.Drop(n, drops.SubjectTooLong, nil)
		}
		if goesOn && m.role == positionWritten {
			n.role, n.position = m.role, m.position
			p.NoteWritten(n)
		}
		delivered = goesOn && copyResponse(n, m) && p.Publish(n)
	}
	p.popImport(n)
	switch {
	case im == nil || m.Trace != nil && m.Trace.Only():
	case more != nil && more.measurement != nil:
		more.measurement.finishWithResponse(p, m, delivered)
	case more != nil && more.returns != nil:
		if more.returns.Returned(m.Payload()) {
			t.remove(id) // the last one [T-46]
		}
	case !delivered && im.Export.Response != ResponseSingle:
		t.remove(id) // nobody waits for the rest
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
	if matched && !lost {
		m.Subject = to
	}
	return !lost
}

// copyResponse sets n to the header and payload of a response m. Its trace ends here; a message that is only
// traced ends too, and copyResponse returns false. [T-48]
func copyResponse(n, m *Msg) bool {
	r := m.Trace
	if r == nil {
		n.Wire, n.HdrLen, n.HdrText, n.SizeText = m.Wire, m.HdrLen, m.HdrText, m.SizeText
		return true
	}
	r.ServiceImport(n.Account.name, string(m.Subject), string(n.Subject))
	n.setWire(protocol.AppendWithHeader(nil, m.Header(), trace.DestHeader, trace.DestDisabled), m.Payload())
	return !r.Only()
}

// responseLookupSubject returns the subject by which a response's receivers are looked up. Each response has its
// own subject, but all have the same receivers, the response table and wildcard subscriptions, so one subject
// for all of them means one entry in the match cache. That does not work while anybody subscribes to
// individual responses, as some servers behind leafnodes do.
func (a *Account) responseLookupSubject(subject []byte) []byte {
	t := a.responses.Load()
	if t == nil || len(subject) != len(t.prefix)+token.Bytes || !bytes.HasPrefix(subject, t.prefix) || a.singleResponseSubs.Load() > 0 {
		return subject
	}
	return t.lookupSubject
}

// matchesSingleResponses reports whether a pattern names the token of a response, and so matches only some
// responses of the account's services.
func (a *Account) matchesSingleResponses(pattern string) bool {
	if pattern[0] != replyPrefix[0] && pattern[0] != '*' {
		return false
	}
	first, rest, _ := strings.Cut(pattern, ".")
	second, third, _ := strings.Cut(rest, ".")
	return (first == "*" || first == replyPrefix[:len(replyPrefix)-1]) &&
		(second == "*" || second == string(a.replyToken.Append(nil))) &&
		third != "" && third != "*" && third != ">" && !strings.Contains(third, ".")
}
