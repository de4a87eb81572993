package server

import (
	"errors"
	"net"
	"time"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/monitor"
	"github.com/midge-nats/midge/jetstream"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// migrateAndStartJetStream migrates the streams that a nats-server has left in this server's store directory, and then
// starts JetStream.
func (s *Server) migrateAndStartJetStream(opts *Options) error {
	if err := s.checkClientPort(opts); err != nil {
		return err
	}
	// A reload may have disabled JetStream while the server was starting.
	e := s.jetstream.Load()
	if e == nil {
		return nil
	}
	if err := checkStoreWritable(s.effectiveStoreDir(opts), e.EnabledAccounts()); err != nil {
		return err
	}
	if !s.isMemoryOnly(opts) && !e.MigrateFromNATSServer(s.stopping) {
		return nil
	}
	err := s.startJetStream(opts)
	// Another server may have taken the directory since chooseStoreDir found it free.
	for n := 0; !hasStoreDir(opts) && errors.Is(err, vfs.ErrLocked) && n < maxNumberedStoreDirs; n++ {
		if err := s.switchToOwnStoreDir(opts); err != nil {
			return err
		}
		if e := s.jetstream.Load(); e != nil {
			e.Standby().InitialRole(!hasLinks(opts))
		}
		err = s.startJetStream(opts)
	}
	return err
}

// checkClientPort returns an error if another process is listening on the client port. It runs before a migration
// copies anything, because that process may be a nats-server that still uses the store directory. A nats-server that
// has been idle for a long time has no open files, so it cannot be detected through its files.
func (s *Server) checkClientPort(opts *Options) error {
	s.mu.Lock()
	open := s.clientListener != nil
	s.mu.Unlock()
	if open || opts.DontListen || opts.Port <= 0 {
		return nil
	}
	// Dial first, and try to listen only if something accepts the connection. If the port were free, a trial listener
	// could accept a real client and then drop it.
	nc, err := net.DialTimeout("tcp", netx.JoinHostPort(opts.Host, opts.Port), time.Second)
	if err != nil {
		return nil //nolint:nilerr // nobody is there
	}
	nc.Close()
	l, err := s.listenForClients(opts)
	if err != nil {
		return err
	}
	return l.Close()
}

// jetStreamMonitorSource returns the source of the JetStream data for monitoring, or nil if JetStream is disabled.
func (s *Server) jetStreamMonitorSource() monitor.JetStreamSource {
	e := s.jetstream.Load()
	if e == nil {
		return nil
	}
	if text := e.MigrationProgress(); text != "" {
		return migratingEngine{e, text}
	}
	return s.engineForMonitoring()
}

// migratingEngine wraps an engine while it migrates nats-server's streams. Its health check reports the progress of the
// migration as a problem.
type migratingEngine struct {
	*jetstream.Engine
	progress string // how far the migration has come, as text for the health check
}

// Health implements monitor.JetStreamSource. It reports the progress of the migration as the only problem.
func (t migratingEngine) Health(string, string, string) []api.HealthProblem {
	return []api.HealthProblem{{Type: "JETSTREAM", Text: t.progress}}
}
