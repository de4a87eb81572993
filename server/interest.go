package server

import (
	"github.com/midge-nats/midge/internal/monitor"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
)

// linkInterest lists the interest sent and received over each link, for monitoring.
func (s *Server) linkInterest() []monitor.LinkInterest {
	return append(append(s.routeInterest(), s.gatewayInterest()...), s.leafInterest()...)
}

// routeInterest returns the interest exchanged with each other server of the cluster. There is one entry per server,
// however many route connections lead to it.
func (s *Server) routeInterest() (list []monitor.LinkInterest) {
	if s.routes == nil {
		return nil
	}
	byPeer := make(map[string]monitor.InterestSet)
	infos := make(map[string]*protocol.Info)
	for _, c := range s.routes.Conns() {
		name := c.Info().ServerName
		infos[name] = c.Info()
		if byPeer[name] == nil {
			byPeer[name] = make(monitor.InterestSet)
		}
		for _, sub := range c.Core().Subscriptions() {
			byPeer[name].Add(sub.Account().Name(), sub.Subject(), sub.Queue(), sub.Weight())
		}
	}
	for name, held := range byPeer {
		list = append(list, monitor.LinkInterest{Type: "route", Peer: name, Told: s.sentRouteInterest(infos[name]), Held: held})
	}
	return list
}

// sentRouteInterest returns the interest that the server with the given INFO should know of. This server withholds
// interest in what it may not import, and the peer discards interest in what it may not export. If both servers
// restrict such a subject, that is a rule of the cluster rather than a disagreement, so the subject is left out.
func (s *Server) sentRouteInterest(peer *protocol.Info) monitor.InterestSet {
	in, out := s.routes.Permissions()
	ownImport, ownExport := compileAnnouncedPermission(in), compileAnnouncedPermission(out)
	peerImport, peerExport := compileAnnouncedPermission(peer.Import), compileAnnouncedPermission(peer.Export)
	isClusterRule := func(subject string) bool {
		isWithheld, isDiscarded := !ownImport.MaySubscribe(subject, ""), !peerExport.MaySubscribe(subject, "")
		if isWithheld {
			return isDiscarded || !peerImport.MaySubscribe(subject, "")
		}
		return isDiscarded && !ownExport.MaySubscribe(subject, "")
	}
	set := make(monitor.InterestSet)
	for acc := range s.broker.Accounts() {
		s.routes.EachSentInterest(acc, func(i link.Interest, n int32) {
			if !isClusterRule(i.Subject) {
				set.Add(acc.Name(), i.Subject, i.Queue, n)
			}
		})
	}
	return set
}

// compileAnnouncedPermission compiles a permission from a route's INFO. The result is nil, which allows everything, if
// p is nil or invalid.
func compileAnnouncedPermission(p *protocol.SubjectPermission) *access.Permissions {
	if p == nil {
		return nil
	}
	compiled, _ := access.NewPermissions(access.Rules{SubscribeAllow: p.Allow, SubscribeDeny: p.Deny})
	return compiled
}

// gatewayInterest returns one entry for each gateway connection. The entry of an outbound connection holds the interest
// received from the other cluster. The entry of an inbound connection holds the interest sent to that cluster.
func (s *Server) gatewayInterest() (list []monitor.LinkInterest) {
	if s.gateways == nil {
		return nil
	}
	for _, c := range s.gateways.Outbound() {
		held := make(monitor.InterestSet)
		c.EachInterest(func(account, subject, queue string) { held.Add(account, subject, queue, 1) })
		list = append(list, monitor.LinkInterest{Type: "gateway", Peer: c.Info().ServerName, Held: held})
	}
	for _, c := range s.gateways.Inbound() {
		told := make(monitor.InterestSet)
		for acc := range s.broker.Accounts() {
			s.gateways.EachSentInterest(acc, func(i link.Interest) { told.Add(acc.Name(), i.Subject, i.Queue, 1) })
		}
		list = append(list, monitor.LinkInterest{Type: "gateway", Peer: c.Info().ServerName, Told: told})
	}
	return list
}

// leafInterest returns the interest sent and received on each leafnode connection, for monitoring. The accounts at the
// two ends may have different names, so the interest is listed under a label that names both.
func (s *Server) leafInterest() (list []monitor.LinkInterest) {
	for _, c := range s.leafnodes.Peers() {
		l := monitor.LinkInterest{Type: "leafnode", Peer: c.Core().Name(), Told: make(monitor.InterestSet), Held: make(monitor.InterestSet)}
		name := c.DescribeAccounts()
		c.EachSentInterest(func(i link.Interest, n int32) { l.Told.Add(name, i.Subject, i.Queue, n) })
		for _, sub := range c.Core().Subscriptions() {
			l.Held.Add(name, sub.Subject(), sub.Queue(), sub.Weight())
		}
		list = append(list, l)
	}
	return list
}
