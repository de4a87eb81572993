package gateway

// This file is on the hot path of message handling.

import (
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
)

// StartTrace decides whether this server traces a message received from the gateway, and reports whether to go on
// processing the message.
func (c *Conn) StartTrace(m *core.Msg, p *protocol.Parser) (process bool) {
	return c.conn.StartTrace(m, core.TraceOptions{Account: string(p.Account), MayTrace: func(dest string) bool {
		return c.AllowsTraceDest(m.Account, dest)
	}})
}

// AllowsTraceDest reports whether the other cluster may have trace messages published on dest in acc.
func (c *Conn) AllowsTraceDest(acc *core.Account, dest string) bool {
	return !link.IsForbiddenTraceDest(dest, acc, c.manager.deps.SystemAccount())
}

// Admit accepts every message whose account exists on this server. If the account does not exist, Admit notifies the
// other cluster with A-, once for each account. [G-19]
func (c *Conn) Admit(m *core.Msg, p *protocol.Parser) (publish bool, err error) {
	if m.Account == nil && c.sentAccounts.markReportedUnknown(string(p.Account)) {
		c.conn.Reply(protocol.AppendAccountUnsub(nil, string(p.Account)))
	}
	return m.Account != nil, nil
}
