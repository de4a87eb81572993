package leafnode

// Hot path.

import (
	"bytes"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
)

// Subjects that permissions do not restrict: service responses and JetStream acknowledgements. [leafnode.md 8]
var (
	servicePrefix = []byte(protocol.ServiceReplyPrefix)
	ackPrefix     = []byte(protocol.AckPrefix)
)

// handleMessage handles a message from the other server.
func (c *Conn) handleMessage(p *protocol.Parser) error {
	if !c.registered {
		return errUnbound
	}
	return link.Receive(c.conn, c.account, p, c)
}

// StartTrace decides whether a message is traced here.
func (c *Conn) StartTrace(m *core.Msg, _ *protocol.Parser) (process bool) {
	return c.conn.StartTrace(m, core.TraceRules{MayTrace: c.mayTrace})
}

// Admit reports whether a message is published here; the error ends the connection.
func (c *Conn) Admit(m *core.Msg, _ *protocol.Parser) (publish bool, err error) {
	m.Origin = c.origin
	system := c.account == c.manager.deps.System()
	if !system && (len(m.Reply) > 0 || !c.Spoke()) {
		// Links of the system account are trusted, and a hub knows its accounts: messages that it forwards
		// without a reply keep their sender, as in nats-server. [L-30]
		c.requesters.correctAccount(m)
	}
	if c.mayReceive(m.Subject) || c.conn.MayAnswer(m.Subject) {
		sent := m.Subject
		why, lost := c.applyMappings(m)
		if system && !lost && !c.admitSystem(m, sent) {
			why, lost = drops.PublishDenied, true // the link stays: the other server does not know the mappings
		}
		if lost {
			c.conn.Publisher().Drop(m, why, nil)
		}
		return !lost, nil
	}
	c.conn.Publisher().Drop(m, drops.PublishDenied, nil)
	if c.Spoke() || c.conn.Grant().Permissions.MayRespond() {
		return false, nil // the other server could not have known
	}
	c.log().Errorf("%s - Publish Violation on %q", c.conn, m.Subject)
	c.retryAfter = longPause
	return false, link.Refuse(protocol.ProtocolViolation, "Permissions Violation for Publish to %q", m.Subject) // [T-51]
}

// mayReceive reports whether the other server may send a subject, apart from replies to requests
// that it was sent. The rules apply to the subject without a gateway's reply prefix.
func (c *Conn) mayReceive(subj []byte) bool {
	subj = core.FinalSubject(subj)
	return c.receivePermissions.Load().MayPublish(subj) || bytes.HasPrefix(subj, servicePrefix) || bytes.HasPrefix(subj, ackPrefix)
}

// applyMappings applies the account's mappings and reports whether they discard the message, and
// why. A mapping voids the sender's choice of queue groups. [T-24]
func (c *Conn) applyMappings(m *core.Msg) (why drops.Reason, lost bool) {
	maps := c.account.Mappings()
	if maps == nil {
		return why, false
	}
	to, matched, lost := maps.Map(nil, m.Subject)
	if !matched || lost {
		return drops.Mapping, lost
	}
	if c.conn.Broker().Outgrows(m.Subject, to) {
		return drops.SubjectTooLong, true
	}
	if m.Trace != nil {
		m.Trace.Mapping(string(to))
	}
	m.Subject, m.QueuesOnly = to, false
	return why, false
}

// mayTrace reports whether the other server could itself publish to a destination, and
// sends it an error if not. [T-14]
func (c *Conn) mayTrace(dest string) bool {
	if link.ReservedForTraces(dest, c.account, c.manager.deps.System()) || !c.mayReceive([]byte(dest)) {
		c.conn.ReplyErr(protocol.PublishViolation(dest))
		return false
	}
	return true
}
