package server

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/monitor/system"
	"github.com/midge-nats/midge/jetstream"
	"github.com/midge-nats/midge/jetstream/api"
)

// Among servers with JetStream that are not clustered, only one serves streams; jetstream decides which. This
// file discovers the other servers, at the start and from their statistics.

// seekDuration is how long a server without streams waits at its start for another
// server that serves some, before it serves streams itself.
const seekDuration = 500 * time.Millisecond

// linked reports whether there may be other servers in the system.
func linked(opts *Options) bool {
	return opts.Cluster.Port != 0 || opts.Gateway.Name != "" || opts.LeafNode.Port != 0 || len(opts.LeafNode.Remotes) > 0
}

// solicits reports whether this server connects to others of its system.
func solicits(opts *Options) bool {
	return len(opts.Routes) > 0 || len(opts.Gateway.Gateways) > 0 ||
		slices.ContainsFunc(opts.LeafNode.Remotes, func(r *conf.RemoteLeafOpts) bool { return r.LocalAccount == opts.SystemAccount })
}

// recallStreams serves streams if this server did so before, or if there are no other
// servers. Otherwise it returns wait: the caller calls seekStreams when links are up.
func (s *Server) recallStreams(opts *Options) (wait bool, err error) {
	if s.jetstream.Load() == nil {
		return false, nil
	}
	if err := s.findStoreDir(opts); err != nil {
		return false, err
	}
	switch s.jetstream.Load().Standby().InitialRole(!linked(opts)) {
	case jetstream.RoleStandby:
		s.broker.SetServer(s.serverBlock(opts))
		return false, nil
	case jetstream.RoleUndecided:
		if solicits(opts) {
			return true, nil
		}
	}
	return false, s.migrateStreams(opts)
}

// seekStreams serves streams unless another server announces that it does.
func (s *Server) seekStreams(opts *Options) error {
	timer := time.NewTimer(seekDuration)
	defer timer.Stop()
	select {
	case <-timer.C:
		return s.migrateStreams(opts)
	case <-s.jetstream.Load().Standby().Replaced():
	case <-s.stopping:
	}
	return nil
}

// replaceNATSServers waits on standby until the last nats-server with JetStream is gone, and then serves
// streams: that is how a cluster is replaced server by server.
func (s *Server) replaceNATSServers(e *jetstream.Engine) {
	select {
	case <-s.ready: // the engine has finished starting
	case <-s.stopping:
		return
	}
	tick := time.NewTicker(seekDuration)
	defer tick.Stop()
	for quiet := 0; quiet < 2; {
		select {
		case <-tick.C:
		case <-s.stopping:
			return
		}
		quiet++
		if slices.ContainsFunc(s.system.Peers(), func(p system.Peer) bool { return p.Foreign && p.Domain == s.getOpts().JetStreamDomain }) {
			quiet = 0
		}
	}
	s.reloadMu.Lock() // which may switch streams off
	defer s.reloadMu.Unlock()
	if s.jetstream.Load() != e {
		return
	}
	s.log.Noticef("JetStream: the last nats-server with streams is gone, this server takes over")
	opts := s.getOpts()
	next := s.newJetStream(opts)
	next.Standby().Forget()
	s.jetstream.Store(next)
	next.EnableAll(e)
	s.broker.SetServer(s.serverBlock(opts))
	if err := s.migrateStreams(opts); err != nil {
		s.log.Errorf("JetStream: %v", err)
	}
}

// isStandby reports whether this server has JetStream on, but another one serves the streams.
func (s *Server) isStandby() bool {
	e := s.jetstream.Load()
	return e != nil && e.Standby().StandsBy()
}

// member implements system.Server, for the exchange with other servers.
type member struct{ *Server }

// Claim implements system.Server.
func (m member) Claim() *api.Claim {
	if e := m.jetstream.Load(); e != nil {
		return e.Standby().Claim()
	}
	return nil
}

// SendLameDuck implements system.Server.
func (m member) SendLameDuck(id uint64) bool {
	return m.clients.SendLameDuck(id) || m.web != nil && m.web.clients.SendLameDuck(id)
}

// ServerSeen implements system.Server: if another server of the same domain leads, this one
// stops serving streams.
func (m member) ServerSeen(name, domain string, c *api.Claim) {
	e := m.jetstream.Load()
	if e == nil || domain != m.getOpts().JetStreamDomain || !e.Standby().NoteClaim(name, c) {
		return
	}
	m.broker.SetServer(m.serverBlock(m.getOpts()))
	m.goroutines.Go("jetstream stand by", func() {
		e.Stop()
		m.system.PublishStatsz()
		if sharesStreams(m.getOpts()) {
			m.replaceNATSServers(e)
		}
	})
}
