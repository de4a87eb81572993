package gateway

import (
	"bytes"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

var serviceReplyPrefix = []byte(protocol.ServiceReplyPrefix)

// ForwardReply sends a response one hop closer to the requester, whose cluster and server are named in the prefix of
// the response's subject. From the responder's cluster the response goes over a gateway to the requester's cluster, and
// from there over a route to the requester's server. That server delivers it to the subscribers of the original reply
// subject. [gateway.md 8.3]
func (m *Manager) ForwardReply(p *core.Publisher, msg *core.Msg) bool {
	cluster, server, plain := core.SplitGatewayReply(msg.Subject)
	home := string(cluster) == m.clusterHash
	switch far := msg.From.IsRoute() || msg.From.IsGateway(); {
	case !home && far:
		return false // [G-29]
	case !home:
		return m.sendToRequesterCluster(p, msg, string(cluster))
	}
	if string(server) != m.serverHash && !msg.From.IsRoute() {
		if c := m.deps.RouteTo(string(server)); c != nil {
			return p.ForwardTo(c, msg, nil) // [G-28]
		}
	}
	return m.deliverReply(p, msg, plain)
}

// sendToRequesterCluster sends a response to the requester's cluster, whether or not that cluster has announced
// interest in it. The response may have a reply subject of its own, for example if it is a JetStream acknowledgement
// that requests confirmation. [G-26] [G-27]
func (m *Manager) sendToRequesterCluster(p *core.Publisher, msg *core.Msg, cluster string) (delivered bool) {
	for _, c := range *m.outbound.Load() {
		if c.remote.hash == cluster {
			return p.ForwardTo(c.conn, msg, m.mappedReply(p, msg))
		}
	}
	return false
}

// deliverReply delivers a response to the subscribers of the original reply subject, which is given in the plain
// argument. The response does not name the queue groups that it is for. So every matching queue group receives it once,
// in this cluster or in another. [G-23] [G-30]
func (m *Manager) deliverReply(p *core.Publisher, msg *core.Msg, plain []byte) bool {
	n := p.PushFrameCopy(msg)
	if n == nil {
		return false
	}
	n.Subject = plain
	n.From = core.KindGateway
	n.QueuesOnly = false
	n.ToGateways = !bytes.HasPrefix(plain, serviceReplyPrefix)
	p.RecordWrittenPosition(n)
	delivered := p.Publish(n)
	p.PopFrame()
	return delivered
}
