package route

// Hot path.

import (
	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
)

// accountName returns the account that a control line is about. A connection that is
// dedicated to one does not name it.
func (c *Conn) accountName(name []byte) []byte {
	if c.dedicatedName != nil {
		return c.dedicatedName
	}
	return name
}

// accountOf returns the account that a control line is about, nil if there is none.
func (c *Conn) accountOf(name []byte) *core.Account {
	return c.accounts.Find(c.manager.deps.Broker, c.accountName(name))
}

// StartTrace decides whether a message is traced here. The route's permissions apply to the trace
// destination. [T-14]
func (c *Conn) StartTrace(m *core.Msg, p *protocol.Parser) (process bool) {
	return c.conn.StartTrace(m, core.TraceRules{Account: string(p.Account) + c.dedicated, MayTrace: func(dest string) bool {
		return !link.ReservedForTraces(dest, m.Account, c.manager.deps.System()) && c.manager.settings().Import.MayPublish([]byte(dest))
	}})
}

// Admit lets in every message of an account that is known here.
func (c *Conn) Admit(m *core.Msg, _ *protocol.Parser) (publish bool, err error) {
	return m.Account != nil, nil
}
