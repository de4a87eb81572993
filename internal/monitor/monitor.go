package monitor

import (
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

// Source provides the data for the pages. Its functions may be called by any goroutine.
type Source struct {
	Broker  *core.Broker
	Started time.Time // when the server started
	Build   string    // midge's own version, a tag or a commit
	// Options returns the current options. ConfigLoadTime returns when they were loaded. ConfigDigest returns the
	// digest of the configuration file, or "" if there is no file.
	Options        func() *conf.Options
	ConfigLoadTime func() time.Time
	ConfigDigest   func() string
	// Info returns the server's current INFO.
	Info func() *protocol.Info
	// SystemAccount returns the system account, or nil if there is none.
	SystemAccount func() *core.Account
	// AccountJWT returns the JWT that defines an account, or "" if the server is not in operator mode.
	AccountJWT func(account string) string
	// HTTPPort returns the port of the monitoring endpoint, or 0 if it is not listening.
	HTTPPort func() int
	// Routes returns this server's routes, and Cluster describes its cluster. Both return nil if the server is not
	// clustered.
	Routes  func() []*RouteInfo
	Cluster func() *ClusterState
	// OCSPCache describes the OCSP response cache that the ocsp_peer option uses. It returns nil if there is no cache.
	OCSPCache func() *OCSPCacheInfo
	// Gateways describes the gateways. It returns nil if none are configured.
	Gateways func() *GatewayState
	// Leafnodes lists the leafnode connections, and LeafOptions describes their configuration. Both functions may be
	// nil.
	Leafnodes   func() []*LeafInfo
	LeafOptions func() LeafNodeOptsVarz
	// Interest returns the interest exchanged over each link to another server. The function may be nil if the server
	// has no links.
	Interest func() []LinkInterest
	// Streams returns the source of JetStream's monitoring data, or nil if JetStream is disabled.
	Streams func() JetStreamSource
	// RaftGroups returns this server's Raft groups (the meta group and the groups of replicated streams), or nil if it
	// has none.
	RaftGroups func() RaftGroups
	// MQTTPort returns the port of the MQTT listener. It is called only if one is configured.
	MQTTPort func() int
	// WebSocket describes the listener for WebSocket clients. The function may be nil if there is no such listener.
	WebSocket func() WebsocketOptsVarz
	// IsReady reports whether clients can connect.
	IsReady func() bool
	// IsLameDuck reports whether the server is in lame duck mode. The function may be nil if the server never enters
	// that mode.
	IsLameDuck func() bool
	// CheckLeafRemotes returns an error for each leafnode remote without a connection, and CheckOperators for each
	// trusted operator that has expired. Both may be nil.
	CheckLeafRemotes, CheckOperators func() []error
	// TraceDomainNotices describes the servers of the cluster that are outside this server's tracing domain. The
	// function may be nil.
	TraceDomainNotices func() []string
	// Findings counts the open findings that this server reports for its system. The function may be nil.
	Findings func() ([]FindingCount, error)
}

// Monitor builds the monitoring pages of a server. It observes connection events, so that it can also list closed
// connections.
type Monitor struct {
	Source
	closedConns    *closedConnList
	totalClients   atomic.Uint64 // client connections accepted since startup
	cpu            cpuMeter
	mu             sync.Mutex // guards the fields below
	requestsByPath map[string]uint64
	extraPages     map[string]http.Handler
}

// New returns a Monitor that reads its data from src. If the server has no routes, gateways or leafnodes, the
// corresponding functions in src may be nil.
func New(src Source) *Monitor {
	if src.AccountJWT == nil {
		src.AccountJWT = func(string) string { return "" }
	}
	if src.Routes == nil {
		src.Routes = func() []*RouteInfo { return nil }
	}
	if src.Gateways == nil {
		src.Gateways = func() *GatewayState { return nil }
	}
	if src.Streams == nil {
		src.Streams = func() JetStreamSource { return nil }
	}
	if src.RaftGroups == nil {
		src.RaftGroups = func() RaftGroups { return nil }
	}
	if src.Cluster == nil {
		src.Cluster = func() *ClusterState { return nil }
	}
	closed := newClosedConnList()
	src.Broker.OnCloseAll(closed.close)
	return &Monitor{Source: src, closedConns: closed, requestsByPath: make(map[string]uint64), extraPages: make(map[string]http.Handler)}
}

// Opened implements core.ConnObserver. It does nothing, because connections are counted when they are accepted.
func (m *Monitor) Opened(*core.Conn) {}

// LeftAccount implements core.ConnObserver. It does nothing.
func (m *Monitor) LeftAccount(*core.Account) {}

// Closed adds a connection to the list of closed ones. [M-4]
func (m *Monitor) Closed(c *core.Conn, reason protocol.CloseReason) {
	if !c.Kind().IsClient() && !c.Kind().IsLeafnode() {
		return
	}
	was := newConnEntry(c)
	was.fillDetails(time.Now(), true)
	was.truncate()
	m.closedConns.add(&was, reason, m.Options().MaxClosedClients)
}

// IncrementTotalClients adds one to the total number of client connections since startup.
func (m *Monitor) IncrementTotalClients() { m.totalClients.Add(1) }

// Handle registers h to serve an additional page at path.
func (m *Monitor) Handle(path string, h http.Handler) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.extraPages[path] = h
}

// countRequest counts a request for a page. [M-18]
func (m *Monitor) countRequest(path string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.requestsByPath[path]++
}

func (m *Monitor) requestCounts() map[string]uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	copied := make(map[string]uint64, len(m.requestsByPath))
	for k, v := range m.requestsByPath {
		copied[k] = v
	}
	return copied
}
