package monitor

import (
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/protocol"
)

// Source provides the data for the pages. Its functions may be called by any goroutine.
type Source struct {
	Broker  *core.Broker
	Started time.Time
	Build   string // midge's own version, a tag or a commit
	// Options returns the current options, Loaded when they were loaded, and Digest
	// that of their file, empty without one.
	Options func() *conf.Options
	Loaded  func() time.Time
	Digest  func() string
	// Info is the server's current INFO.
	Info func() *protocol.Info
	// System is the system account, nil without one.
	System func() *core.Account
	// Token is the JWT that an account comes from, empty without operators.
	Token func(account string) string
	// HTTPPort is the port that the endpoint listens on, 0 for none.
	HTTPPort func() int
	// Routes returns this server's routes and Cluster describes its cluster; nil for none.
	Routes  func() []*RouteInfo
	Cluster func() *ClusterState
	// OCSPCache describes the cache of ocsp_peer: nil for none.
	OCSPCache func() *OCSPCacheInfo
	// Gateways describes the gateways: nil for none.
	Gateways func() *GatewayState
	// Leafnodes and Leaf describe the leafnodes; nil where there are none.
	Leafnodes func() []*LeafInfo
	Leaf      func() LeafNodeOptsVarz
	// Interest lists what goes over links; nil without any.
	Interest func() []LinkInterest
	// Streams describes streams: nil without JetStream.
	Streams func() Streams
	// Groups returns this server's Raft groups: those of replicated streams and the meta group; nil without
	// any.
	Groups func() Groups
	// WebSocket describes the listener for WebSocket clients; nil without one.
	WebSocket func() WebsocketOptsVarz
	// Ready reports whether clients can connect.
	Ready func() bool
	// LameDuck reports whether the server is sending its clients away; nil if it never does.
	LameDuck func() bool
}

// Monitor returns the monitoring pages of a server. It observes connections, so that it can
// list closed ones.
type Monitor struct {
	Source
	closed  *closedList
	ever    atomic.Uint64 // client connections since the start
	cpu     cpuMeter
	mu      sync.Mutex // guards the fields below
	reqs    map[string]uint64
	further map[string]http.Handler
}

// New makes a monitor of a server. A source without links needs no functions
// for them.
func New(src Source) *Monitor {
	if src.Token == nil {
		src.Token = func(string) string { return "" }
	}
	if src.Routes == nil {
		src.Routes = func() []*RouteInfo { return nil }
	}
	if src.Gateways == nil {
		src.Gateways = func() *GatewayState { return nil }
	}
	if src.Streams == nil {
		src.Streams = func() Streams { return nil }
	}
	if src.Groups == nil {
		src.Groups = func() Groups { return nil }
	}
	if src.Cluster == nil {
		src.Cluster = func() *ClusterState { return nil }
	}
	return &Monitor{Source: src, closed: newClosedList(), reqs: make(map[string]uint64), further: make(map[string]http.Handler)}
}

// Opened implements core.Events. Connections are counted by Accepted.
func (m *Monitor) Opened(*core.Conn) {}

// Left implements core.Events.
func (m *Monitor) Left(*core.Account) {}

// Closed adds a connection to the list of closed ones. [M-4]
func (m *Monitor) Closed(c *core.Conn, reason protocol.CloseReason) {
	if !c.Kind().IsClient() && !c.Kind().IsLeafnode() {
		return
	}
	was := figuresOf(c)
	was.describe(time.Now(), true)
	if len(was.SubsDetail) > closedSubs {
		was.SubsDetail = slices.Clone(was.SubsDetail[:closedSubs])
	}
	m.closed.add(&was, reason, m.Options().MaxClosedClients)
}

// Accepted counts a client connection.
func (m *Monitor) Accepted() { m.ever.Add(1) }

// Handle adds a page.
func (m *Monitor) Handle(path string, h http.Handler) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.further[path] = h
}

// countRequest counts a request for a page. [M-18]
func (m *Monitor) countRequest(path string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reqs[path]++
}

func (m *Monitor) requests() map[string]uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	copied := make(map[string]uint64, len(m.reqs))
	for k, v := range m.reqs {
		copied[k] = v
	}
	return copied
}
