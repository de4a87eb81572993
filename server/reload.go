package server

import (
	"errors"
	"runtime"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/gateway"
	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/internal/auth/operator"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/leafnode"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/route"
)

// Reload reads the configuration file again and applies the changes. If any change is not allowed, it applies none.
// [C-17] [C-18]
func (s *Server) Reload() error { return s.withReloadLock(s.reload) }

// ReloadOptions is like Reload, but takes the new options as an argument instead of reading the configuration file.
// They must be a modified copy of the options that the server was created with. A port that was configured as -1 may be
// given as the port that the server chose.
func (s *Server) ReloadOptions(next *Options) error {
	return s.withReloadLock(func(old *Options) error {
		own := *next
		s.resetAutoAssignedOptions(old, &own)
		return s.replaceOptions(old, &own)
	})
}

// withReloadLock calls reload with the current options while holding reloadMu, and logs any error that reload returns.
func (s *Server) withReloadLock(reload func(old *Options) error) error {
	s.reloadMu.Lock()
	defer s.reloadMu.Unlock()
	err := reload(s.getOpts())
	if err != nil {
		s.log.Errorf("Failed to reload server configuration: %v", err)
	}
	return err
}

// reload rereads the configuration file that the old options came from, and applies it.
func (s *Server) reload(old *Options) error {
	if old.ConfigFile == "" {
		return errors.New("can only reload config when a file is provided using -c or --config")
	}
	next, report, err := old.Reread()
	if err != nil {
		return err
	}
	for _, w := range report.Warnings {
		s.log.Warnf("%v", w)
	}
	if old.Override != nil {
		if err := old.Override(next); err != nil {
			return err
		}
		next.Override = old.Override
	}
	return s.replaceOptions(old, next)
}

// replaceOptions switches the server from the options in old to those in next. It validates the new options completely
// before it changes anything.
func (s *Server) replaceOptions(old, next *Options) error {
	trust, err := loadTrustedOperators(next)
	if err != nil {
		return err
	}
	next.SetDefaults()
	s.resolveDefaultStoreDir(next)
	if err := next.Validate(); err != nil {
		return err
	}
	changes, err := conf.Diff(old, next)
	if err != nil {
		return err
	}
	if err := s.checkOperatorReload(next, trust); err != nil {
		return err
	}
	st, err := s.compileAccounts(next)
	if err != nil {
		return err
	}
	st.removed = s.listRemovedAccounts(old, st)
	policies, err := s.compilePolicies(next)
	if err != nil {
		return err
	}
	// This replaces the TLS configurations in next, so it must come before anything that uses them.
	ocsp, err := s.prepareOCSPReload(next)
	if err != nil {
		return err
	}
	links, err := newLinkSettings(next)
	if err != nil {
		return err
	}
	export, err := s.prepareSpanExport(next)
	if err != nil {
		return err
	}
	if err := s.toggleJetStream(old, next); err != nil {
		return err
	}
	s.revocation.Apply(ocsp)
	s.applyOptions(old, next, st, policies, links, trust)
	export()
	s.logUnusedOptions(next)
	s.logTraceDomainNotices()
	for _, line := range changes.Lines {
		s.log.Noticef("%s", line)
	}
	s.log.Noticef("Reloaded server configuration (%s)", next.Digest)
	return nil
}

// applyOptions applies options that have already been validated. If a step fails, it logs the error and continues
// with the remaining steps.
func (s *Server) applyOptions(old, next *Options, st *compiledAccounts, policies *auth.Policies, links linkSettings, trust *operator.Trust) {
	s.options.Store(next)
	s.optionsLoadedAt.Store(new(time.Now()))
	s.applyTracePolicy()
	s.broker.SetLogins(configuredLogins(next))
	s.endHistoriesOfMissing(next, old) // a removed account may have had drops since, as its connections closed
	s.broker.SetNoStall(next.NoFastProducerStall)
	s.broker.SetSizeLimits(int64(next.MaxPayload), int(next.MaxControlLine))
	// An account loses JetStream before its users get new rights, and gains it after they have lost old ones.
	s.disableJetStream(next)
	err := s.applyAccounts(st, func() []core.GrantChange {
		s.auth.Apply(policies)
		grants := s.reviewLogins(policies) // first, so that the users who have to leave do not count against the limits
		st.applyLimits()
		s.applyListenerSettings(next, policies)
		s.applyLinkSettings(links)
		s.closeUntrustedConns(old, next)
		return grants
	})
	if err != nil {
		s.log.Errorf("Reload: %v", err)
	}
	if err := s.reloadHistoryLocked(next); err != nil {
		s.log.Errorf("Reload: %v", err)
	}
	s.reloadJetStreamCapacity(next)
	if err := s.enableJetStream(next); err != nil {
		s.log.Errorf("Reload: %v", err)
	}
	if s.system != nil {
		s.broker.SetTraceServerInfo(s.describeServer(next))
		if hasLinks(next) {
			if err := s.system.WatchServers(); err != nil {
				s.log.Errorf("Reload: %v", err)
			}
		}
	}
	s.reloadOperatorMode(old, next, trust)
	s.reloadSentinelAndResolverTLS(next)
	s.endHistoriesOfMissing(old, next)
	s.applyFlows(next, flows.MarkReload)
	if old.ProfBlockRate != next.ProfBlockRate {
		runtime.SetBlockProfileRate(next.ProfBlockRate)
	}
	s.closeExcessClients(next.MaxConn)
	s.reconfigureLog(old, next)
	s.updatePidAndPortsFiles(old, next)
	if old.ClientAdvertise != next.ClientAdvertise {
		s.sendInfoToClients()
	}
}

// applyListenerSettings applies the options of the listeners for clients, also to their open connections.
func (s *Server) applyListenerSettings(next *Options, policies *auth.Policies) {
	s.clients.Apply(clientSettings(next, policies.Client))
	s.reloadWebSocket(next, policies.WebSocket)
	if s.mqtt != nil {
		s.mqtt.Apply(s.mqttSettings(next))
	}
}

// linkSettings holds the settings for routes, gateways and leafnodes that are derived from the options.
type linkSettings struct {
	routes    *route.Settings
	gateways  *gateway.Settings
	leafnodes *leafnode.Settings
}

func newLinkSettings(opts *Options) (l linkSettings, err error) {
	l.gateways = gatewaySettings(opts)
	l.routes, err = routeSettings(opts)
	if err != nil {
		return l, err
	}
	l.leafnodes, err = leafSettings(opts)
	return l, err
}

func (s *Server) applyLinkSettings(l linkSettings) {
	if s.routes != nil {
		s.routes.Apply(l.routes)
	}
	if s.gateways != nil {
		s.gateways.Apply(l.gateways)
	}
	s.leafnodes.Apply(l.leafnodes)
}

// closeExcessClients closes the clients that exceed max_connections after a reload has lowered it. [C-18]
func (s *Server) closeExcessClients(limit int) {
	over := s.NumClients() - max(limit, 0)
	if over <= 0 {
		return
	}
	closed := 0
	s.broker.EachConn(func(c *core.Conn) bool {
		if c.Kind().IsClient() && closed < over {
			c.Fail(protocol.ErrMaxConnections)
			closed++
		}
		return closed < over
	})
	s.log.Noticef("Closed %d connections to fall within max_connections", closed)
}

// reconfigureLog applies changes to the log levels and the log destination. A logger that was installed with
// SetLogger is kept. Its levels are kept too, unless the reload changes the configured levels.
func (s *Server) reconfigureLog(old, next *Options) {
	s.mu.Lock()
	custom := s.hasCustomLogger
	if old.Debug != next.Debug || old.Trace != next.Trace || old.TraceVerbose != next.TraceVerbose {
		s.logLevels = nil
	}
	s.mu.Unlock()
	moved := old.LogFile != next.LogFile || old.Syslog != next.Syslog || old.RemoteSyslog != next.RemoteSyslog
	reformatted := old.Logtime != next.Logtime || old.LogtimeUTC != next.LogtimeUTC || old.LogJSON != next.LogJSON
	if (moved || reformatted) && !custom && !next.NoLog {
		s.closeLog()
		s.ConfigureLogger()
	}
	s.applyLogLevels()
}

// updatePidAndPortsFiles rewrites the pid and ports files if their paths have changed.
func (s *Server) updatePidAndPortsFiles(old, next *Options) {
	if old.PidFile != next.PidFile {
		if err := writePidFile(next.PidFile); err != nil {
			s.log.Errorf("%v", err)
		}
	}
	if old.PortsFileDir != next.PortsFileDir {
		s.removePortsFile(old.PortsFileDir)
		if err := s.writePortsFile(next); err != nil {
			s.log.Errorf("%v", err)
		}
	}
}

// configLoadTime returns when the current options were loaded.
func (s *Server) configLoadTime() time.Time { return *s.optionsLoadedAt.Load() }

// configDigest returns the digest of the configuration file, or "" if there is no such file.
func (s *Server) configDigest() string { return s.getOpts().Digest }
