package core

// This file keeps a lifecycle event from the subscribers who may not learn it. Only a subscriber's own server knows its
// permissions, and they may have changed since the message was published, so they are checked for each event. [D-40]

import (
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/sublist"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
)

// PublishToReaders is like PublishInternal, for a message that only some clients and leafnodes may get. If readers is
// empty, all may.
func (p *Publisher) PublishToReaders(readers disclosure.Readers, acc *Account, subject, payload []byte) {
	m := p.PushFrame()
	if m == nil {
		return
	}
	m.From = KindAccount
	m.Account = acc
	m.Subject = subject
	m.linkMetadata = linkMetadata{intent: IntentUserSubject, readers: readers}
	m.SetContent(nil, payload)
	p.logInternalMsg(m)
	p.Publish(m)
	p.PopFrame()
}

// keepReaders returns the subscriptions in r that may get m.
func (p *Publisher) keepReaders(m *Msg, r *sublist.Result[*Subscription]) *sublist.Result[*Subscription] {
	if p.kind.IsLeafnode() && m.From == p.kind {
		if a, _ := p.conn.LeafnodeAccess(); !m.readers.Include(a.Exports) { // the other server does not know deny_exports
			return new(sublist.Result[*Subscription])
		}
	}
	isExcluded := func(sub *Subscription) bool { return !sub.isAmong(m.readers) }
	return &sublist.Result[*Subscription]{Plain: slices.DeleteFunc(slices.Clone(r.Plain), isExcluded), Queues: withoutMembers(r.Queues, isExcluded)}
}

// isAmong reports whether s belongs to one of the readers, or passes messages on in the name of its account.
func (s *Subscription) isAmong(readers disclosure.Readers) bool {
	c := s.conn
	switch {
	case c == nil, s.viaImport != nil:
		return true
	case c.Kind().IsLeafnode():
		a, _ := c.LeafnodeAccess()
		return readers.IncludeLeafnode(a.Incoming, a.SeparatesAPI)
	case c.Kind().IsClient():
		return readers.Include(c.Grant().Permissions)
	}
	return true
}

// readersOf returns the readers for the envelope of m.
func (t *linkTarget) readersOf(m *Msg) disclosure.Readers {
	if m.readers == "" || (t.viaImport != nil && t.conn.Kind().IsLeafnode()) {
		return ""
	}
	a, _ := t.conn.LeafnodeAccess()
	return m.readers.Behind(a.SeparatesAPI)
}
