package client

import (
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

// sendNoResponders tells the client that its request m has no responders. The status message goes only to the client's
// own non-queue subscription for the reply subject, and does not count towards an auto-unsubscribe maximum. [P-12]
func (c *Conn) sendNoResponders(m *core.Msg) {
	for _, sub := range m.Account.Sublist().Match(m.Reply).Plain {
		if sub.Conn() == c.conn {
			if !c.conn.Publisher().InjectNoRespondersFault(sub, m) {
				c.conn.Reply(protocol.AppendNoRespondersMsg(nil, m.Subject, []byte(sub.SID()), m.Reply))
			}
			return
		}
	}
}
