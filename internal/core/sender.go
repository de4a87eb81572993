package core

// This file tells the tools for investigation what the sender of a message may learn. It is on the hot path of traced
// messages and of JetStream's requests. [I-3]

import (
	"github.com/midge-nats/midge/internal/base/field"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/protocol"
)

// Sender returns what the sender of m may learn. It is known only for a message that asks for a trace, and for the
// requests of an investigation.
func (m *Msg) Sender() disclosure.Sender { return m.sender }

// identifySender sets the sender of m, which has come from the publisher's connection, or was imported from such a
// message. Routes and gateways are trusted with what they have put into the envelope.
func (p *Publisher) identifySender(m *Msg) {
	isInvestigation := disclosure.IsInvestigation(m.Subject)
	if !isInvestigation && !m.Trace.Requested() && m.sender == "" {
		return
	}
	c := p.conn
	switch {
	case m.importedBy != nil:
		// Each account imports the JetStream API, which tells its own users from importers by the request info header.
		if m.Account.IsSystem() && isInvestigation {
			m.sender = m.originalRequest.sender
		}
	case m.crossedAccount:
	case m.From.IsClient():
		if g := c.Grant(); g != nil && g.Account == m.Account {
			m.sender = disclosure.NewSender(g.Permissions)
		}
	case !m.From.IsLeafnode(), m.Account.IsSystemAPI(m.Subject):
	case isInvestigation && protocol.HasIdentity(m.Header(), requestInfoHeader): // only an import adds that header
		m.sender = disclosure.Importer
	default:
		a, _ := c.LeafnodeAccess()
		m.sender = m.sender.Through(a.Incoming, a.SeparatesAPI)
	}
}

// addSender returns the marks for the envelope of m, with its sender if the link may have that, and has space for it.
// The receiver narrows the sender by all permissions of a leafnode connection but deny_exports.
func (t *linkTarget) addSender(m *Msg) (marks string) {
	if m.sender == "" || t.viaImport != nil || !t.conn.PeerIsMidge() {
		return t.marks
	}
	a, _ := t.conn.LeafnodeAccess()
	marks = t.marks + string(field.AppendText([]byte{tagSender}, m.sender.Through(a.Exports, false)))
	if !t.hasSpaceFor(m, len(m.Subject), marks) {
		return t.marks
	}
	return marks
}
