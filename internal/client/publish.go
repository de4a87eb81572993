package client

// This file is on the hot path of message handling.

import (
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// publish processes PUB and HPUB.
//
// A client in pedantic mode is first sent an error if the subject that it published to is invalid. [P-10]
//
// Tracing starts before the remaining checks, so that a refused publish is traced too. If the message names a trace
// destination that the client may not publish to, the message is discarded and is not counted as received. [T-53]
func (c *Conn) publish(op protocol.Op, p *protocol.Parser) error {
	if c.pedantic && !subject.ValidLiteral(p.Subject) {
		c.conn.ReplyErr(protocol.ErrInvalidPublishSubject)
	}
	pub := c.conn.Publisher()
	acc := c.conn.Account()
	m := pub.PushFrame()
	m.Account = acc
	m.Subject = p.Subject
	m.Reply = p.Reply
	m.Wire, m.SizeText = p.Wire, p.SizeText
	if op == protocol.OpHPub && p.HdrLen > 0 {
		m.HdrLen, m.HdrText = p.HdrLen, p.HdrText
	}
	if c.conn.ServeFindRequest(m) {
		c.replyOK()
		pub.PopFrame()
		return nil
	}
	if acc.MayBeWatched(m.Subject) {
		c.conn.RecordIfWatched(m)
	}
	// This repeats Msg.WantsTrace, which is too large to be inlined.
	wantsTrace := m.HdrLen > 0 && (trace.Wanted(m.Header(), acc.Tracing() != nil) || acc.HasTraceViewHeader(m.Header()))
	if wantsTrace && !c.startTrace(m) {
		pub.PopFrame()
		return nil
	}
	err := c.publishMsg(pub, m)
	if err == nil && !c.verbose && !c.pedantic {
		pub.StartBurst(m, p.Lead())
	}
	pub.PopFrame()
	return err
}

// publishMsg applies the account's mappings to m, checks the client's permissions, and delivers m.
func (c *Conn) publishMsg(pub *core.Publisher, m *core.Msg) error {
	pub.CountReceived(m.Account, m.Size())
	if m.Account.Mappings() != nil && !pub.ApplySubjectMappings(m) {
		pub.CountRefused(m)
		c.replyOK()
		return nil
	}
	if e := pub.CheckClientMsg(m); e != nil {
		pub.RecordDrop(m, drops.PublishDenied, nil)
		pub.CountRefused(m)
		return e
	}
	c.replyOK()
	if c.conn.RecordOrIntercept(m) {
		pub.CountSent(m, false)
		return nil
	}
	pub.AwaitHolds(m)
	delivered := pub.Publish(m)
	pub.CountSent(m, !delivered)
	if !delivered && len(m.Reply) > 0 {
		c.conn.ForgetRequest(m)
		if c.noResponders {
			c.sendNoResponders(m)
		}
	}
	return nil
}
