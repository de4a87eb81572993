package gateway

import (
	"bytes"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/protocol"
)

var serviceReplyPrefix = []byte(protocol.ServiceReplyPrefix)

// ForwardReply forwards a response that is addressed to a mapped reply subject by one hop. From the responder's
// cluster it goes over a gateway to the requester's cluster, and from there over a route to the requester's server.
// That server delivers it to the subscribers of the original reply subject. [gateway.md 8.3]
func (m *Manager) ForwardReply(p *core.Publisher, msg *core.Msg) bool {
	cluster, server, plain := core.SplitGatewayReply(msg.Subject)
	home := string(cluster) == m.clusterHash
	switch far := msg.From.IsRoute() || msg.From.IsGateway(); {
	case !home && far:
		return false // [G-29]
	case !home:
		return m.sendToOrigin(p, msg, string(cluster))
	}
	if string(server) != m.serverHash && !msg.From.IsRoute() {
		if c := m.deps.RouteTo(string(server)); c != nil {
			return p.ForwardTo(c, msg, nil) // [G-28]
		}
	}
	return m.deliverReply(p, msg, plain)
}

// sendToOrigin sends a response to the requester's cluster, whether or not that cluster has announced interest in it.
// The response may have a reply subject of its own, as a JetStream acknowledgement that requests confirmation does.
// [G-26] [G-27]
func (m *Manager) sendToOrigin(p *core.Publisher, msg *core.Msg, cluster string) (delivered bool) {
	for _, c := range *m.outbound.Load() {
		if c.remote.hash == cluster {
			return p.ForwardTo(c.conn, msg, m.mappedReply(p, msg))
		}
	}
	return false
}

// deliverReply delivers a response under plain, the original reply subject. Such a response carries no list of queue
// groups, so one member of every matching queue group receives it, in this cluster or in another. [G-23] [G-30]
func (m *Manager) deliverReply(p *core.Publisher, msg *core.Msg, plain []byte) bool {
	n := p.PushCopy(msg)
	if n == nil {
		return false
	}
	n.Subject, n.From, n.QueuesOnly = plain, core.KindGateway, false
	n.ToGateways = !bytes.HasPrefix(plain, serviceReplyPrefix)
	p.RecordWrittenPosition(n)
	delivered := p.Publish(n)
	p.Pop()
	return delivered
}
