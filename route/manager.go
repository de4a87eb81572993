package route

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
)

// Deps holds the dependencies that the server provides to a Manager.
type Deps struct {
	Broker *core.Broker
	// Info returns the server's INFO, without the fields that are specific to routes.
	Info func() *protocol.Info
	// SystemAccount returns the system account, or nil if there is none.
	SystemAccount func() *core.Account
	// Auth logs in the servers that dial this one.
	Auth core.Authenticator
	// Trust checks another server's certificate against the current options. It may be nil.
	Trust link.TrustCheck
	// CheckStaple returns an error if another server has sent no OCSP staple although it must. It may be nil.
	CheckStaple func(*core.Conn) error
	// AccountExists reports whether an account exists, even if this server has not used it yet.
	AccountExists func(account string) bool
	// ClientURLs returns the addresses at which clients can reach this server.
	ClientURLs func() []string
	// WebSocketURLs returns the addresses at which WebSocket clients can reach this server.
	WebSocketURLs func() []string
	// LeafURLs returns the addresses at which leafnodes can reach this server.
	LeafURLs func() []string
	// ServerJoined is called with the first connection to a server that has joined the cluster. [G-10]
	ServerJoined func(c *core.Conn)
	// ServerLeft is called with the name of a server when the last connection to it is closed.
	ServerLeft func(server string)
	// GatewayGossip is called with each INFO about gateways that another server sends. [G-10]
	GatewayGossip func(info *protocol.Info)
	// URLsChanged is called, with no lock held, when the cluster's client URLs have changed.
	URLsChanged func()
	// ClusterRenamed is called when the cluster's name has changed.
	ClusterRenamed func()
	// TraceDomainChanged is called when another server has announced a new tracing domain. It may be nil.
	TraceDomainChanged func()
}

// Manager manages all route connections of a server.
type Manager struct {
	*link.Acceptor
	deps            Deps
	currentSettings atomic.Pointer[Settings]
	tallies         link.InterestCountsByAccount // subscription counts by account and subject, as announced to the cluster

	mu            sync.Mutex             // guards the fields below
	peers         map[string]*peer       // by server id
	dialing       map[string]*dialTarget // by address
	everConnected bool                   // at least one route has been established since startup
	selfHosts     []string               // hosts of configured routes that have led to this server itself

	peerSnapshot atomic.Pointer[[]*peer] // a snapshot of peers that can be read without mu
	isLameDuck   atomic.Bool             // AnnounceLameDuck was called
}

// New returns a Manager. It does not listen or dial until Listen and Start are called.
func New(deps Deps, s *Settings) *Manager {
	m := &Manager{
		Acceptor: link.NewAcceptor(deps.Broker, s.Network, s.Host, s.Port), deps: deps,
		peers: make(map[string]*peer), dialing: make(map[string]*dialTarget),
	}
	m.currentSettings.Store(s)
	m.peerSnapshot.Store(new([]*peer))
	return m
}

// settings returns the current settings. A reload or a new cluster name replaces them.
func (m *Manager) settings() *Settings { return m.currentSettings.Load() }

// Listen opens the cluster port.
func (m *Manager) Listen() error {
	if err := m.Open(); err != nil {
		return fmt.Errorf("Error listening on router port: %s, %w", netx.JoinHostPort(m.settings().Host, m.settings().Port), err)
	}
	return nil
}

// Start serves the cluster port and dials the configured routes.
func (m *Manager) Start() {
	log := m.deps.Broker.Log()
	log.Noticef("Cluster name is %s", m.settings().Name)
	if m.settings().DynamicName {
		log.Warnf("Cluster name was dynamically generated, consider setting one")
	}
	log.Noticef("Listening for route connections on %s", netx.JoinHostPort(m.settings().Host, m.Port()))
	m.Serve("route", m.serveAccepted)
	for _, u := range m.settings().Routes {
		m.solicit(&dialTarget{manager: m, url: u, configuredHost: u.Host, configured: true})
	}
}

// Name returns the cluster's name.
func (m *Manager) Name() string { return m.settings().Name }

// Peers returns the first pool connection to each other server, oldest first.
func (m *Manager) Peers() []*Conn {
	var list []*Conn
	for _, p := range *m.peerSnapshot.Load() {
		if c := p.firstConn(); c != nil {
			list = append(list, c)
		}
	}
	return sortByID(list)
}

// Conns lists all routes, oldest first.
func (m *Manager) Conns() []*Conn {
	var list []*Conn
	for _, p := range *m.peerSnapshot.Load() {
		list = append(list, p.conns()...)
	}
	return sortByID(list)
}

func sortByID(list []*Conn) []*Conn {
	slices.SortFunc(list, func(a, b *Conn) int { return cmp.Compare(a.conn.ID(), b.conn.ID()) })
	return list
}

// ClientURLs returns the client URLs of the cluster's servers. If includeSelf is true, it includes this server's URLs
// and lists them first. It returns nil until the first route has been established. [P-27]
func (m *Manager) ClientURLs(includeSelf bool) []string {
	return m.clusterURLs(includeSelf, m.deps.ClientURLs, func(i *protocol.Info) []string { return i.ConnectURLs })
}

// WebSocketURLs is like ClientURLs, but returns the URLs for WebSocket clients.
func (m *Manager) WebSocketURLs(includeSelf bool) []string {
	return m.clusterURLs(includeSelf, m.deps.WebSocketURLs, func(i *protocol.Info) []string { return i.WSConnectURLs })
}

// clusterURLs returns one kind of URL for the servers of the cluster. The function ownURLs supplies this server's URLs,
// and urlsOf selects another server's URLs from its INFO.
func (m *Manager) clusterURLs(includeSelf bool, ownURLs func() []string, urlsOf func(*protocol.Info) []string) []string {
	if m.settings().NoAdvertise {
		return nil
	}
	m.mu.Lock()
	up := m.everConnected
	m.mu.Unlock()
	if !up {
		return nil
	}
	var urls []string
	if includeSelf {
		urls = ownURLs()
	}
	return m.peerURLs(urls, urlsOf)
}

// LeafURLs returns the addresses at which leafnodes can reach the other servers of the cluster. [L-32]
func (m *Manager) LeafURLs() []string {
	return m.peerURLs(nil, func(i *protocol.Info) []string { return i.LeafURLs })
}

// peerURLs appends the URLs of the other servers to urls, skipping duplicates and servers in lame duck mode. The urlsOf
// function selects the URLs from a server's INFO.
func (m *Manager) peerURLs(urls []string, urlsOf func(*protocol.Info) []string) []string {
	for _, c := range m.Peers() {
		if info := c.info.Load(); info != nil && !info.LameDuck {
			for _, u := range urlsOf(info) {
				if !slices.Contains(urls, u) {
					urls = append(urls, u)
				}
			}
		}
	}
	return urls
}

// AnnounceLameDuck notifies the other servers that this server is about to stop.
func (m *Manager) AnnounceLameDuck() {
	m.isLameDuck.Store(true)
	for _, c := range m.Peers() {
		c.conn.Send(c.laterInfo().Marshal())
	}
}

// StayingServers returns the names of the other servers, except those that have announced that they are about to stop.
func (m *Manager) StayingServers() (names []string) {
	for _, c := range m.Peers() {
		if info := c.info.Load(); info != nil && !info.LameDuck {
			names = append(names, c.conn.Name())
		}
	}
	return names
}

// RoutesFor returns the connection that carries the messages of acc, for each other server.
func (m *Manager) RoutesFor(acc *core.Account) (routes []*core.Conn) {
	for _, p := range *m.peerSnapshot.Load() {
		if c := p.connFor(acc.Name()); c != nil && c.open.Load() {
			routes = append(routes, c.conn)
		}
	}
	return routes
}

// AnnounceTraceDomain sends the tracing domain of Deps.Info on all connections, if it has changed. [D-14]
func (m *Manager) AnnounceTraceDomain() {
	for _, c := range m.Conns() {
		if c.open.Load() {
			c.traceDomains.SendDomainIfChanged(c.conn, m.deps.Info)
		}
	}
}

// info returns the INFO that this server sends on routes.
func (m *Manager) info() *protocol.Info {
	i := m.deps.Info()
	i.Proto, i.LameDuck = protocolLevel, m.isLameDuck.Load()
	i.Host, i.Port = m.settings().Host, m.Port()
	if m.settings().Advertise != "" {
		if host, port, err := netx.SplitHostPort(m.settings().Advertise, i.Port); err == nil {
			i.Host, i.Port = host, port
			i.IP = "nats-route://" + netx.JoinHostPort(host, port) + "/"
		}
	}
	i.Headers, i.MaxControlLine = true, protocol.AnnouncedControlLine(m.settings().MaxControlLine)
	i.AuthRequired = m.settings().Username != ""
	i.TLSRequired, i.TLSVerify = m.settings().TLS != nil, m.settings().TLS != nil
	i.Envelopes = true
	i.TraceControl = true
	i.Cluster, i.Dynamic = m.settings().Name, m.settings().DynamicName
	i.Import, i.Export = m.Permissions()
	i.LeafOrigin = true
	i.LeafOriginUnsub = true
	i.LeafNoOrigin = true
	i.ClientID = 0
	i.ClientIP = ""
	i.Nonce = ""
	i.XKey = ""
	i.APILevel = 0
	i.JetStream = false
	i.RoutePoolSize, i.Compression = m.settings().PoolSize, m.settings().Compression.Mode
	i.ConnectURLs, i.LeafURLs = nil, m.deps.LeafURLs()
	if !m.settings().NoAdvertise {
		i.ConnectURLs, i.WSConnectURLs = m.deps.ClientURLs(), m.deps.WebSocketURLs()
	}
	return i
}

// Permissions returns the subjects that other servers may send to this server (in), and the subjects that this server
// may send to them (out). A nil result allows every subject.
func (m *Manager) Permissions() (in, out *protocol.SubjectPermission) {
	return permissionsForInfo(m.settings().Import), permissionsForInfo(m.settings().Export)
}

// permissionsForInfo converts route permissions to the form that is sent in INFO. It returns nil if there are no
// restrictions.
func permissionsForInfo(p *access.Permissions) *protocol.SubjectPermission {
	if p == nil {
		return nil
	}
	r := p.Rules()
	return &protocol.SubjectPermission{Allow: r.SubscribeAllow, Deny: r.SubscribeDeny}
}
