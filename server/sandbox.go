package server

import (
	"slices"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/sandbox"
)

// NewSandboxServer is like NewServer, but the server uses sb for fault injection, message recording and an adjustable
// clock. It exists for package test and for "midge dev". Other modules cannot create a sandbox, and use package test
// instead.
func NewSandboxServer(opts *Options, sb *sandbox.Sandbox) (*Server, error) {
	s, err := newServer(opts, sb.Clock.Offset, nil, nil)
	if err != nil {
		return nil, err
	}
	member := &sandbox.Server{
		ID: s.ID(), Name: s.Name(), Broker: s.broker, JetStream: s.jetstream.Load, Stopped: s.stopped,
		Links: s.listLinks, IsLameDuck: s.isLameDuck,
	}
	member.Kill = func() { s.kill(member.Valves) }
	sb.Attach(member)
	return s, nil
}

// isInSandbox reports whether the server was created by NewSandboxServer.
func (s *Server) isInSandbox() bool { return s.clockOffset != nil }

// kill implements sandbox.Server.Kill and sandbox.Machine.Kill.
func (s *Server) kill(valves *sandbox.Valves) {
	s.mu.Lock()
	listeners := s.clientListenersLocked()
	s.mu.Unlock()
	s.closeListeners(listeners)
	valves.AbortAll()
	if e := s.jetstream.Load(); e != nil && e.Node() != nil {
		e.Node().DisableLeadershipTransfer()
	}
	if s.mqtt != nil {
		s.mqtt.Abort()
	}
	s.Shutdown()
}

// listLinks implements sandbox.Server.Links.
func (s *Server) listLinks() (links []*core.Conn) {
	if s.routes != nil {
		for _, c := range s.routes.Peers() {
			links = append(links, c.Core())
		}
	}
	if s.gateways != nil {
		for _, c := range slices.Concat(s.gateways.Outbound(), s.gateways.Inbound()) {
			links = append(links, c.Core())
		}
	}
	for _, c := range s.leafnodes.Peers() {
		links = append(links, c.Core())
	}
	return links
}
