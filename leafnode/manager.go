package leafnode

import (
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// Deps are what the manager needs from its server.
type Deps struct {
	Broker *core.Broker
	// Info is the server's INFO without the leafnode fields.
	Info func() *protocol.Info
	// Authenticate finds what a spoke is granted. An error that is a *protocol.Error is
	// sent to it. [leafnode.md 5]
	Authenticate func(c *core.Conn, said *protocol.LinkConnect) (*core.Grant, error)
	// Trust checks another server's certificate against the current options. It may be nil.
	Trust link.Trust
	// Account brings the account of a remote into use. It may have to be fetched.
	Account func(name string) (*core.Account, error)
	// WebURLs are where spokes reach the cluster by WebSocket; nil for nowhere.
	WebURLs func() []string
	// OtherURLs are where spokes reach the other servers of the cluster; nil for
	// none.
	OtherURLs func() []string
	// Cluster is the cluster's name, or without one the server's, if the server
	// dials hubs. [L-4]
	Cluster func() string
	// System is the system account, nil without one.
	System func() *core.Account
	// HasMetaGroup reports whether this server has JetStream together with a cluster. It may be nil.
	HasMetaGroup func() bool
	// Gateways is set if this server has gateways: responses for other clusters must be sent here.
	Gateways bool
}

// Manager is the server's side of its leafnodes, hubs and spokes.
type Manager struct {
	*link.Acceptor
	deps    Deps
	current atomic.Pointer[Settings]
	linked  atomic.Bool // there has been a leafnode

	mu sync.Mutex // guards the fields below
	// advertised is the list of addresses that spokes got last.
	advertised []string
	peers      map[*core.Account][]*Conn // registered; the lists are replaced, not changed
	loops      map[*core.Account]string  // each account's loop detection subject [L-8]
	dialers    []*dialer

	// gatewayInterest is that of other clusters, by account. Each entry changes under its interest
	// lock; gatewayMu is a leaf below that.
	gatewayMu       sync.Mutex
	gatewayInterest map[string]link.Tally
}

// New makes a manager. It opens nothing.
func New(deps Deps, s *Settings) *Manager {
	m := &Manager{
		Acceptor: link.NewAcceptor(deps.Broker, s.Network, s.Host, s.Port), deps: deps,
		peers: make(map[*core.Account][]*Conn), loops: make(map[*core.Account]string), gatewayInterest: make(map[string]link.Tally),
	}
	m.current.Store(s)
	return m
}

// settings returns the current settings. A reload replaces them.
func (m *Manager) settings() *Settings { return m.current.Load() }

// Listen opens the leafnode port, if there is to be one.
func (m *Manager) Listen() error {
	if !m.settings().Listen {
		return nil
	}
	if err := m.Open(); err != nil {
		return fmt.Errorf("Error listening on leafnode port: %d - %w", m.settings().Port, err)
	}
	return nil
}

// Start serves the leafnode port and dials the configured hubs.
func (m *Manager) Start() {
	if m.settings().Listen {
		m.deps.Broker.Log().Noticef("Listening for leafnode connections on %s", netx.Join(m.settings().Host, m.Port()))
		m.Serve("leafnode", m.Accept)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range m.settings().Remotes {
		m.dialLocked(r)
	}
}

// Peers lists the registered leafnodes, by connection id.
func (m *Manager) Peers() []*Conn {
	m.mu.Lock()
	defer m.mu.Unlock()
	var all []*Conn
	for list := range maps.Values(m.peers) {
		all = append(all, list...)
	}
	slices.SortFunc(all, func(a, b *Conn) int { return int(a.conn.ID()) - int(b.conn.ID()) })
	return all
}

// connsOf lists the leafnodes that are bound to an account.
func (m *Manager) connsOf(acc *core.Account) []*Conn {
	if !m.linked.Load() {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.peers[acc]
}

// loopPrefix begins the subjects by which loops are found.
const loopPrefix = protocol.LoopPrefix

// loopTokenBytes is the length of the token after it.
const loopTokenBytes = 22

// loopSubject returns the subject that an account advertises to find out whether its
// own interest comes back to it, subscribed to with the account's first
// leafnode. [L-8]
func (m *Manager) loopSubject(acc *core.Account) (string, error) {
	m.mu.Lock()
	s, there := m.loops[acc]
	if !there {
		s = loopPrefix + rand.Text()[:loopTokenBytes]
		m.loops[acc] = s
	}
	m.mu.Unlock()
	if there {
		return s, nil
	}
	return s, acc.AddLoopProbe(s)
}

// ownLoop reports whether a subject is the account's own loop detection subject.
func (m *Manager) ownLoop(acc *core.Account, subject []byte) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.loops[acc] == string(subject)
}

// URLs returns where spokes reach this server.
func (m *Manager) URLs() []string { return []string{m.info().IP} }

// ClusterChanged sends the spokes the other servers to connect to, if they have
// changed. [L-32]
func (m *Manager) ClusterChanged() {
	info := m.info()
	where := append(slices.Clone(info.LeafURLs), info.WSConnectURLs...)
	m.mu.Lock()
	same := slices.Equal(m.advertised, where)
	m.advertised = where
	m.mu.Unlock()
	if same {
		return
	}
	for _, c := range m.Peers() {
		if c.remote == nil {
			info.ClientID = c.conn.ID()
			c.conn.Send(info.Marshal())
		}
	}
}

// Renamed closes the connections that this server dialed, since the hubs know it by its old cluster
// name.
func (m *Manager) Renamed() {
	for _, c := range m.Peers() {
		if c.remote != nil {
			c.conn.Close(protocol.ClusterNameConflict)
		}
	}
}

// info returns the INFO of this server for spokes. [L-1]
func (m *Manager) info() *protocol.Info {
	i := m.deps.Info()
	i.Intents = true
	i.Proto, i.MaxControlLine = trace.Level, protocol.AnnouncedControlLine(m.settings().MaxControlLine)
	i.Host, i.Port = netx.Public(m.settings().Host, m.settings().Advertise, m.Port())
	i.Headers, i.AuthRequired, i.InfoOnConnect = true, true, true
	i.TLSRequired = m.settings().TLS != nil
	i.TLSVerify = i.TLSRequired && m.settings().TLS.ClientCAs != nil
	i.IP = netx.Join(i.Host, i.Port)
	i.LeafURLs = []string{i.IP}
	if m.deps.OtherURLs != nil {
		for _, u := range m.deps.OtherURLs() {
			if !slices.Contains(i.LeafURLs, u) {
				i.LeafURLs = append(i.LeafURLs, u)
			}
		}
	}
	i.Cluster, i.Dynamic = m.deps.Cluster(), false
	i.ConnectURLs, i.WSConnectURLs, i.XKey = nil, nil, ""
	if m.deps.WebURLs != nil && !m.settings().NoAdvertise {
		i.WSConnectURLs = m.deps.WebURLs()
	}
	return i
}
