package core

// This file finds the messages that a watch or the sandbox may want. It is on the hot path of message handling. [D-20]
// [D-25]

import (
	"sync/atomic"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// SetWatcher sets the broker's Watcher. Call it before the first connection is created.
func (b *Broker) SetWatcher(w Watcher) { b.watcher = w }

// updateWatches is called when the account is new, or its imports or mappings have changed.
func (a *Account) updateWatches() {
	if w := a.broker.watcher; w != nil {
		w.UpdateAccount(a)
	}
}

// watchFilter selects among the messages of an account. It is immutable.
type watchFilter struct {
	sieve    subject.Sieve
	version  uint64   // higher than that of every earlier filter
	selector Selector // nil if only the sandbox wants the messages
}

var lastFilterVersion atomic.Uint64

// SetSelector makes s see the account's messages that may match one of the patterns; nil removes it.
func (a *Account) SetSelector(s Selector, patterns ...string) {
	if a.broker.sandbox != nil {
		patterns = []string{">"} // the sandbox records every message
	}
	if len(patterns) == 0 {
		a.watches.Store(nil)
		return
	}
	a.watches.Store(&watchFilter{sieve: subject.NewSieve(patterns...), version: lastFilterVersion.Add(1), selector: s})
}

// selector returns the value of SetSelector.
func (a *Account) selector() Selector {
	if f := a.watches.Load(); f != nil {
		return f.selector
	}
	return nil
}

// MayBeWatched reports whether a watch of the account could match subj, in which case Conn.RecordIfWatched must see the
// message. It is inlined, and costs the same for any number of watches. [D-25]
func (a *Account) MayBeWatched(subj []byte) bool {
	f := a.watches.Load()
	return f != nil && f.sieve.MayMatch(subj)
}

// RecordIfWatched starts to record m, which was received on c, if one of its account's watches selects it. Call it
// before StartTrace. It allocates nothing for a message that is not selected. [D-20]
//
// A subject that no watch selects is tagged in the publisher's match cache, so it is compared with the watches only
// once. Reading the tag takes a cache lookup, but Publish needs that lookup anyway, and reuses its result. [D-25]
func (c *Conn) RecordIfWatched(m *Msg) {
	acc := m.Account
	watches := acc.watches.Load()
	if watches == nil {
		return
	}
	if subject.HasPrefix(m.Subject, replyPrefix) { // the responses to an account's services share one cache entry
		c.recordIfWatchedSlow(m, watches)
		return
	}
	cache := &c.publisher.accountStateFor(acc).cache
	m.matched = matchedSubject{cache.Match(acc.subs, m.Subject), &m.Subject[0], len(m.Subject)}
	// Watches also select by user and client name. Both versions only grow, so their sum changes whenever one of them
	// does.
	unwatched := watches.version + c.grantVersion.Load()
	if !cache.LastSubjectHasTag(unwatched) && !c.recordIfWatchedSlow(m, watches) {
		cache.TagLastSubject(unwatched)
	}
}

// recordIfWatchedSlow is the slow path of RecordIfWatched. It reports whether a watch, or the sandbox, selects m.
func (c *Conn) recordIfWatchedSlow(m *Msg, f *watchFilter) (selected bool) {
	if c.Kind().IsLink() && IsStateSubject(m.Subject) { // a watch follows the original message, not the server's copies
		return false
	}
	if c.isPrivateLogin(m) {
		return false
	}
	sandbox := c.broker.sandbox
	if sandbox != nil {
		sandbox.RecordMsg(c, m)
	}
	return (f.selector != nil && f.selector.Select(c, m)) || sandbox != nil
}

// RecordIfWatchedUpstream starts to record m, which has arrived with trace marks. Call it before RecordIfWatched.
func (c *Conn) RecordIfWatchedUpstream(m *Msg) {
	if c.isPrivateLogin(m) {
		return
	}
	marks := c.ReceivedMarks(m)
	// The watch comes first, because it has the hop id with which the observation begins.
	for _, r := range [...]MarkReader{c.broker.watcher, c.broker.sandbox, c.broker.responseTracer} {
		if r != nil {
			r.ReadMarks(c, m, marks)
		}
	}
}

// Republish is like PublishForStream, for a message that the named stream republishes. A watch selects it as it would a
// client's. [D-20]
func (p *Publisher) Republish(intent PublishIntent, acc *Account, stream string, subject, header, payload []byte) {
	m := p.PushFrame()
	if m == nil {
		return
	}
	m.Account = acc
	m.Subject = subject
	m.intent = intent
	m.SetContent(header, payload)
	// Only the first frame finishes a trace, and only the streams of users have this intent.
	isWatchable := p.depth == 1 && intent == IntentConfigured
	w := acc.watches.Load()
	mayMatch := w != nil && w.selector != nil && w.sieve.MayMatch(subject)
	if isWatchable && mayMatch {
		w.selector.SelectRepublished(p, m, stream)
	}
	p.logInternalMsg(m)
	p.Publish(m)
	p.PopFrame()
}
