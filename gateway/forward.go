package gateway

// This file is on the hot path of message handling.

import (
	"slices"

	"github.com/midge-nats/midge/internal/base/token"
	"github.com/midge-nats/midge/internal/core"
)

// AddTargets adds each remote cluster that has interest in a message to the message's delivery targets, nearest
// cluster first. Each queue group receives the message only once: in this cluster if it has members here, and
// otherwise in the nearest cluster that has members. [G-23] [gateway.md 6]
func (m *Manager) AddTargets(p *core.Publisher, msg *core.Msg, served []string) {
	list := *m.outbound.Load()
	if len(list) == 0 {
		return
	}
	known := matchCacheOf(p, msg.Account)
	var names [8]string
	assigned := names[:0] // queue groups that have been assigned to a cluster, nearest cluster first
	var reply []byte      // the reply subject that other clusters receive
	wanted := false
	for _, c := range list {
		plain, groups := known.match(c, msg.Account.Name(), msg.Subject)
		if prefix := msg.ServerInterestPrefix(); prefix != nil && (plain || len(groups) > 0) {
			plain, groups = known.matchServers(c, msg.Subject, prefix)
		}
		if msg.IsHandover() {
			// A cluster without envelopes would repeat the message to its plain subscriptions. That is still better
			// than losing one that another server has given up.
			if plain && !c.conn.PeerIsMidge() && !msg.From.IsLink() {
				continue
			}
			plain = false
		}
		already := len(assigned)
		for i := range groups {
			name := groups[i].Name
			isTaken := slices.Contains(served, name) || slices.Contains(assigned, name)
			if isTaken || (msg.QueuesOnly && !core.ContainsQueue(msg.Queues, name)) {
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

// mappedReply returns the reply subject to send to other clusters with a message, or nil if the reply subject stays
// unchanged. If the subscription to the reply subject is recent, other clusters may not have learned of it yet. The
// reply subject then gets a prefix that routes the response back to this server. [G-26]
func (m *Manager) mappedReply(p *core.Publisher, msg *core.Msg) []byte {
	if len(msg.Reply) == 0 || core.IsGatewayReply(msg.Reply) || !p.HasRecentSubscription(msg.Account, msg.Reply, core.GatewayReplyLifetime) {
		return nil
	}
	return append([]byte(m.replyPrefix), msg.Reply...)
}

// HashName returns the short hash that identifies a cluster or a server in mapped reply subjects. [G-25]
func HashName(name string) string { return token.HashName(name, 6) }
