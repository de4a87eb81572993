package core

// A header can make a stream remove or replace messages on other subjects than that of its own message. The stream
// allows that only within the subjects to which the sender may publish. This file works those out, for the few messages
// that have such a header. It is on the hot path of message handling. [J-182]

import (
	"bytes"

	"github.com/midge-nats/midge/internal/base/field"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// maxScopeBytes limits a scope in an envelope, which has to fit into the control line of a link.
const maxScopeBytes = 1024

var (
	rollupHeaderName     = []byte("Nats-Rollup:")
	scheduleHeaderPrefix = []byte("Nats-Schedule")
)

// mayAffectOtherSubjects reports whether a stream may need the sender's scope for a message with the given subject and
// header block. A wildcard character counts anywhere, because a stream's transform can make it a token.
func mayAffectOtherSubjects(subj, header []byte) bool {
	if bytes.IndexByte(subj, subject.Wildcard) >= 0 || bytes.IndexByte(subj, subject.FullWildcard) >= 0 {
		return true
	}
	for rest, found := header, true; found; {
		_, rest, found = bytes.Cut(rest, rollupHeaderName)
		if found && !subject.HasPrefix(bytes.TrimLeft(rest, " "), "sub\r\n") {
			return true
		}
	}
	return bytes.Contains(header, scheduleHeaderPrefix)
}

// hasNoSender reports whether a server has published m to a subject that somebody else has chosen, so that nobody's
// permissions have been checked for it.
func (m *Msg) hasNoSender() bool { return m.intent.isServerOutput() || m.intent == IntentFlowControl }

// IsServerResponse reports whether a server has published m to a subject that a requester has chosen. That includes the
// responses of imported services.
func (m *Msg) IsServerResponse() bool { return m.hasNoSender() && m.intent != IntentConfigured }

// ScopeFor returns the subjects to which the sender of m may publish in the account of sub, whose handler has just
// been given m. It returns nil if those are all, or if m can affect only its own subject. isCopy is true instead if m
// may affect others, but is a copy that the server has made, such as a republished message.
func (p *Publisher) ScopeFor(sub *Subscription, m *Msg) (_ *access.Scope, isCopy bool) {
	switch {
	case m.HdrLen == 0 || !mayAffectOtherSubjects(m.Subject, m.Header()):
		return nil, false
	case m.hasNoSender():
		return nil, true
	case sub.acc != m.Account: // m is a stream import's copy of the frame below it
		exported := &p.frames[p.depth-2]
		return importScope(p.scopeOf(exported), sub.acc, exported, m.Subject), false
	}
	return p.scopeOf(m), false
}

// needsScope reports whether the scope of m has to go with it, to another server or until it is published later.
func (m *Msg) needsScope() bool {
	return m.HdrLen > 0 && !m.hasNoSender() && mayAffectOtherSubjects(m.Subject, m.Header())
}

// addScopes adds the scope of m to the envelopes of its targets.
func (p *Publisher) addScopes(targets []linkTarget, m *Msg) {
	own := p.scopeOf(m)
	for i := range targets {
		t := &targets[i]
		s, subj := own, p.importedSubject(t.renamingImport, m.Subject)
		if t.viaImport != nil && t.conn.Kind().IsLeafnode() {
			s = importScope(s, t.conn.Account(), m, subj)
		}
		if s != nil {
			t.addScope(s, m, string(subj))
		}
	}
}

// addScope adds s to the envelope of m, which has the subject subj on the link. Beside a very long subject, the scope
// is sent without any subjects, so that the message still arrives.
func (t *linkTarget) addScope(s *access.Scope, m *Msg, subj string) {
	marks := t.marks + string(field.AppendText([]byte{tagScope}, s.Encode(subj, maxScopeBytes)))
	if !t.hasSpaceFor(m, len(subj), marks) {
		marks = t.marks + string(field.AppendText([]byte{tagScope}, s.Encode(subj, 0)))
	}
	t.marks = marks
}

// scopeOf follows m from its sender through the mappings and service imports that it has passed on this server.
func (p *Publisher) scopeOf(m *Msg) *access.Scope {
	if m.intent == IntentState && IsStateSubject(m.Subject) {
		return nil // only those who are trusted with all of the state get this far
	}
	s := p.senderScope()
	var last *ServiceImport
	for i := range p.depth {
		f := &p.frames[i]
		if im := f.importedBy; im != nil && im != last {
			s, last = f.mapScope(s.Import(im.Local, im.toRemote)), im
		}
		if f == m {
			break
		}
	}
	return s
}

// senderScope returns the scope of the first frame. A client's permissions apply to the mapped subject, and those of a
// leafnode to the subject that it sends.
func (p *Publisher) senderScope() *access.Scope {
	c, first := p.conn, &p.frames[0]
	switch {
	case p.failover.replayed != nil:
		return p.failover.replayed.scope
	case c == nil, p.kind.IsClient() && c.Grant() == nil:
		return nil
	case p.kind.IsClient():
		return c.grant.Load().Permissions.PublishScope()
	}
	s := access.DecodeScope(c.readEnvelope(first.Queues).scope)
	if a := c.leafnodeAccess.Load(); a != nil {
		s = s.Intersect(a.Scope)
	}
	return first.mapScope(s)
}

// mapScope applies to s the mapping that has changed the subject of m, if any.
func (m *Msg) mapScope(s *access.Scope) *access.Scope {
	if m.unmapped == nil {
		return s
	}
	return s.Map(m.Account.Mappings().FindTransform(m.unmapped, m.Subject))
}

// importScope applies to s the stream import by which importer gets m, on the subject local.
func importScope(s *access.Scope, importer *Account, m *Msg, local []byte) *access.Scope {
	for _, im := range importer.StreamImports() {
		if im.From == m.Account && subject.Matches(m.Subject, im.Subject) && subject.Matches(local, im.Local) {
			return s.Import(im.Subject, im.toLocal)
		}
	}
	return new(access.Scope)
}

// mayNeedScope reports whether a message of the current burst has to take its scope along, which a burst cannot.
func (p *Publisher) mayNeedScope(header []byte) bool {
	isRestricted := p.kind.IsClient() && p.conn.grant.Load().Permissions != nil
	if !isRestricted && !p.kind.IsLeafnode() {
		return false
	}
	return mayAffectOtherSubjects(p.burst.subject, header)
}

// IsBucketSubject reports whether s is a subject of a key-value bucket or an object store, also behind the prefix
// of an import. A response to such a subject would replace a value, so it is a reply subject only for those who may
// publish to it.
func IsBucketSubject(s []byte) bool {
	i := bytes.IndexByte(s, '$')
	if i < 0 || (i > 0 && s[i-1] != '.') {
		return false
	}
	return subject.HasPrefix(s[i:], "$KV.") || subject.HasPrefix(s[i:], "$O.")
}
