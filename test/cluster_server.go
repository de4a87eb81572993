package test

import (
	"context"

	"github.com/midge-nats/midge/internal/devcluster"
	"github.com/midge-nats/midge/server"
)

// Server is one server of a [Cluster]. It keeps its name, ports and store across restarts.
type Server struct {
	cluster *Cluster
	node    *devcluster.Node
}

// Name returns the server's name, such as "s1" or "leaf1".
func (s *Server) Name() string { return s.node.Name }

// ClusterName returns the name of the server's cluster, such as "c1", or "" for a leaf.
func (s *Server) ClusterName() string { return s.node.Cluster }

// URL returns the server's URL for clients.
func (s *Server) URL() string { return s.node.URL() }

// State returns "running", "isolated", "lame_duck" or "stopped".
func (s *Server) State() string { return string(s.node.State()) }

// Embedded returns the underlying server, for its monitoring methods such as Connz and Jsz. Each restart creates a new
// one.
func (s *Server) Embedded() *server.Server { return s.node.Server() }

// Kill ends the server as a crash would: clients and other servers only see their connections close. The store stays.
func (s *Server) Kill() {
	s.cluster.t.Helper()
	s.cluster.check("kill "+s.Name(), s.node.Kill(context.Background()))
}

// Stop shuts the server down in an orderly way: it first hands its leaderships to other servers. The store stays.
func (s *Server) Stop() {
	s.cluster.t.Helper()
	s.cluster.check("stop "+s.Name(), s.node.Stop(context.Background()))
}

// Start starts a stopped or killed server, and returns when it has joined the other running servers.
func (s *Server) Start() {
	s.cluster.t.Helper()
	s.cluster.check("start "+s.Name(), s.node.Start(context.Background()))
}

// LameDuck puts the server into lame duck mode and returns. The server tells its clients to leave, and then stops.
func (s *Server) LameDuck() {
	s.cluster.t.Helper()
	s.cluster.check("begin lame duck mode on "+s.Name(), s.node.LameDuck(context.Background()))
}

// Isolate cuts the server off from all other servers, until Heal or a restart. Its clients stay connected.
func (s *Server) Isolate() {
	s.cluster.t.Helper()
	s.cluster.check("isolate "+s.Name(), s.node.Isolate(context.Background()))
}

// Heal ends the server's isolation, and returns when it has joined the other running servers.
func (s *Server) Heal() {
	s.cluster.t.Helper()
	s.cluster.check("heal "+s.Name(), s.node.Heal(context.Background()))
}
