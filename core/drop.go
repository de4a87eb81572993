package core

// Hot path for discarded messages only.

import (
	"cmp"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/protocol"
)

// Drops returns the ledger of the account's discarded messages, nil if there are none.
func (a *Account) Drops() *drops.Ledger { return a.drops.Load() }

// Drops returns the ledger of messages discarded without a known account, such as those
// queued for a link.
func (b *Broker) Drops() *drops.Ledger { return b.drops }

// DropExamples returns examples of discarded messages by account, "" for none, and reason.
func (b *Broker) DropExamples() map[string]map[string][]drops.Example {
	return b.dropExamples.ByAccount()
}

// Drop counts n discarded messages of the account where there is no publisher. example
// returns one of them; it is only called if an example is due.
func (a *Account) Drop(r drops.Reason, n int64, example func() drops.Example) {
	l := a.ledger()
	l.Add(r, n)
	if now := time.Now(); l.WantsExample(r, now.UnixNano()) {
		x := example()
		x.Time = now.UTC()
		l.Keep(r, &x)
	}
}

// ledger returns the account's ledger, created with the first discarded message: most
// accounts of a large server need none.
func (a *Account) ledger() *drops.Ledger {
	if l := a.drops.Load(); l != nil {
		return l
	}
	a.drops.CompareAndSwap(nil, drops.NewLedger(a.name, &a.broker.dropExamples))
	return a.drops.Load()
}

// Drop counts a discarded message, in its account if it has one. to is the intended
// receiver, nil for none in particular. A trace-only message is not meant to arrive: it
// counts only if its trace ends here.
func (p *Publisher) Drop(m *Msg, r drops.Reason, to *Conn) {
	if m.Trace != nil && m.Trace.Only() && r != drops.NoTraceSupport {
		return
	}
	p.dropped++
	l := p.broker.drops
	if m.Account != nil {
		l = m.Account.ledger()
	}
	l.Add(r, 1)
	p.keepDropExample(l, m.Subject, r, to)
}

// DropTooLarge counts a message that is larger than its sender may send, of which only the
// control line was read.
func (p *Publisher) DropTooLarge(acc *Account, subject []byte) {
	m := p.Push()
	m.Account, m.Subject = acc, subject
	p.Drop(m, drops.MaxPayload, nil)
	p.Pop()
}

// keepDropExample keeps a discarded message as an example if one is wanted.
func (p *Publisher) keepDropExample(l *drops.Ledger, subject []byte, r drops.Reason, to *Conn) {
	if now := p.batchStart(); l.WantsExample(r, now) {
		l.Keep(r, &drops.Example{Time: time.Unix(0, now).UTC(), Subject: string(subject), From: p.conn.party(), To: to.party()})
	}
}

// party describes the connection, nil for none, in an example.
func (c *Conn) party() *drops.Party {
	if c == nil {
		return nil
	}
	party := &drops.Party{Kind: c.Kind().String(), ID: c.id, Name: c.Name()}
	if g := c.Grant(); g != nil && c.Kind().IsClient() {
		party.User = cmp.Or(g.UserName, g.User)
	}
	return party
}

// dropRefused counts a message that was not delivered to a connection. why is a trace.NotDelivered
// reason.
func (p *Publisher) dropRefused(m *Msg, why string, to *Conn) {
	r := drops.OfTrace(why)
	if r == drops.ClientClosed && to.Kind().IsLink() {
		r = drops.LinkDown
	}
	if r == drops.LinkLimit {
		to.warnLeftOut(m.Account, "message", string(m.Subject), why)
	}
	p.Drop(m, r, to)
}

// dropUnwanted counts a message without any receiver, when no other reason has been counted.
// The server's own messages, such as events, do not count.
func (p *Publisher) dropUnwanted(m *Msg) {
	if !m.From.IsClient() && !m.From.IsLink() || p.dropLeaderless(m) || m.Trace != nil && m.Trace.Only() {
		return
	}
	p.dropped++
	st := &p.state(m.Account).stats
	if st.unwanted++; st.unwanted == 1 {
		p.keepDropExample(m.Account.ledger(), m.Subject, drops.NoInterest, nil)
	}
}

// countUnsent counts the messages that were queued for a connection and not written when it
// ended. If a block was partly written, all its messages count.
func (c *Conn) countUnsent(reason protocol.CloseReason) {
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
		l = acc.ledger()
	}
	l.Add(why, lost)
	if now := time.Now(); l.WantsExample(why, now.UnixNano()) {
		l.Keep(why, &drops.Example{Time: now.UTC(), Messages: lost, To: c.party()})
	}
}
