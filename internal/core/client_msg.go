package core

// This file maps and checks the messages of NATS and MQTT clients. It is on the hot path of message handling.

import (
	"bytes"

	"github.com/midge-nats/midge/internal/pubsub/reserved"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// ApplySubjectMappings applies the account's mappings to the subject of m. If they discard the message, it counts the
// drop and returns false. [A-15] [T-24]
func (p *Publisher) ApplySubjectMappings(m *Msg) bool {
	maps := m.Account.Mappings()
	if maps == nil {
		return true
	}
	to, matched, lost := maps.Map(m.subject[:0], m.Subject)
	if !matched || m.Account.isGuardedLogin(m.Subject) {
		return true
	}
	if p.conn == nil || p.conn.mqtt == nil || lost { // an MQTT message may be mapped long before it is published
		p.recordIfResponse(m)
	}
	if p.broker.SubjectGrewTooLong(m.Subject, to) {
		p.RecordDrop(m, drops.SubjectTooLong, nil)
		return false
	}
	if m.Trace != nil {
		m.Trace.Mapping(string(to))
	}
	if lost {
		if m.Trace != nil {
			m.Trace.DropByMapping()
		}
		p.RecordDrop(m, drops.Mapping, nil)
		return false
	}
	m.subject = append(m.subject[:0], to...)
	m.SetMappedSubject(m.subject)
	return true
}

// SetMappedSubject gives m the subject that a mapping of its account has produced. The record of a drop names the old
// one too.
func (m *Msg) SetMappedSubject(to []byte) { m.unmapped, m.Subject = m.Subject, to }

// isMapped reports whether the subject of m is the result of a mapping or of an import's transform.
func (m *Msg) isMapped() bool {
	return len(m.subject) > 0 && len(m.Subject) > 0 && &m.subject[0] == &m.Subject[0]
}

// CheckClientMsg returns an error if the client may not publish m, because of its subject or its reply subject.
func (p *Publisher) CheckClientMsg(m *Msg) *protocol.Error {
	isForbidden := m.Account.IsReservedSubject(m.Subject) && !p.admitStateWrite(m) && !p.admitsLoginResponse(m)
	if isForbidden || !p.AdmitPublish(m.Subject) || (subject.HasPrefix(m.Subject, protocol.StreamPrefix) && p.isDeniedWithoutDomain(m)) {
		return p.ReportDeniedSubject(m)
	}
	if IsReservedReply(m.Reply) {
		return p.ReportDeniedReply(m)
	}
	if IsBucketSubject(m.Reply) && !p.conn.grant.Load().Permissions.PublishScope().Covers(string(m.Reply)) {
		return p.ReportDeniedReply(m)
	}
	return nil
}

// isDeniedWithoutDomain reports whether m is a request to the JetStream domain that serves the subjects under $JS.API.
// and $KV. here, and the client is denied that request without the domain. The domain's own servers map one name to the
// other. A client whose allow list names the domain is meant to use it. [J-122]
func (p *Publisher) isDeniedWithoutDomain(m *Msg) bool {
	rules := p.conn.grant.Load().Permissions
	domain, rest, _ := bytes.Cut(m.Subject[len(protocol.StreamPrefix):], []byte("."))
	request, isRequest := cutPrefix(rest, "API.")
	if rules == nil || !isRequest {
		return false
	}
	p.subjectScratch = p.subjectScratch[:0]
	if !subject.HasPrefix(request, "$") { // without a domain, the subjects of buckets have no prefix
		p.subjectScratch = append(p.subjectScratch, apiPrefix...)
	}
	p.subjectScratch = append(p.subjectScratch, request...)
	if !rules.DeniesPublish(p.subjectScratch) || rules.AllowsByPrefix(m.Subject[:len(m.Subject)-len(rest)]) {
		return false
	}
	server := p.broker.TraceServerInfo()
	isOwnDomain := server != nil && server.Domain == string(domain)
	return isOwnDomain || m.Account.Mappings().FindTransform(p.subjectScratch, m.Subject) != nil
}

// admitStateWrite lets a user with unrestricted permissions write to the state that servers keep for the account.
// If m is such a write, it sets the intent of m and returns true. Acknowledgements and flow control count as
// writes.
//
// Refusing the write would protect nothing, because that user can replace the state's streams through the JetStream
// API. Tools that load or repair the state rely on this exception. [P-32]
func (p *Publisher) admitStateWrite(m *Msg) bool {
	if p.conn.grant.Load().Permissions != nil || m.isMapped() || IsGatewayReply(m.Subject) {
		return false
	}
	if class := m.Account.classifySubject(m.Subject); class != reserved.State && class != reserved.StateFlowControl {
		return false
	}
	m.intent = IntentState
	return true
}

// ReportDeniedSubject logs and traces that the client may not publish to the subject of m, and returns the error.
// [T-22]
func (p *Publisher) ReportDeniedSubject(m *Msg) *protocol.Error {
	p.recordIfResponse(m)
	if t := m.responseTrace(); t != nil {
		t.NoteDenied(p.conn, m)
	}
	if m.Trace != nil {
		m.Trace.Fail(trace.PublishDenied(string(m.Subject)))
	}
	p.broker.log.Errorf("%s - Publish Violation - Subject %q", p.conn, m.Subject)
	return protocol.PublishViolation(m.Subject)
}

// ReportDeniedReply is like ReportDeniedSubject, for the reply subject.
func (p *Publisher) ReportDeniedReply(m *Msg) *protocol.Error {
	p.recordIfResponse(m)
	if m.Trace != nil {
		m.Trace.Fail(trace.ReplyDenied(string(m.Reply)))
	}
	p.broker.log.Errorf("%s - Publish Violation - Reply %q", p.conn, m.Reply)
	return protocol.ReplyViolation(m.Reply)
}

// IsReservedSubject reports whether s is a reserved subject, to which a client may not publish regardless of its
// permissions. The check is cheap, because the first bytes of nearly any subject show that it is not reserved. [P-20]
// [P-32]
func (a *Account) IsReservedSubject(s []byte) bool {
	if len(s) < 5 || (s[0] != '_' && s[0] != '$') || s[1] == 'I' || subject.HasPrefix(s, replyPrefix) {
		return false
	}
	return protocol.ForGateways(s) || (subject.HasPrefix(s, protocol.GroupPrefix) && !a.IsSystem()) || a.IsServerOnlySubject(s)
}

// IsReservedReply reports whether s is a reply subject that only servers may use: one for service imports, gateways,
// JetStream, or the state of the account's clients. Nobody may use one under $MQTT.pub; see isPublicationSubject.
func IsReservedReply(s []byte) bool {
	if len(s) < 4 || (s[0] != '_' && s[0] != '$') || s[1] == 'I' {
		return false
	}
	isForJetStream := len(s) > len(protocol.StreamPrefix) && subject.HasPrefix(s, protocol.StreamPrefix)
	isForMQTT := subject.HasPrefix(s, protocol.MQTTPublishPrefix)
	return isForJetStream || isForMQTT || subject.HasPrefix(s, protocol.ServiceReplyPrefix) || protocol.ForGateways(s) || IsStateSubject(s)
}
