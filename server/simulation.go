package server

import "github.com/midge-nats/midge/internal/sandbox"

// NewSimulatedServer is like NewServer, but the server runs on a simulated machine. It exists for midge's own tests.
// Other modules cannot create such a machine.
func NewSimulatedServer(opts *Options, m *sandbox.Machine) (*Server, error) {
	s, err := newServer(opts, nil, m.Disk, m.WallClock)
	if err != nil {
		return nil, err
	}
	s.clientNetwork = network(opts)
	valves := sandbox.NewValves(s.broker)
	m.Kill = func() { s.kill(valves) }
	m.PauseRaft = func(isPaused bool) {
		if e := s.jetstream.Load(); e != nil && e.Node() != nil {
			e.Node().PauseTicks(isPaused)
		}
	}
	return s, nil
}
