package gateway

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// Deps holds the dependencies that the server provides to a Manager.
type Deps struct {
	Broker *core.Broker
	// Info returns the server's INFO, without the fields that are specific to gateways.
	Info func() *protocol.Info
	// SystemAccount returns the system account, or nil if there is none.
	SystemAccount func() *core.Account
	// Auth logs in the servers that dial this one.
	Auth core.Authenticator
	// Trust checks another server's certificate against the current options. It may be nil.
	Trust link.TrustCheck
	// CheckStaple returns an error if another server has sent no OCSP staple although it must. It may be nil.
	CheckStaple func(*core.Conn) error
	// ClusterURLs returns the gateway addresses of the other servers in this cluster.
	ClusterURLs func() []string
	// InCluster reports whether this cluster has a server with the given name.
	InCluster func(serverName string) bool
	// RouteTo returns the route to the server whose ID has the given [HashName], or nil if there is none.
	RouteTo func(hash string) *core.Conn
	// SendToRoutes sends a line to the other servers of the cluster.
	SendToRoutes func(line []byte)
	// InterestChanged is called when a remote cluster gains interest in a subject (delta is 1) or loses it (delta is
	// -1).
	InterestChanged func(account string, i link.Interest, delta int32)
	// AccountChanged is called when a remote cluster's interest in a whole account changes: the cluster declares or
	// withdraws that interest (A+, A-), or begins or finishes sending its subscriptions.
	AccountChanged func(account string)
	// Disconnected is called with the name of the other server when a connection has closed. It may be nil.
	Disconnected func(serverName string)
}

// Manager manages all gateway connections of a server.
type Manager struct {
	currentSettings atomic.Pointer[Settings]

	// Immutable after construction.
	*link.Acceptor
	deps        Deps
	clusterHash string // identifies this cluster in mapped reply subjects
	serverHash  string // identifies this server in mapped reply subjects
	replyPrefix string // prepended to a reply subject to route the response back to this server

	outbound atomic.Pointer[[]*Conn] // registered outbound connections, nearest first

	tallies link.InterestCountsByAccount // counts the subscriptions behind the interest announced to other clusters

	mu      sync.Mutex                // guards the fields below
	remotes map[string]*remoteCluster // by gateway name
	inbound map[*Conn]struct{}        // registered inbound connections
	urls    []string                  // this cluster's URLs, as last announced to other clusters
}

// New returns a Manager. It does not listen or dial until Listen and Start are called.
func New(deps Deps, s *Settings) *Manager {
	m := &Manager{
		deps: deps, Acceptor: link.NewAcceptor(deps.Broker, s.Network, s.Host, s.Port),
		remotes: make(map[string]*remoteCluster), inbound: make(map[*Conn]struct{}),
		clusterHash: HashName(s.Name), serverHash: HashName(deps.Info().ServerID),
	}
	m.replyPrefix = protocol.GatewayReplyPrefix + m.clusterHash + "." + m.serverHash + "."
	m.currentSettings.Store(s)
	m.outbound.Store(new([]*Conn))
	for i := range s.Remotes {
		if r := &s.Remotes[i]; r.Name != s.Name {
			m.remotes[r.Name] = &remoteCluster{manager: m, name: r.Name, hash: HashName(r.Name), config: r, learnedAddresses: make(map[string]bool)}
		}
	}
	return m
}

// settings returns the current settings. A reload replaces them.
func (m *Manager) settings() *Settings { return m.currentSettings.Load() }

// Apply installs new settings, which may differ from the current settings only in certificates and credentials. If this
// server's credentials have changed, each outbound connection sends them at once, or is closed if the other server is
// no longer trusted. [C-18]
func (m *Manager) Apply(next *Settings) {
	m.currentSettings.Store(next)
	for _, c := range m.Outbound() {
		c.login.SendConnect(c.conn, c.buildConnect, m.deps.Trust)
	}
}

// Listen opens the gateway port.
func (m *Manager) Listen() error {
	if err := m.Open(); err != nil {
		return fmt.Errorf("listening on gateway port: %s, %w", netx.JoinHostPort(m.settings().Host, max(m.settings().Port, 0)), err)
	}
	return nil
}

// Start serves the gateway port and dials the configured clusters.
func (m *Manager) Start() {
	log := m.deps.Broker.Log()
	log.Noticef("Gateway name is %s", m.settings().Name)
	log.Noticef("Listening for gateways connections on %s", netx.JoinHostPort(m.settings().Host, m.Port()))
	m.ClusterChanged()
	m.Serve("gateway", m.serveAccepted)
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range m.remotes {
		m.startDialingLocked(r)
	}
}

// Name returns this cluster's name.
func (m *Manager) Name() string { return m.settings().Name }

// Outbound returns the outbound connections, on which messages are sent, ordered by round-trip time.
func (m *Manager) Outbound() []*Conn { return *m.outbound.Load() }

// UnreachableClusters returns the known clusters to which there is no connection.
func (m *Manager) UnreachableClusters() (list []link.Outage) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, r := range m.remotes {
		if r.conn == nil {
			list = append(list, link.NewOutage(name, r.failure.Load()))
		}
	}
	return list
}

// Inbound returns the inbound connections, on which messages are received, oldest first.
func (m *Manager) Inbound() []*Conn {
	m.mu.Lock()
	defer m.mu.Unlock()
	list := slices.Collect(maps.Keys(m.inbound))
	slices.SortFunc(list, func(a, b *Conn) int { return cmp.Compare(a.conn.ID(), b.conn.ID()) })
	return list
}

// isConfigured reports whether a cluster is in the configuration.
func (m *Manager) isConfigured(name string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.remotes[name]
	return r != nil && r.config != nil
}

// OutboundLinks implements core.Gateways.
func (m *Manager) OutboundLinks() (links []*core.Conn) {
	for _, c := range m.Outbound() {
		links = append(links, c.conn)
	}
	return links
}

// sortOutbound sorts the outbound connections by round-trip time, so that the nearest cluster is first.
func (m *Manager) sortOutbound() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sortOutboundLocked()
}

// unmeasuredRTT is the round-trip time assumed for a connection that has not been measured yet, so that it sorts last.
const unmeasuredRTT = time.Hour

func (m *Manager) sortOutboundLocked() {
	var list []*Conn
	for _, r := range m.remotes {
		if r.conn != nil {
			list = append(list, r.conn)
		}
	}
	slices.SortFunc(list, func(a, b *Conn) int {
		return cmp.Or(cmp.Compare(cmp.Or(a.conn.RTT(), unmeasuredRTT), cmp.Or(b.conn.RTT(), unmeasuredRTT)), cmp.Compare(a.conn.ID(), b.conn.ID()))
	})
	m.outbound.Store(&list)
}

// registerOutbound makes c the outbound connection to its cluster. It reports false if that cluster already has an
// outbound connection. [G-7]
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
	c.interest.close()
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.inbound, c)
	if c.remote != nil && c.remote.conn == c {
		c.remote.conn = nil
		m.sortOutboundLocked()
	}
}

// address returns the host and port at which other clusters reach this server. [gateway.md 2.1]
func (m *Manager) address() (host string, port int) {
	return netx.PublicAddress(m.settings().Host, m.settings().Advertise, m.Port())
}

// URL returns the address at which other clusters reach this server, as host:port.
func (m *Manager) URL() string { return netx.JoinHostPort(m.address()) }

// clusterURLs returns the sorted gateway addresses of all servers in this cluster.
func (m *Manager) clusterURLs() []string {
	urls := append(m.deps.ClusterURLs(), m.URL())
	slices.Sort(urls)
	return slices.Compact(urls)
}

// ClusterChanged sends this cluster's gateway addresses to the other clusters, if the addresses have changed. [G-11]
func (m *Manager) ClusterChanged() {
	urls := m.clusterURLs()
	m.mu.Lock()
	same := slices.Equal(m.urls, urls)
	m.urls = urls
	m.mu.Unlock()
	if same {
		return
	}
	line := m.info().Marshal()
	for _, c := range m.Inbound() {
		c.conn.Send(line)
	}
}

// AnnounceTraceDomain sends the tracing domain of Deps.Info on all connections, if it has changed. [D-14]
func (m *Manager) AnnounceTraceDomain() {
	for _, c := range slices.Concat(m.Outbound(), m.Inbound()) {
		c.traceDomains.SendDomainIfChanged(c.conn, m.deps.Info)
	}
}

// info returns this server's complete INFO for gateways.
func (m *Manager) info() *protocol.Info {
	base := m.deps.Info()
	i := protocol.Info{
		ServerID: base.ServerID, ServerName: base.ServerName, Version: base.Version, Proto: trace.Level, Go: base.Go,
		GitCommit: base.GitCommit, Headers: true, MaxPayload: base.MaxPayload, AuthRequired: m.settings().Username != "",
		TLSRequired: m.settings().TLS != nil, TLSVerify: m.settings().TLS != nil, Gateway: m.settings().Name,
		GatewayURLs: m.clusterURLs(), GatewayURL: m.URL(), GatewayNewReply: true, GatewayIOM: true, GatewayOrigin: true,
		Envelopes: true, TraceControl: true, TraceDomain: base.TraceDomain,
	}
	i.Host, i.Port = m.address()
	i.MaxControlLine = protocol.AnnouncedControlLine(m.settings().MaxControlLine)
	return &i
}
