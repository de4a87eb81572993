package gateway

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// Deps are what the manager needs from its server.
type Deps struct {
	Broker *core.Broker
	// Info is the server's INFO without the gateway's fields.
	Info func() *protocol.Info
	// System is the system account, nil without one.
	System func() *core.Account
	// Authorize checks the credentials of another server.
	Authorize func(user, password string) bool
	// Trust checks another server's certificate against the current options. It may be nil.
	Trust link.Trust
	// CheckStaple returns an error if another server, by its first INFO, should have stapled.
	// It may be nil.
	CheckStaple func(*core.Conn, *protocol.Info) error
	// ClusterURLs are the gateway addresses of the other servers of the cluster.
	ClusterURLs func() []string
	// InCluster reports whether a server of the cluster has a name.
	InCluster func(serverName string) bool
	// RouteTo returns the route to the server with a hash, nil if there is none.
	RouteTo func(hash string) *core.Conn
	// SendToRoutes sends a line to the other servers of the cluster.
	SendToRoutes func(line []byte)
	// InterestChanged is called for each subject that another cluster begins (1) or ceases
	// (-1) to be interested in.
	InterestChanged func(account string, i link.Interest, by int32)
	// AccountChanged is called when all of another cluster's interest in an account takes effect, or
	// ceases to.
	AccountChanged func(account string)
}

// Manager is the server's side of its gateways.
type Manager struct {
	current atomic.Pointer[Settings]

	// Immutable after construction.
	*link.Acceptor
	deps        Deps
	clusterHash string
	serverHash  string
	prefix      string // of mapped replies

	outbound atomic.Pointer[[]*Conn] // registered, the nearest first

	tallies link.Tallies // the interest announced to other clusters

	mu      sync.Mutex         // guards the fields below
	remotes map[string]*remote // by gateway name
	inbound map[*Conn]struct{} // registered
	urls    []string           // as last announced to other clusters
}

// New makes a manager. It opens nothing.
func New(deps Deps, s *Settings) *Manager {
	m := &Manager{
		deps: deps, Acceptor: link.NewAcceptor(deps.Broker, s.Network, s.Host, s.Port),
		remotes: make(map[string]*remote), inbound: make(map[*Conn]struct{}),
		clusterHash: Hash(s.Name), serverHash: Hash(deps.Info().ServerID),
	}
	m.prefix = protocol.GatewayReplyPrefix + m.clusterHash + "." + m.serverHash + "."
	m.current.Store(s)
	m.outbound.Store(new([]*Conn))
	for i := range s.Remotes {
		if r := &s.Remotes[i]; r.Name != s.Name {
			m.remotes[r.Name] = &remote{manager: m, name: r.Name, hash: Hash(r.Name), config: r, learned: make(map[string]bool)}
		}
	}
	return m
}

// settings returns the current settings. A reload replaces them.
func (m *Manager) settings() *Settings { return m.current.Load() }

// Apply installs new settings, in which only certificates and credentials may differ. Outbound
// connections present changed credentials at once, or are closed if no longer trusted. [C-18]
func (m *Manager) Apply(next *Settings) {
	m.current.Store(next)
	for _, c := range m.Outbound() {
		c.login.Present(c.conn, c.hello, m.deps.Trust)
	}
}

// Listen opens the gateway port.
func (m *Manager) Listen() error {
	if err := m.Open(); err != nil {
		return fmt.Errorf("listening on gateway port: %s, %w", netx.Join(m.settings().Host, max(m.settings().Port, 0)), err)
	}
	return nil
}

// Start serves the gateway port and dials the configured clusters.
func (m *Manager) Start() {
	log := m.deps.Broker.Log()
	log.Noticef("Gateway name is %s", m.settings().Name)
	log.Noticef("Listening for gateways connections on %s", netx.Join(m.settings().Host, m.Port()))
	m.ClusterChanged()
	m.Serve("gateway", m.serveAccepted)
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range m.remotes {
		m.solicitLocked(r)
	}
}

// Name returns this cluster's name.
func (m *Manager) Name() string { return m.settings().Name }

// Outbound lists the connections that messages are sent on, the nearest first.
func (m *Manager) Outbound() []*Conn { return *m.outbound.Load() }

// Inbound lists the connections that messages come by, the oldest first.
func (m *Manager) Inbound() []*Conn {
	m.mu.Lock()
	defer m.mu.Unlock()
	list := slices.Collect(maps.Keys(m.inbound))
	slices.SortFunc(list, func(a, b *Conn) int { return cmp.Compare(a.conn.ID(), b.conn.ID()) })
	return list
}

// configured reports whether a cluster is in the configuration.
func (m *Manager) configured(name string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.remotes[name]
	return r != nil && r.config != nil
}

// sortOutbound puts the nearest cluster first.
func (m *Manager) sortOutbound() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sortOutboundLocked()
}

// notMeasured stands for a round trip that is not known yet.
const notMeasured = time.Hour

func (m *Manager) sortOutboundLocked() {
	var list []*Conn
	for _, r := range m.remotes {
		if r.conn != nil {
			list = append(list, r.conn)
		}
	}
	slices.SortFunc(list, func(a, b *Conn) int {
		return cmp.Or(cmp.Compare(cmp.Or(a.conn.RTT(), notMeasured), cmp.Or(b.conn.RTT(), notMeasured)), cmp.Compare(a.conn.ID(), b.conn.ID()))
	})
	m.outbound.Store(&list)
}

// registerOutbound makes a connection the one to its cluster. [G-7]
func (m *Manager) registerOutbound(c *Conn) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if c.remote.conn != nil {
		return false
	}
	c.remote.conn = c
	m.sortOutboundLocked()
	return true
}

func (m *Manager) registerInbound(c *Conn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.inbound[c] = struct{}{}
}

func (m *Manager) unregister(c *Conn) {
	c.interest.end()
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.inbound, c)
	if c.remote != nil && c.remote.conn == c {
		c.remote.conn = nil
		m.sortOutboundLocked()
	}
}

// address returns where other clusters reach this server. [gateway.md 2.1]
func (m *Manager) address() (host string, port int) {
	return netx.Public(m.settings().Host, m.settings().Advertise, m.Port())
}

// URL returns where other clusters reach this server, as host and port.
func (m *Manager) URL() string { return netx.Join(m.address()) }

// clusterURLs returns where other clusters reach this one.
func (m *Manager) clusterURLs() []string {
	urls := append(m.deps.ClusterURLs(), m.URL())
	slices.Sort(urls)
	return slices.Compact(urls)
}

// ClusterChanged sends other clusters the new addresses of this one, if they have
// changed. [G-11]
func (m *Manager) ClusterChanged() {
	urls := m.clusterURLs()
	m.mu.Lock()
	same := slices.Equal(m.urls, urls)
	m.urls = urls
	m.mu.Unlock()
	if same {
		return
	}
	line := m.info()
	for _, c := range m.Inbound() {
		c.conn.Send(line)
	}
}

// info returns this server's complete INFO for gateways.
func (m *Manager) info() []byte {
	base := m.deps.Info()
	i := protocol.Info{
		ServerID: base.ServerID, ServerName: base.ServerName, Version: base.Version, Proto: trace.Level, Go: base.Go,
		GitCommit: base.GitCommit, Headers: true, MaxPayload: base.MaxPayload, AuthRequired: m.settings().Username != "",
		TLSRequired: m.settings().TLS != nil, TLSVerify: m.settings().TLS != nil, Gateway: m.settings().Name,
		GatewayURLs: m.clusterURLs(), GatewayURL: m.URL(), GatewayNewReply: true, GatewayIOM: true, GatewayOrigin: true,
		CanStaple: m.settings().TLS != nil, Intents: true,
	}
	i.Host, i.Port = m.address()
	i.MaxControlLine = protocol.AnnouncedControlLine(m.settings().MaxControlLine)
	return i.Marshal()
}
