package leafnode

import (
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// Deps holds the dependencies that the server provides to a Manager.
type Deps struct {
	Broker *core.Broker
	// Info returns the server's INFO, without the fields that are specific to leafnodes.
	Info func() *protocol.Info
	// Auth logs in the servers that dial this one. [leafnode.md 5]
	Auth core.Authenticator
	// Trust checks whether another server's certificate is still trusted under the current TLS options. It may be nil.
	Trust link.TrustCheck
	// Account returns the local account with the given name, to which a dialed connection is then bound. It may block
	// while the account's JWT is fetched.
	Account func(name string) (*core.Account, error)
	// WebSocketURLs returns the WebSocket addresses at which spokes can reach this cluster. It may be nil.
	WebSocketURLs func() []string
	// PeerURLs returns the leafnode addresses of the other servers in this cluster. It may be nil.
	PeerURLs func() []string
	// Cluster returns the name of this server's cluster. A server that has no cluster name but dials hubs uses its
	// server name instead. [L-4]
	Cluster func() string
	// SystemAccount returns the system account, or nil if there is none.
	SystemAccount func() *core.Account
	// HasMetaGroup reports whether this server runs clustered JetStream. It may be nil.
	HasMetaGroup func() bool
	// HasGateways is set if this server has gateways. The server then asks its leafnodes for the responses that are
	// addressed to other clusters; see gatewayReplyInterest.
	HasGateways bool
	// PrepareMove prepares this server's clients for the loss of the connection to a hub that stops. It calls withdraw
	// when no response is outstanding. The clients stay paused until resume is called. It may be nil.
	PrepareMove func(hub *core.Conn, withdraw func()) (resume func())
	// AwaitNextHub is called when the connection to a hub is lost, and resume when there is another. It pauses this
	// server's clients meanwhile if isSoon is set, and afterwards ends the pull requests that are lost. It must not
	// block, and may be nil.
	AwaitNextHub func(hub *core.Conn, isSoon bool) (resume func())
}

// Manager manages all leafnode connections of a server, both to hubs and from spokes.
type Manager struct {
	*link.Acceptor
	deps            Deps
	currentSettings atomic.Pointer[Settings]
	everRegistered  atomic.Bool // set once any leafnode has registered

	mu sync.Mutex // guards the fields below
	// advertisedURLs is the list of addresses that was most recently sent to the spokes.
	advertisedURLs []string
	peers          map[*core.Account][]*Conn // registered connections; the slices are copied on write
	loopSubjects   map[*core.Account]string  // each account's loop detection subject [L-8]
	dialers        []*dialer

	// gatewayInterest holds the interest of remote clusters, by account name. It is guarded by gatewayMu. Changing an
	// account's entry also requires that account's interest lock. The interest lock is taken first, and no other lock
	// is taken while gatewayMu is held.
	gatewayMu       sync.Mutex
	gatewayInterest map[string]link.InterestCounts
}

// New returns a Manager. It does not listen or dial until Listen and Start are called.
func New(deps Deps, s *Settings) *Manager {
	m := &Manager{
		Acceptor: link.NewAcceptor(deps.Broker, s.Network, s.Host, s.Port), deps: deps,
		peers: make(map[*core.Account][]*Conn), loopSubjects: make(map[*core.Account]string), gatewayInterest: make(map[string]link.InterestCounts),
	}
	m.currentSettings.Store(s)
	return m
}

// settings returns the current settings. A reload replaces them.
func (m *Manager) settings() *Settings { return m.currentSettings.Load() }

// Listen opens the leafnode port, if one is configured.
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
		m.deps.Broker.Log().Noticef("Listening for leafnode connections on %s", netx.JoinHostPort(m.settings().Host, m.Port()))
		m.Serve("leafnode", m.Accept)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range m.settings().Remotes {
		m.startDialerLocked(r)
	}
}

// Peers returns the registered leafnode connections, sorted by connection id.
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
	if !m.everRegistered.Load() {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.peers[acc]
}

// loopPrefix is the prefix of the subjects that are used to detect leafnode loops.
const loopPrefix = protocol.LoopPrefix

// loopTokenBytes is the length of the random token that follows loopPrefix.
const loopTokenBytes = 22

// loopSubject returns an account's loop detection subject, and subscribes to it when the account's first leafnode
// registers. The subscription is announced to the account's leafnodes. If a leafnode announces it back to this server,
// the leafnode connections form a loop. [L-8]
func (m *Manager) loopSubject(acc *core.Account) (string, error) {
	m.mu.Lock()
	s, there := m.loopSubjects[acc]
	if !there {
		s = loopPrefix + rand.Text()[:loopTokenBytes]
		m.loopSubjects[acc] = s
	}
	m.mu.Unlock()
	if there {
		return s, nil
	}
	return s, acc.SubscribeForLoopDetection(s)
}

// isOwnLoopSubject reports whether a subject is the account's own loop detection subject.
func (m *Manager) isOwnLoopSubject(acc *core.Account, subject []byte) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.loopSubjects[acc] == string(subject)
}

// URLs returns the addresses at which spokes can reach this server.
func (m *Manager) URLs() []string { return []string{m.info().IP} }

// ClusterChanged sends the spokes the addresses of this cluster's servers, if the addresses have changed. [L-32]
func (m *Manager) ClusterChanged() {
	info := m.info()
	where := append(slices.Clone(info.LeafURLs), info.WSConnectURLs...)
	m.mu.Lock()
	same := slices.Equal(m.advertisedURLs, where)
	m.advertisedURLs = where
	m.mu.Unlock()
	if same {
		return
	}
	for _, c := range m.Peers() {
		if c.remote == nil {
			c.sendInfoUpdate(info)
		}
	}
}

// ClusterRenamed is called when this server's cluster name has changed. It closes the connections that this server has
// dialed, because the hubs still identify the server by the old name.
func (m *Manager) ClusterRenamed() {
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
	i.Envelopes = true
	i.TraceControl = true
	i.PermissionUpdates = true
	i.Proto, i.MaxControlLine = trace.Level, protocol.AnnouncedControlLine(m.settings().MaxControlLine)
	i.Host, i.Port = netx.PublicAddress(m.settings().Host, m.settings().Advertise, m.Port())
	i.Headers = true
	i.AuthRequired = true
	i.InfoOnConnect = true
	i.TLSRequired = m.settings().TLS != nil
	i.TLSVerify = i.TLSRequired && m.settings().TLS.ClientCAs != nil && m.settings().TLS.ClientAuth != tls.VerifyClientCertIfGiven
	i.IP = netx.JoinHostPort(i.Host, i.Port)
	i.LeafURLs = []string{} // nats-server 2.9 accepts an empty list, but not a missing one
	if !m.settings().NoAdvertise {
		i.LeafURLs = append(i.LeafURLs, i.IP)
	}
	if m.deps.PeerURLs != nil {
		for _, u := range m.deps.PeerURLs() {
			if !slices.Contains(i.LeafURLs, u) {
				i.LeafURLs = append(i.LeafURLs, u)
			}
		}
	}
	i.Cluster = m.deps.Cluster()
	i.Dynamic = false
	i.LameDuck = false
	i.ConnectURLs = nil
	i.WSConnectURLs = nil
	i.XKey = ""
	if m.deps.WebSocketURLs != nil && !m.settings().NoAdvertise {
		i.WSConnectURLs = m.deps.WebSocketURLs()
	}
	return i
}

// UnreachableHubs returns the remotes of the account that have no connection, each by its first address.
func (m *Manager) UnreachableHubs(account string) (list []link.Outage) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, d := range m.dialers {
		if r := d.nextRemote.Load(); r != nil && r.Account == account && len(r.URLs) > 0 && !d.isConnected() {
			list = append(list, link.NewOutage(r.URLs[0].Host, d.failure.Load()))
		}
	}
	return list
}

// DisconnectedRemotes returns the remotes that have no connection.
func (m *Manager) DisconnectedRemotes() (list []*Remote) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range m.settings().Remotes {
		serves := func(d *dialer) bool { return d.nextRemote.Load() == r && d.isConnected() }
		if !slices.ContainsFunc(m.dialers, serves) {
			list = append(list, r)
		}
	}
	return list
}

func (d *dialer) isConnected() bool {
	c := d.conn.Load()
	if c == nil || !c.conn.IsEstablished() {
		return false
	}
	_, isClosed := c.conn.Closed()
	return !isClosed
}
