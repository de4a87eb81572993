package route

// Hot path: this code runs for every message that arrives on a route.

import (
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
)

// accountName returns the name of the account that a protocol line applies to. Normally this is the name argument,
// which comes from the line. Lines on a dedicated connection omit the account, so there it is the connection's account.
//
func (c *Conn) accountName(name []byte) []byte {
	if c.dedicatedName != nil {
		return c.dedicatedName
	}
	return name
}

// accountOf returns the account that a protocol line applies to, or nil if the account does not exist on this server.
func (c *Conn) accountOf(name []byte) *core.Account {
	return c.accounts.Find(c.manager.deps.Broker, c.accountName(name))
}

// StartTrace starts tracing a message received from the route, if the message requests it. The route's import
// permissions must allow the trace destination. StartTrace reports whether to go on processing the message. [T-14]
func (c *Conn) StartTrace(m *core.Msg, p *protocol.Parser) (process bool) {
	return c.conn.StartTrace(m, core.TraceOptions{Account: string(p.Account) + c.dedicatedAccount, MayTrace: func(dest string) bool {
		return c.AllowsTraceDest(m.Account, dest)
	}})
}

// AllowsTraceDest reports whether the other server may have trace messages published on dest in acc.
func (c *Conn) AllowsTraceDest(acc *core.Account, dest string) bool {
	return !link.IsForbiddenTraceDest(dest, acc, c.manager.deps.SystemAccount()) && c.manager.settings().Import.MayPublish([]byte(dest))
}

// Admit accepts a message if its account exists on this server, and the import permission allows it.
func (c *Conn) Admit(m *core.Msg, _ *protocol.Parser) (publish bool, err error) {
	if m.Account != nil && !c.mayImport(m.Subject) {
		c.conn.Publisher().RecordDrop(m, drops.PublishDenied, nil)
		return false, nil
	}
	return m.Account != nil, nil
}
