// Package sandbox holds the state that the servers of one test cluster share: injected faults, the record of published
// messages, and the streams' clock. All these servers run in one process.
//
// A server joins a sandbox only through server.NewSandboxServer. No option, configuration file or flag can put an
// ordinary server into one. docs/reference/dev.md describes the behavior for users.
package sandbox

import (
	"slices"
	"sync"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream"
)

// ControlClient is the connection name of the clients that manage a test cluster. Their messages are exempt from
// injected faults and are not recorded.
const ControlClient = "midge-sandbox-control"

// Sandbox is the shared state of a test cluster. Its methods, and those of its fields, are safe for concurrent use.
type Sandbox struct {
	Faults *Faults
	Record *MessageRecord
	Clock  *Clock

	workers workers

	mu      sync.Mutex // guards the field below
	servers []*Server
}

// Server is the sandbox's view of one server.
type Server struct {
	ID, Name string
	Broker   *core.Broker
	// JetStream returns the server's current engine, or nil if JetStream is disabled.
	JetStream func() *jetstream.Engine
	// Stopped is closed when the server has shut down.
	Stopped <-chan struct{}
	// Links returns the established routes, gateways and leafnode connections.
	Links func() []*core.Conn
	// IsLameDuck reports whether the server is in lame duck mode.
	IsLameDuck func() bool
	// Kill closes all connections, and only then shuts the server down, so that nobody is notified.
	Kill func()
	// Valves is set by Attach.
	Valves *Valves

	delayed delayQueue
}

// New returns a sandbox without servers. The seed determines which messages are hit by faults that have a probability.
func New(seed uint64) *Sandbox {
	sb := &Sandbox{Faults: &Faults{seed: seed}, Record: newMessageRecord(), workers: workers{responseTimeout: baseResponseTimeout}}
	sb.Clock = &Clock{sandbox: sb, maxSteps: maxAdvanceSteps, advancing: make(chan struct{}, 1)}
	return sb
}

// Attach adds a server that has no connections yet. The server leaves the sandbox when it stops.
func (sb *Sandbox) Attach(s *Server) {
	s.Valves = NewValves(s.Broker)
	s.Broker.SetSandbox(&brokerHooks{sb, s})
	s.Broker.OnCloseAll(s.delayed.discardAll)
	sb.mu.Lock()
	defer sb.mu.Unlock()
	sb.servers = append(slices.DeleteFunc(slices.Clone(sb.servers), (*Server).hasStopped), s)
}

func (s *Server) hasStopped() bool {
	select {
	case <-s.Stopped:
		return true
	default:
		return false
	}
}

// listServers returns the attached servers, some of which may have stopped. The caller must not modify the slice.
func (sb *Sandbox) listServers() []*Server {
	sb.mu.Lock()
	defer sb.mu.Unlock()
	return sb.servers
}

// Reset removes all faults, discards the delayed messages, empties the record and sets the clock back to real time.
// Delete the streams first, because the time of an existing stream never goes backwards.
func (sb *Sandbox) Reset() {
	sb.Faults.reset()
	for _, s := range sb.listServers() {
		s.delayed.discardAll()
	}
	sb.Record.Clear()
	sb.Clock.reset()
	sb.workers.clear()
}

// brokerHooks connects the broker of a server to the sandbox.
type brokerHooks struct {
	*Sandbox
	server *Server
}
