package core

import (
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/base/wall"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/flows/meter"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// Broker is the Core NATS state of one server: its accounts, connections and statistics.
type Broker struct {
	// Set before the first connection and immutable from then on.
	log           Logger
	limitsChanged []func(acc *Account)
	closers       []func() // see OnCloseAll

	// The seams and hooks, one field each. They too are set before the first connection, and any of them may be unset.
	subscriptionObservers []SubscriptionObserver
	events                ConnObserver
	gateways              Gateways
	watcher               Watcher
	traceDomain           TraceDomain
	responseTracer        ResponseTracer
	witness               Witness
	dropFinder            DropFinder
	keeper                Keeper
	sandbox               Sandbox
	pullKeeper            PullKeeper
	latency               brokerLatency
	newValve              func(c *Conn) Valve                                   // see SetValveFunc
	requesterInfo         func(c *Conn, service string) []byte                  // see SetRequesterInfoFunc
	locateRule            func(g *Grant, subject string, isPublish bool) string // see SetRuleLocator

	// The seams that may be set or removed while the server runs.
	streams    atomic.Pointer[StreamLocator]   // nil unless JetStream is clustered
	failover   atomic.Pointer[Failover]        // nil unless JetStream is clustered
	spanExport atomic.Pointer[spanExportState] // nil unless spans are exported

	evidence      atomic.Value // see Evidence
	flowCollector flows.Collector
	flowBudget    meter.Budget

	goroutines     *group.Group
	processorCount int // GOMAXPROCS when the broker was created
	wallTimers     wall.Timers
	nextID         atomic.Uint64
	conns          sync.Map      // uint64 -> *Conn
	routes         sync.Map      // set of route connections (*Conn), which PingRoutesAndWait pings
	gatewayConns   sync.Map      // set of gateway connections (*Conn), in both directions
	closing        sync.Map      // set of connections (*Conn) that are writing their last data; see AbortCloses
	numLingering   atomic.Int32  // sockets of closed connections that are still open; see startLinger
	closeAllReason atomic.Uint32 // close reason + 1 after CloseAll; 0 before

	mu       sync.Mutex // serializes writes to the accounts map; reads need no lock
	accounts sync.Map   // string -> *Account

	fences       fenceCounter
	gatewayPings gatewayPings

	idlePublishers      sync.Pool     // see BorrowPublisher
	numShareableBatches atomic.Uint32 // tells a read loop whether others have run; see yield.go

	traffic, clientTraffic    inOutTraffic                // traffic of all connections, and of clients only
	subscriptions             atomic.Int64                // number of subscriptions in all accounts
	activeAccounts            atomic.Int64                // number of accounts that have a client or a leafnode
	slowConsumers             [kindCount]atomic.Int64     // number of connections closed as slow consumers, by kind
	openConns                 [kindCount]atomic.Int64     // number of open connections, by kind
	staleConns                [kindCount]atomic.Int64     // number of connections closed as stale, by kind
	stalls                    atomic.Int64                // how often a slow receiver has stalled a publisher
	drops                     *drops.Ledger               // dropped messages that belong to no account; the pointer never changes
	history                   *drops.History              // the pointer never changes
	isWatchingReaders         atomic.Bool                 // see watchStalledReaders
	countsFlows               atomic.Bool                 // see CountFlows
	noStall                   atomic.Bool                 // drop messages for slow consumers instead of stalling publishers
	maxPayload, maxSubjectLen atomic.Int64                // bytes; see SetSizeLimits
	protocolLog               atomic.Pointer[ProtocolLog] // nil: deliveries are not logged

	// server identifies this server in the events and traces that it publishes. It is nil if there is no system
	// account, and then no traces are published. [T-21]
	server      atomic.Pointer[trace.Server]
	seq         atomic.Uint64               // last sequence number returned by NextEventSeq
	tracePolicy atomic.Pointer[TracePolicy] // never nil
	logins      atomic.Pointer[Logins]      // nil until SetLogins

	systemAccount  atomic.Pointer[Account] // nil if there is none
	memoryWarnedAt mono.Atomic             // see LacksMemoryFor
}

// New returns a broker that has only the global account. The broker starts its goroutines in g.
func New(g *group.Group, log Logger) *Broker {
	b := &Broker{goroutines: g, log: log, processorCount: runtime.GOMAXPROCS(0)}
	b.flowBudget.Wake = b.flowCollector.Wake
	b.history = drops.NewHistory()
	b.drops = drops.NewLedger("", b.history)
	b.SetSizeLimits(defaultMaxPayload, 0)
	b.SetTracePolicy(TracePolicy{})
	b.Account(GlobalAccount)
	return b
}

// WallTimers returns the timers for the moments at which credentials expire. The server reschedules them after a step
// of the clock.
func (b *Broker) WallTimers() *wall.Timers { return &b.wallTimers }

// SetConnObserver sets the observer that is notified when connections open and close. Call it before the first
// connection is created.
func (b *Broker) SetConnObserver(e ConnObserver) { b.events = e }

// SetGateways sets the component that forwards messages to other clusters. Call it before the first connection is
// created.
func (b *Broker) SetGateways(g Gateways) { b.gateways = g }

// SetRequesterInfoFunc sets the function that describes a requester in JSON, for service imports that have "share" set.
// The function's service argument is usually empty. If the request passes through a chain of imports, it is the name of
// the account that forwards the request. Call SetRequesterInfoFunc before the first connection is created.
func (b *Broker) SetRequesterInfoFunc(fn func(c *Conn, service string) []byte) { b.requesterInfo = fn }

// OnLimitsChanged adds a function that is called whenever the limits of an account change. Call OnLimitsChanged
// before the first connection is created.
func (b *Broker) OnLimitsChanged(fn func(acc *Account)) {
	b.limitsChanged = append(b.limitsChanged, fn)
}

// AddSubscriptionObserver adds an observer of subscriptions. Call it before the first connection is created.
func (b *Broker) AddSubscriptionObserver(o SubscriptionObserver) {
	b.subscriptionObservers = append(b.subscriptionObservers, o)
}

// SetNoStall sets whether messages for a slow consumer are dropped instead of stalling their publisher.
func (b *Broker) SetNoStall(on bool) { b.noStall.Store(on) }

// SetTraceServerInfo sets the description of this server that trace messages carry. If s is nil, no trace messages are
// published.
func (b *Broker) SetTraceServerInfo(s *trace.Server) { b.server.Store(s) }

// TraceServerInfo returns the server description set by SetTraceServerInfo, or nil if there is none.
func (b *Broker) TraceServerInfo() *trace.Server { return b.server.Load() }

// NextEventSeq returns the next sequence number for the "server" field of events and trace messages. [T-21]
func (b *Broker) NextEventSeq() uint64 { return b.seq.Add(1) }

// NextID returns the next connection id. All kinds of connections share one counter.
func (b *Broker) NextID() uint64 { return b.nextID.Add(1) }

// Go runs fn on a goroutine that Shutdown waits for.
func (b *Broker) Go(name string, fn func()) { b.goroutines.Go(name, fn) }

// Log returns the server's log.
func (b *Broker) Log() Logger { return b.log }

// Conn returns the open connection with the given id, or nil if there is none.
func (b *Broker) Conn(id uint64) *Conn {
	if c, ok := b.conns.Load(id); ok {
		return c.(*Conn)
	}
	return nil
}

// ConnCount returns the number of open connections of a kind.
func (b *Broker) ConnCount(k Kind) int { return int(b.openConns[k].Load()) }

// NumActiveAccounts returns the number of accounts that have a client or a leafnode on this server.
func (b *Broker) NumActiveAccounts() int { return int(b.activeAccounts.Load()) }

// EachConn calls fn for each open connection, and stops when fn returns false.
func (b *Broker) EachConn(fn func(c *Conn) bool) {
	b.conns.Range(func(_, c any) bool { return fn(c.(*Conn)) })
}

// CloseAll closes every connection. Connections that are created afterwards are closed immediately.
func (b *Broker) CloseAll(reason protocol.CloseReason) {
	b.closeAllReason.Store(uint32(reason) + 1)
	b.EachConn(func(c *Conn) bool {
		c.Close(reason)
		return true
	})
	for _, closer := range b.closers {
		closer()
	}
	b.history.Close()
	// A running timer would keep the server in memory.
	for acc := range b.Accounts() {
		if t := acc.responses.Load(); t != nil {
			t.stop()
		}
	}
}

// OnCloseAll adds a function that CloseAll calls after it has closed the connections. Call OnCloseAll before the first
// connection is created.
func (b *Broker) OnCloseAll(fn func()) { b.closers = append(b.closers, fn) }

// IsClosing reports whether CloseAll has been called.
func (b *Broker) IsClosing() bool { return b.closeAllReason.Load() != 0 }

// Totals are the server's statistics.
type Totals struct {
	In, Out             Traffic
	ClientIn, ClientOut Traffic        // the part of In and Out that belongs to clients
	Subscriptions       int64          // current number of subscriptions
	SlowConsumers       map[Kind]int64 // connections closed as slow consumers
	StaleConnections    map[Kind]int64 // connections closed because the peer stopped responding
	Stalls              int64          // how often a slow receiver has stalled a publisher
}

// Totals returns the statistics of all connections since the server started.
func (b *Broker) Totals() Totals {
	t := Totals{
		In: b.traffic.in.load(), Out: b.traffic.out.load(),
		ClientIn: b.clientTraffic.in.load(), ClientOut: b.clientTraffic.out.load(),
		Subscriptions: b.subscriptions.Load(), Stalls: b.stalls.Load(),
		SlowConsumers: make(map[Kind]int64, kindCount), StaleConnections: make(map[Kind]int64, kindCount),
	}
	for k := range kindCount {
		t.SlowConsumers[k] = b.slowConsumers[k].Load()
		t.StaleConnections[k] = b.staleConns[k].Load()
	}
	return t
}
