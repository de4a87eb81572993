package server

import (
	"errors"

	"github.com/midge-nats/midge/internal/monitor/system"
)

// DisconnectClientByID closes the client or leafnode connection with the given ID, which is the "cid" of /connz.
func (s *Server) DisconnectClientByID(id uint64) error { return system.Kick(s.broker, id) }

// LDMClientByID tells one client that the server is in lame duck mode, so that the client can move to another server.
// The connection stays open.
func (s *Server) LDMClientByID(id uint64) error {
	if s.isReady() && (systemAdapter{s}).SendLameDuck(id) {
		return nil
	}
	return errors.New("no such client id")
}

// NumSlowConsumers returns how often the server has found a connection to be a slow consumer.
func (s *Server) NumSlowConsumers() int64 { return s.monitor.Varz().SlowConsumers }
