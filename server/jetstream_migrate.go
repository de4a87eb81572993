package server

import (
	"net"
	"time"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/monitor"
	"github.com/midge-nats/midge/jetstream"
	"github.com/midge-nats/midge/jetstream/api"
)

// migrateStreams migrates the streams that a nats-server has left in this server's store directory, and then
// starts JetStream.
func (s *Server) migrateStreams(opts *Options) error {
	if err := s.checkClientPort(opts); err != nil {
		return err
	}
	if !s.jetstream.Load().Migrate(s.stopping) {
		return nil
	}
	return s.startJetStream(opts)
}

// checkClientPort returns an error if another server uses the client port, before anything is copied. It may
// be a nats-server that still uses the directory: one that has been idle for long has no files open, so it
// cannot be detected by its files.
func (s *Server) checkClientPort(opts *Options) error {
	s.mu.Lock()
	open := s.clientL != nil
	s.mu.Unlock()
	if open || opts.DontListen || opts.Port <= 0 {
		return nil
	}
	// Dial first: opening the port as a test could accept a client and then drop it.
	nc, err := net.DialTimeout("tcp", netx.Join(opts.Host, opts.Port), time.Second)
	if err != nil {
		return nil //nolint:nilerr // nobody is there
	}
	nc.Close()
	l, err := listenForClients(opts)
	if err != nil {
		return err
	}
	return l.Close()
}

// monitoredStreams returns what monitoring shows of JetStream, nil without it.
func (s *Server) monitoredStreams() monitor.Streams {
	e := s.jetstream.Load()
	if e == nil {
		return nil
	}
	if text := e.Migrating(); text != "" {
		return migrating{e, text}
	}
	return s.streams()
}

// migrating is an engine during the migration, whose progress it reports as its health.
type migrating struct {
	*jetstream.Engine
	text string
}

// Health implements monitor.Streams.
func (t migrating) Health(string, string, string) []api.HealthProblem {
	return []api.HealthProblem{{Type: "JETSTREAM", Text: t.text}}
}
