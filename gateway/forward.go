package gateway

// Hot path.

import (
	"slices"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/base/token"
)

// AddTargets adds each other cluster with interest in a message to its targets, the nearest first.
// A queue group is served once: here if it has members here, otherwise by the nearest cluster that
// has some. [G-23] [gateway.md 6]
func (m *Manager) AddTargets(p *core.Publisher, msg *core.Msg, served []string) {
	list := *m.outbound.Load()
	if len(list) == 0 {
		return
	}
	known := matchCacheOf(p, msg.Account)
	var names [8]string
	assigned := names[:0] // queue groups, one cluster after the other
	var reply []byte      // as other clusters get it
	wanted := false
	for _, c := range list {
		plain, groups := known.match(c, msg.Account.Name(), msg.Subject)
		already := len(assigned)
		for i := range groups {
			name := groups[i].Name
			if slices.Contains(served, name) || slices.Contains(assigned, name) || msg.QueuesOnly && !core.HasName(msg.Queues, name) {
				continue
			}
			assigned = append(assigned, name)
		}
		queues := assigned[already:]
		if !plain && len(queues) == 0 {
			continue
		}
		if !wanted {
			wanted, reply = true, m.mappedReply(p, msg)
		}
		p.AddTarget(c.conn, reply, queues)
	}
}

// mappedReply returns the reply subject that other clusters get for a message, nil if it is
// unchanged. If the subscription to the reply is recent, other clusters may not know it yet, so the
// mapped subject names this server. [G-26]
func (m *Manager) mappedReply(p *core.Publisher, msg *core.Msg) []byte {
	if len(msg.Reply) == 0 || core.IsGatewayReply(msg.Reply) || !p.HasRecentSubscription(msg.Account, msg.Reply, core.GatewayReplyLifetime) {
		return nil
	}
	return append([]byte(m.prefix), msg.Reply...)
}

// Hash returns the short name of a cluster or of a server in mapped replies. [G-25]
func Hash(name string) string { return token.ShortName(name, 6) }
