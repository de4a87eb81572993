package devcluster

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/sandbox"
	"github.com/midge-nats/midge/server"
)

// State is the state of a node.
type State string

// The states of a node.
const (
	Running  State = "running"
	Isolated State = "isolated"
	LameDuck State = "lame_duck"
	Stopped  State = "stopped"
)

// Node is one server of a system. It keeps its name, ports and store across restarts. An operation does nothing if the
// node is already in the state that the operation leads to.
type Node struct {
	// Immutable after construction.
	Name          string
	Cluster       string // empty for a leaf
	IsLeaf        bool
	system        *System
	index         int
	configureLeaf func(*conf.Options)

	ports    portSet
	instance atomic.Pointer[serverInstance]
}

// serverInstance is one run of a node's server, from a start to the next stop.
type serverInstance struct {
	*sandbox.Server
	server        *server.Server
	options       *conf.Options
	network       *network
	ports         server.Ports
	url           string
	lameDuckLimit time.Duration          // how long lame duck mode may last
	refusal       atomic.Pointer[string] // see refusalLogger
}

// Server returns the server that was started last. It may have stopped.
func (n *Node) Server() *server.Server {
	if in := n.instance.Load(); in != nil {
		return in.server
	}
	return nil
}

// URL returns the URL for clients.
func (n *Node) URL() string { return n.instance.Load().url }

// Ports returns the URLs of the server's listeners, even while the server is stopped.
func (n *Node) Ports() server.Ports { return n.instance.Load().ports }

// State returns the node's state.
func (n *Node) State() State {
	switch in := n.instance.Load(); {
	case in == nil || !in.server.Running():
		return Stopped
	case in.IsLameDuck():
		return LameDuck
	case in.network.isIsolated():
		return Isolated
	}
	return Running
}

// isReachable reports whether the server should be connected to the other servers.
func (n *Node) isReachable() bool {
	return n.State() != Stopped && !n.instance.Load().network.isIsolated()
}

// Start starts a stopped server. It returns when the server has joined the other running servers.
func (n *Node) Start(ctx context.Context) error {
	return n.system.runOperation(ctx, func(ctx context.Context) error {
		if err := n.start(); err != nil {
			return err
		}
		return n.system.awaitReady(ctx)
	})
}

func (n *Node) start() error {
	if state := n.State(); state == Running || state == Isolated {
		return nil
	}
	if previous := n.Server(); previous != nil {
		previous.Shutdown() // cuts lame duck mode short, and waits until the ports and the store are free
	}
	o, err := n.buildOptions()
	if err != nil {
		return err
	}
	in := &serverInstance{options: o, network: newNetwork(), lameDuckLimit: shortenLameDuck(o)}
	o.Network = in.network
	o.Override = func(reloaded *conf.Options) error {
		err := n.adaptOptions(reloaded)
		shortenLameDuck(reloaded)
		reloaded.Network = in.network
		return err
	}
	in.server, err = server.NewSandboxServer(o, n.system.Sandbox)
	if err != nil {
		return err
	}
	in.Server = n.system.Sandbox.FindServer(in.server.ID())
	c := &n.system.config
	var log server.Logger = silentLogger{}
	if c.Logger != nil {
		log = c.Logger(n.Name)
	}
	if n.IsLeaf {
		log = refusalLogger{log, &in.refusal}
	}
	in.server.SetLoggerV2(log, o.Debug, o.Trace, o.TraceVerbose)
	if c.Prepare != nil {
		c.Prepare(in.server, o)
	}
	in.server.Start()
	if err := in.server.StartError(); err != nil {
		return fmt.Errorf("server %s: %w", n.Name, err)
	}
	ports := in.server.PortsInfo(operationTimeout)
	if ports == nil {
		return fmt.Errorf("server %s has shut itself down", n.Name)
	}
	in.ports, in.url = *ports, in.server.ClientURL()
	n.instance.Store(in)
	return nil
}

// Kill ends the server as a crash would: clients and other servers only see their connections close. The store stays.
// [B-2]
func (n *Node) Kill(ctx context.Context) error {
	return n.system.runOperation(ctx, func(context.Context) error {
		n.kill()
		return nil
	})
}

func (n *Node) kill() {
	if in := n.instance.Load(); in != nil {
		in.Kill()
	}
}

// Stop shuts the server down gracefully. The server first transfers the leadership of its Raft groups to other servers.
func (n *Node) Stop(ctx context.Context) error {
	return n.system.runOperation(ctx, func(context.Context) error {
		n.Server().Shutdown()
		return nil
	})
}

// LameDuck puts the server into lame duck mode and returns. The server then stops by itself.
func (n *Node) LameDuck(ctx context.Context) error {
	return n.system.runOperation(ctx, func(ctx context.Context) error {
		in := n.instance.Load()
		n.system.lameDucks.Go(func() {
			defer time.AfterFunc(in.lameDuckLimit, in.server.Shutdown).Stop()
			in.server.LameDuckShutdown()
		})
		return poll(ctx, func() error {
			if state := n.State(); state != LameDuck && state != Stopped {
				return fmt.Errorf("server %s has not entered lame duck mode", n.Name)
			}
			return nil
		})
	})
}

// Isolate closes the server's routes, gateways and leafnode connections, and prevents new ones until Heal or a restart.
// The server's clients stay connected.
func (n *Node) Isolate(ctx context.Context) error {
	return n.system.runOperation(ctx, func(context.Context) error { return n.setIsolated(true) })
}

// Heal ends the server's isolation. It returns when the server has joined the other running servers.
func (n *Node) Heal(ctx context.Context) error {
	return n.system.runOperation(ctx, func(ctx context.Context) error {
		if err := n.setIsolated(false); err != nil {
			return err
		}
		return n.system.awaitReady(ctx)
	})
}

func (n *Node) setIsolated(isolated bool) error {
	if n.State() == Stopped {
		return fmt.Errorf("server %s is stopped; start it first", n.Name)
	}
	n.instance.Load().network.setIsolated(isolated)
	return nil
}
