package server

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/monitor/system"
	"github.com/midge-nats/midge/jetstream"
	"github.com/midge-nats/midge/jetstream/api"
)

// If several connected servers have JetStream enabled but do not form a JetStream cluster, only one of them serves
// streams and the others are on standby. Package jetstream decides which one serves. This file discovers the other
// servers, at startup and from the statistics that they publish.

// standbyDiscoveryTimeout is how long a server without stored streams waits at startup to learn whether another server
// already serves streams. If none does, the server starts serving streams itself.
const standbyDiscoveryTimeout = 500 * time.Millisecond

// hasLinks reports whether the options configure routes, gateways or leafnodes, so that there may be other servers.
func hasLinks(opts *Options) bool {
	return opts.Cluster.Port != 0 || opts.Gateway.Name != "" || opts.LeafNode.Port != 0 || len(opts.LeafNode.Remotes) > 0
}

// dialsOtherServers reports whether this server dials other servers that share its system account: over routes, over
// gateways, or over a leafnode connection of the system account.
func dialsOtherServers(opts *Options) bool {
	return len(opts.Routes) > 0 || len(opts.Gateway.Gateways) > 0 ||
		slices.ContainsFunc(opts.LeafNode.Remotes, func(r *conf.RemoteLeafOpts) bool { return r.LocalAccount == opts.SystemAccount })
}

// resumeJetStreamOrStandby decides from the state of the previous run whether this server serves streams, and starts
// JetStream if it does. A server that was on standby stays on standby. If the role is undecided and this server dials
// other servers, it returns wait = true, and the caller must call startJetStreamUnlessStandby once the links are
// started.
func (s *Server) resumeJetStreamOrStandby(opts *Options) (wait bool, err error) {
	e := s.jetstream.Load()
	if e == nil {
		return false, nil
	}
	switch e.Standby().InitialRole(!hasLinks(opts)) {
	case jetstream.RoleStandby:
		s.broker.SetTraceServerInfo(s.describeServer(opts))
		return false, nil
	case jetstream.RoleUndecided:
		// A clustered server in a test sandbox need not wait. It would wait only to discover nats-server peers, and a
		// sandbox has none.
		if dialsOtherServers(opts) && !(s.isInSandbox() && isJetStreamClustered(opts)) {
			return true, nil
		}
	}
	return false, s.migrateAndStartJetStream(opts)
}

// startJetStreamUnlessStandby starts JetStream after standbyDiscoveryTimeout. If another server announces during that
// time that it serves streams, this server goes on standby instead.
func (s *Server) startJetStreamUnlessStandby(opts *Options) error {
	e := s.jetstream.Load()
	if e == nil {
		return nil // a reload has disabled JetStream while the server was starting
	}
	timer := time.NewTimer(standbyDiscoveryTimeout)
	defer timer.Stop()
	select {
	case <-timer.C:
		return s.migrateAndStartJetStream(opts)
	case <-e.Standby().Demoted():
	case <-s.stopping:
	}
	return nil
}

// standByUntilNATSServersLeave waits on standby until the last nats-server with JetStream in this domain has left, and
// then starts serving streams. This allows a nats-server cluster to be replaced one server at a time.
func (s *Server) standByUntilNATSServersLeave(e *jetstream.Engine) {
	select {
	case <-s.ready: // the engine has finished starting
	case <-s.stopping:
		return
	}
	tick := time.NewTicker(standbyDiscoveryTimeout)
	defer tick.Stop()
	for quiet := 0; quiet < 2; {
		select {
		case <-tick.C:
		case <-s.stopping:
			return
		}
		quiet++
		if slices.ContainsFunc(s.system.Peers(), func(p system.Peer) bool { return p.IsNATSServer && p.Domain == s.getOpts().JetStreamDomain }) {
			quiet = 0
		}
	}
	// Block reloads, because a reload may disable JetStream.
	s.reloadMu.Lock()
	defer s.reloadMu.Unlock()
	if s.jetstream.Load() != e {
		return
	}
	s.log.Noticef("JetStream: the last nats-server with streams is gone, this server serves streams now")
	opts := s.getOpts()
	next := s.newJetStream(opts)
	next.Standby().ClearSavedState()
	s.jetstream.Store(next)
	next.EnableSameAccountsAs(e)
	s.broker.SetTraceServerInfo(s.describeServer(opts))
	if err := s.migrateAndStartJetStream(opts); err != nil {
		s.log.Errorf("JetStream: %v", err)
	}
}

// isStandby reports whether this server has JetStream enabled, but another server serves the streams.
func (s *Server) isStandby() bool {
	e := s.jetstream.Load()
	return e != nil && e.Standby().IsStandingBy()
}

// systemAdapter adapts Server to system.Server, the interface through which the system account's services exchange
// state with other servers.
type systemAdapter struct{ *Server }

// Claim implements system.Server. It returns this server's announcement that it serves streams, or nil if it serves
// none.
func (m systemAdapter) Claim() *api.Claim {
	if e := m.jetstream.Load(); e != nil {
		return e.Standby().OwnLeaderClaim()
	}
	return nil
}

// SendLameDuck implements system.Server. It sends a lame duck notice to the client with the given id, and reports
// whether that client is connected to this server.
func (m systemAdapter) SendLameDuck(id uint64) bool {
	return m.clients.SendLameDuck(id) || (m.webSocket != nil && m.webSocket.clients.SendLameDuck(id))
}

// ServerSeen implements system.Server. The argument c is the other server's claim to serve streams. If that server is
// in the same JetStream domain and its claim takes precedence, this server stops serving streams and goes on standby.
func (m systemAdapter) ServerSeen(name, domain string, c *api.Claim) {
	e := m.jetstream.Load()
	if e == nil || domain != m.getOpts().JetStreamDomain || !e.Standby().HandleLeaderClaim(name, c) {
		return
	}
	m.broker.SetTraceServerInfo(m.describeServer(m.getOpts()))
	m.goroutines.Go("jetstream stand by", func() {
		e.Stop()
		m.system.PublishStatsz()
		if isJetStreamClustered(m.getOpts()) {
			m.standByUntilNATSServersLeave(e)
		}
	})
}
