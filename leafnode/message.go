package leafnode

// This file is on the hot path of message handling.

import (
	"bytes"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/reserved"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// serviceReplyPrefix begins the only subjects that the other server may send whatever its permissions: the responses of
// imported services. [leafnode.md 8]
var serviceReplyPrefix = []byte(protocol.ServiceReplyPrefix)

// handleMessage handles a message from the other server.
func (c *Conn) handleMessage(p *protocol.Parser) error {
	if !c.registered {
		return errHandshakeIncomplete
	}
	if c.requests != nil {
		c.requests.noteResponse(p.Subject, p.Wire[p.HdrLen:])
	}
	return link.Receive(c.conn, c.account, p, c)
}

// StartTrace decides whether this server traces a message received from the leafnode, and reports whether to go on
// processing the message.
func (c *Conn) StartTrace(m *core.Msg, _ *protocol.Parser) (process bool) {
	return c.conn.StartTrace(m, core.TraceOptions{MayTrace: c.admitTraceDest})
}

// Admit reports whether a message from the other server may be published on this server, and applies subject mappings
// to it. If Admit returns an error, the connection is closed.
func (c *Conn) Admit(m *core.Msg, _ *protocol.Parser) (publish bool, err error) {
	m.Origin = c.origin
	system := c.account == c.manager.deps.SystemAccount()
	if !system && (len(m.Reply) > 0 || !c.IsSpoke()) {
		// Replace the account in the request info header, because the other server could claim any account. This is
		// skipped on a connection of the system account. As in nats-server, it is also skipped for a message that comes
		// from a hub and has no reply subject. [L-30]
		c.infoCorrector.correctAccount(m)
	}
	if core.IsBucketSubject(m.Reply) && !c.receivePermissions.Load().PublishScope().Covers(string(m.Reply)) {
		m.Reply = nil
	}
	isState, isAdmitted := false, true
	if reserved.MayBeListed(m.Subject) || reserved.MayBeListed(m.Reply) {
		isState, isAdmitted = c.conn.AdmitStateTraffic(m)
	}
	subj := core.TrimAllGatewayPrefixes(m.Subject)
	isPermitted := c.receivePermissions.Load().MayPublish(subj)
	if isAdmitted && !isPermitted && bytes.HasPrefix(subj, serviceReplyPrefix) {
		// The request may have gone out through another server of this cluster. Only its import knows the subject.
		m.RestrictToImport()
		return true, nil
	}
	if isAdmitted && (isPermitted || c.conn.AdmitResponse(m.Subject)) {
		if isState {
			return true, nil
		}
		c.conn.MarkIfMQTTCopyIsDenied(m)
		sent := m.Subject
		why, lost := c.applyMappings(m)
		if system && !lost && !c.admitSystemMessage(m, sent) {
			// The subject is denied after mapping. Drop the message but keep the connection open: the other server does
			// not know this server's mappings, so it has done nothing wrong.
			why, lost = drops.PublishDenied, true
		}
		if lost {
			c.conn.Publisher().RecordDrop(m, why, nil)
		} else if m.IsPull() {
			c.recordPull(m, sent)
		}
		return !lost, nil
	}
	c.conn.Publisher().RecordDrop(m, drops.PublishDenied, nil)
	carried, _ := reserved.Carried(m.Subject)
	isServerTraffic := isState || carried != nil
	if isServerTraffic || c.IsSpoke() || c.conn.Grant().Permissions.MayRespond() || c.sources.hasChanged.Load() {
		// Keep the connection open, because the other server could not have known that the subject is denied.
		return false, nil
	}
	c.log().Errorf("%s - Publish Violation on %q", c.conn, m.Subject)
	c.retryAfter = misconfigurationPause
	return false, link.RefusalError(protocol.ProtocolViolation, "Permissions Violation for Publish to %q", m.Subject) // [T-51]
}

// mayReceive reports whether the permissions allow the other server to send messages on a subject. It does not consider
// allow_responses. A gateway reply prefix is removed from the subject before the check.
func (c *Conn) mayReceive(subj []byte) bool {
	subj = core.TrimAllGatewayPrefixes(subj)
	return c.receivePermissions.Load().MayPublish(subj) || bytes.HasPrefix(subj, serviceReplyPrefix)
}

// applyMappings applies the account's subject mappings to m. If the message must be dropped, it returns the reason and
// true. A mapped message is no longer restricted to the queue groups that the sender selected, unless it is a
// handover. [T-24]
func (c *Conn) applyMappings(m *core.Msg) (why drops.Reason, lost bool) {
	maps := c.account.Mappings()
	if maps == nil {
		return why, false
	}
	to, matched, lost := maps.Map(nil, m.Subject)
	if !matched || lost {
		return drops.Mapping, lost
	}
	if c.conn.Broker().SubjectGrewTooLong(m.Subject, to) {
		return drops.SubjectTooLong, true
	}
	if core.IsStateSubject(to) {
		return drops.PublishDenied, true
	}
	if m.Trace != nil {
		m.Trace.Mapping(string(to))
	}
	if !bytes.Equal(to, m.Subject) {
		if c.isDeniedToUser(to) {
			if m.Trace != nil {
				m.Trace.Fail(trace.PublishDenied(string(to)))
			}
			return drops.PublishDenied, true
		}
		m.AddMQTTImportedHeader()
	}
	m.SetMappedSubject(to)
	m.QueuesOnly = m.IsHandover()
	return why, false
}

// isDeniedToUser reports whether a deny rule of the leafnode's user covers the result of a mapping. The allow list is
// not consulted, because it names the subjects that the other server sends. A connection that this server has dialed
// has no user here. [L-14]
func (c *Conn) isDeniedToUser(mapped []byte) bool {
	return c.remote == nil && !c.mappedPermissions.Load().MayPublish(core.TrimAllGatewayPrefixes(mapped))
}

// admitTraceDest reports whether the other server may use dest as a trace destination. That server needs permission to
// publish to dest. If dest is not allowed, admitTraceDest sends the server a permissions error. [T-14]
func (c *Conn) admitTraceDest(dest string) bool {
	if !c.AllowsTraceDest(c.account, dest) {
		c.conn.ReplyErr(protocol.PublishViolation(dest))
		return false
	}
	return true
}

// AllowsTraceDest is like admitTraceDest, but sends no error.
func (c *Conn) AllowsTraceDest(acc *core.Account, dest string) bool {
	return !link.IsForbiddenTraceDest(dest, acc, c.manager.deps.SystemAccount()) && c.mayReceive([]byte(dest))
}
