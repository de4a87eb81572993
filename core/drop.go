package core

// Hot path: this code runs for every message that is dropped.

import (
	"cmp"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// Drops returns the ledger that counts the account's dropped messages, or nil if none has been dropped.
func (a *Account) Drops() *drops.Ledger { return a.drops.Load() }

// Drops returns the ledger of dropped messages whose account is not known, such as messages that were queued for a
// link when it closed.
func (b *Broker) Drops() *drops.Ledger { return b.drops }

// DropExamples returns examples of dropped messages, by account name and then by reason. Messages without an account
// are listed under "".
func (b *Broker) DropExamples() map[string]map[string][]drops.Record {
	return b.dropExamples.ByAccount()
}

// RecordDrops counts n dropped messages of the account, for callers that have no Publisher. The example argument is a function
// that describes one of the messages. It is called only if the account's ledger needs a new example.
func (a *Account) RecordDrops(r drops.Reason, n int64, example func() drops.Record) {
	l := a.ensureDropLedger()
	l.Add(r, n)
	if now := time.Now(); l.WantsExample(r, now.UnixNano()) {
		x := example()
		x.Time = now.UTC()
		l.KeepExample(r, &x)
	}
}

// RecordConnDrop counts one dropped message with the given sender and receiver, either of which may be nil.
func (a *Account) RecordConnDrop(r drops.Reason, subj string, from, to *Conn) {
	a.RecordDrops(r, 1, func() drops.Record {
		return drops.Record{Subject: subj, From: from.DescribeForDrop(), To: to.DescribeForDrop()}
	})
}

// ensureDropLedger returns the account's ledger of dropped messages. The ledger is created on first use, because most accounts
// of a large server never need one.
func (a *Account) ensureDropLedger() *drops.Ledger {
	if l := a.drops.Load(); l != nil {
		return l
	}
	a.drops.CompareAndSwap(nil, drops.NewLedger(a.name, &a.broker.dropExamples))
	return a.drops.Load()
}

// RecordDrop counts m as dropped, in the ledger of m's account, or in the broker's ledger if m has no account. The last
// argument is the intended receiver, or nil if there is none in particular. A trace-only message is not meant to be
// delivered, so it is counted only for the reason drops.NoTraceSupport.
func (p *Publisher) RecordDrop(m *Msg, r drops.Reason, to *Conn) {
	if m.Trace != nil && m.Trace.Only() && r != drops.NoTraceSupport {
		return
	}
	p.noticeDrop(m, r, to)
	m.recordDrop(r, to)
	p.dropCount++
	l := p.broker.drops
	if m.Account != nil {
		l = m.Account.ensureDropLedger()
	}
	l.Add(r, 1)
	p.keepDropExample(l, m.Subject, r, to)
}

// RecordTooLargeDrop counts the drop of a message that exceeds its sender's max_payload. It takes a subject instead of a Msg
// because only the control line of such a message is read.
func (p *Publisher) RecordTooLargeDrop(acc *Account, subject []byte) {
	m := p.pushPlaceholderMsg(acc, subject)
	if acc != nil && acc.MayBeWatched(m.Subject) {
		p.conn.RecordIfWatched(m)
	}
	if m.Trace != nil {
		m.Trace.Fail(trace.MaxPayload)
	}
	p.RecordDrop(m, drops.MaxPayload, nil)
	p.PopFrame()
}

// pushPlaceholderMsg pushes an empty Msg in place of a message whose content was not read.
func (p *Publisher) pushPlaceholderMsg(acc *Account, subject []byte) *Msg {
	m := p.PushFrame()
	m.Account, m.Subject = acc, subject
	m.SetContent(nil, nil)
	return m
}

// keepDropExample stores the subject, sender and receiver of a dropped message in the ledger l, for diagnostics. It
// does so only if l needs a new example of a drop with the reason r.
func (p *Publisher) keepDropExample(l *drops.Ledger, subject []byte, r drops.Reason, to *Conn) {
	if now := p.batchStartNanos(); l.WantsExample(r, now) {
		l.KeepExample(r, &drops.Record{Time: time.Unix(0, now).UTC(), Subject: string(subject), From: p.conn.DescribeForDrop(), To: to.DescribeForDrop()})
	}
}

// DescribeForDrop describes c as the sender or receiver in an example of a dropped message. It returns nil if c is nil.
func (c *Conn) DescribeForDrop() *drops.Party {
	if c == nil {
		return nil
	}
	party := &drops.Party{Kind: c.Kind().String(), ID: c.id, Name: c.Name()}
	if g := c.Grant(); g != nil && c.Kind().IsClient() {
		party.User = cmp.Or(g.UserName, g.User)
	}
	return party
}

// countRefusedDelivery counts a message that was not delivered to a connection. The why argument is a
// trace.NotDelivered reason.
func (p *Publisher) countRefusedDelivery(m *Msg, why string, to *Conn) {
	if why == NoMatch {
		return
	}
	r := drops.ReasonFromTrace(why)
	// The server's own API requests are meant for one JetStream domain, and a denied copy is counted with its original.
	isOwnRequest := m.From.IsInternalAccountClient() && m.Trace == nil && subject.HasPrefix(m.Subject, apiPrefix)
	isDenied := r == drops.PublishDenied || why == trace.NotDeliveredSubscriptionDenied
	if isDenied && to.Kind().IsLeafnode() && (isOwnRequest || m.intent == IntentState) {
		return
	}
	if r == drops.ClientClosed && to.Kind().IsLink() {
		r = drops.LinkDown
	}
	if r == drops.LinkLimit {
		to.warnLinkLimit(m.Account, "message", string(m.Subject), why)
	}
	p.RecordDrop(m, r, to)
}

// dropNoInterest counts a message that has no receiver. It is called only if the message was not counted as dropped for
// another reason. The server's own messages, such as events, are not counted.
func (p *Publisher) dropNoInterest(m *Msg) {
	if p.uncounted == m {
		if !p.dropIfLeaderless(m) {
			p.uncounted = nil
		}
		return
	}
	if (!m.From.IsClient() && !m.From.IsLink()) || isForwardedServerEvent(m.From, m.Account, m.Subject) || p.dropIfLeaderless(m) || m.IsTraceOnly() {
		return
	}
	if subject.HasPrefix(m.Subject, ackPrefix) {
		p.noticeDrop(m, drops.NoInterest, nil)
	}
	m.recordDrop(drops.NoInterest, nil)
	p.dropCount++
	st := &p.accountStateFor(m.Account).stats
	if st.noInterest++; st.noInterest == 1 {
		p.keepDropExample(m.Account.ensureDropLedger(), m.Subject, drops.NoInterest, nil)
	}
}

// isForwardedServerEvent reports whether a message is an event, a watch result or a message about state that another
// server has published. Such messages keep arriving for a moment after their last subscriber has left.
func isForwardedServerEvent(from Kind, acc *Account, subj []byte) bool {
	switch {
	case !from.IsLink():
		return false
	case IsStateSubject(subj):
		return true
	case !acc.IsSystem():
		return false
	}
	return subject.HasPrefix(subj, "$SYS.TRACE.") || subject.HasPrefix(subj, "$SYS.SERVER.") || subject.HasPrefix(subj, "$SYS.ACCOUNT.")
}

// countUnsentAsDropped counts a drop for each message that was still queued when the connection closed. If a block was
// only partly written, all its messages count as dropped.
func (c *Conn) countUnsentAsDropped(reason protocol.CloseReason) {
	o := &c.outbound
	o.mu.Lock()
	lost := o.sent.Msgs - o.writtenMsgs
	o.mu.Unlock()
	if lost <= 0 {
		return
	}
	why := drops.ClientClosed
	switch {
	case reason == protocol.SlowConsumerPendingBytes || reason == protocol.SlowConsumerWriteDeadline:
		why = drops.SlowConsumer
	case c.Kind().IsLink():
		why = drops.LinkDown
	}
	l := c.broker.drops
	if acc := c.Account(); acc != nil {
		l = acc.ensureDropLedger()
	}
	l.Add(why, lost)
	if now := time.Now(); l.WantsExample(why, now.UnixNano()) {
		l.KeepExample(why, &drops.Record{Time: now.UTC(), Messages: lost, To: c.DescribeForDrop()})
	}
}
