package server

import "github.com/midge-nats/midge/internal/sandbox"

// NewSandboxServer is like NewServer, but the server gets the injected faults, the message record and the clock of sb.
// It exists for package test and for "midge dev". Other modules cannot create a sandbox, and use package test instead.
func NewSandboxServer(opts *Options, sb *sandbox.Sandbox) (*Server, error) {
	s, err := newServer(opts, sb.Clock.Offset)
	if err != nil {
		return nil, err
	}
	sb.Attach(&sandbox.Server{ID: s.ID(), Name: s.Name(), Broker: s.broker, JetStream: s.jetstream.Load, Stopped: s.stopped})
	return s, nil
}
