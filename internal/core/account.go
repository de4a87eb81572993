package core

import (
	"cmp"
	"iter"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/base/token"
	"github.com/midge-nats/midge/internal/flows/meter"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/pubsub/sublist"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/protocol"
)

// Account is one isolated subject space.
type Account struct {
	// Immutable after construction.
	name      string
	nameBytes []byte // the name as bytes, for the control lines sent to other servers
	broker    *Broker
	subs      *sublist.Sublist[*Subscription]
	// replyToken is a part of the reply subjects that this server generates for requests to the account's services. It
	// identifies this server, so that the responses are routed back here.
	replyToken token.Token

	isSystem      atomic.Bool
	displayName   atomic.Pointer[string] // nil unless SetDisplayName was called
	mappings      atomic.Pointer[subject.Mappings]
	tracing       atomic.Pointer[Tracing]
	traceView     atomic.Uint32                // a trace.View
	slowConsumers atomic.Int64                 // connections closed as slow consumers
	drops         atomic.Pointer[drops.Ledger] // nil until the first message is dropped

	pause       clientPause
	changeEnded atomic.Pointer[chan struct{}] // nil unless a change has paused the account; see change.go
	callout     accountCallout

	// What each seam needs for an account. These fields are safe for concurrent use.
	watches         atomic.Pointer[watchFilter]    // see SetSelector
	awaited         atomic.Pointer[AwaitedReplies] // see SetAwaitedReplies
	evidence        atomic.Value                   // see Evidence
	measuredReplies pendingLatencyReplies
	failover        accountFailover
	importedInboxes importedInboxes
	serialsUntil    mono.Atomic // see RequestSerialsAndWait; 0 if the messages get no numbers

	exports       atomic.Pointer[[]*Export]
	streamImports atomic.Pointer[streamImportTable]
	pullImports   atomic.Pointer[[]*ServiceImport] // see setPullImports
	responses     atomic.Pointer[responseTable]    // created on the first request to an exported service

	importMu       sync.Mutex // guards the field below; taken before interestMu
	serviceImports []*ServiceImport

	handlersMu        sync.Mutex               // guards the field below; taken before any interestMu
	importingHandlers map[*Subscription]string // internal subscriptions that also receive from stream imports, each with its JetStream stream's name or ""

	remoteQueueMembers atomic.Int64 // number of queue group members on other servers
	mqttShareMembers   atomic.Int64 // see Subscription.indicatesMQTTShare
	singleResponseSubs atomic.Int64 // number of subscriptions to the reply subject of one particular service request

	// Every publisher writes these after each batch, and reads the fields above for each message.
	_           cacheLinePad
	traffic     inOutTraffic
	linkTraffic [linkGroupCount]inOutTraffic // the part of the traffic field that went over links

	flows        meter.Account
	lost, unseen atomic.Pointer[SharedMeter] // see unknownSenders and unseenWorkers
	importsBySub sync.Map                    // each *ServiceImport, by its *Subscription

	// interestMu makes a change of interest and its announcement to links one atomic step. Release it with
	// unlockInterest.
	interestMu sync.Mutex
	// announcedLinks are the links on which interest is queued. interestMu guards it.
	announcedLinks map[*Conn]struct{}
	// mappingSources has a dummy subscription for the source subject of each mapping, so that leafnodes forward the
	// messages to be mapped. These subscriptions receive nothing, and are not in subs.
	mappingSources []*Subscription

	connMu    sync.Mutex // guards the fields below
	conns     map[*Conn]struct{}
	leafnodes map[*Conn]struct{}
	isActive  bool // counts in Broker.activeAccounts
	limits    AccountLimits
	// remoteConns and remoteLeafnodes count the account's clients and leafnodes on other servers, as last reported by
	// those servers.
	remoteConns     int
	remoteLeafnodes int
}

// cacheLinePad prevents false sharing between the fields before and after it.
type cacheLinePad [64]byte

// AccountLimits limits an account's connections. A negative number means unlimited, and 0 allows nothing.
type AccountLimits struct {
	Connections   int
	Leafnodes     int
	Subscriptions int   // per connection
	PayloadBytes  int64 // per message
}

// Unlimited is the AccountLimits value that imposes no limits.
var Unlimited = AccountLimits{-1, -1, -1, -1}

// NewAccountLimits converts the limits in a JWT or a configuration. There, only -1 means unlimited, and a lower number
// allows nothing.
func NewAccountLimits(conns, leafnodes, subs, payloadBytes int64) AccountLimits {
	convert := func(n int64) int64 {
		if n < -1 {
			return 0
		}
		return n
	}
	count := func(n int64) int { return int(min(convert(n), math.MaxInt)) }
	return AccountLimits{
		Connections: count(conns), Leafnodes: count(leafnodes), Subscriptions: count(subs), PayloadBytes: convert(payloadBytes),
	}
}

// Tracing is an account's configuration for tracing messages that have a sampled traceparent header but name no trace
// destination. [T-10]
type Tracing struct {
	Dest     string // subject to which the trace messages are published
	Sampling int    // percentage of these messages that are traced
}

func newAccount(b *Broker, name string) *Account {
	a := &Account{
		name: name, nameBytes: []byte(name), broker: b, subs: sublist.New[*Subscription](), replyToken: token.New(0, 1),
		conns: make(map[*Conn]struct{}), limits: Unlimited,
	}
	a.flows.Init(&b.flowBudget)
	return a
}

// Name returns the account's name. In operator mode the name is the account's public key.
func (a *Account) Name() string { return a.name }

// SetDisplayName sets a human-readable name for an account whose real name is a public key.
func (a *Account) SetDisplayName(name string) { a.displayName.Store(&name) }

// DisplayName returns the account's human-readable name, or Name if none was set.
func (a *Account) DisplayName() string {
	if d := a.displayName.Load(); d != nil && *d != "" {
		return *d
	}
	return a.name
}

// SetMappings replaces the account's subject mappings; nil removes them. The source subjects of the mappings are
// announced to leafnodes as interest, so that the leafnodes forward the messages that this server has to map. [L-24]
func (a *Account) SetMappings(m *subject.Mappings) {
	defer a.updateWatches()
	a.interestMu.Lock()
	defer a.unlockInterest()
	before := a.mappingSources
	a.mappings.Store(m)
	a.mappingSources = nil
	for _, source := range m.List() {
		s := newSubscription(a, nil, []byte(source.Source), nil, nil, mono.Now())
		s.private = true
		a.mappingSources = append(a.mappingSources, s)
		a.notifyObserversLocked(s, 1)
	}
	for _, s := range before {
		a.notifyObserversLocked(s, -1)
	}
}

// Mappings returns the account's subject mappings, or nil if there are none.
func (a *Account) Mappings() *subject.Mappings { return a.mappings.Load() }

// SetTracing sets how messages with a sampled traceparent header are traced; nil removes the setting.
func (a *Account) SetTracing(t *Tracing) { a.tracing.Store(t) }

// Tracing returns the configuration set by SetTracing. If none is set, it normally returns nil. But while the server
// exports spans it returns an empty configuration instead, so that the account's messages are still traced.
func (a *Account) Tracing() *Tracing {
	if t := a.tracing.Load(); t != nil {
		return t
	}
	return a.broker.defaultTracing()
}

// SetLimits replaces the account's limits. If the account has more connections than the new limit allows, the newest
// connections are closed.
func (a *Account) SetLimits(l AccountLimits) {
	a.connMu.Lock()
	changed := a.limits != l
	a.limits = l
	a.connMu.Unlock()
	a.CloseExcessConns(0)
	if changed {
		for _, notify := range a.broker.limitsChanged {
			notify(a)
		}
	}
}

// CloseExcessConns closes the newest connections until the account is within its connection limit. The parameter
// remoteConns is the number of the account's connections on other servers, which also count against the limit.
func (a *Account) CloseExcessConns(remoteConns int) {
	a.connMu.Lock()
	var over []*Conn
	if limit := a.limits.Connections; limit >= 0 && len(a.conns)+remoteConns > limit {
		open := make(map[*Conn]struct{}, len(a.conns))
		for c := range a.conns {
			if _, closed := c.Closed(); !closed {
				open[c] = struct{}{}
			}
		}
		over = newestConns(open, len(open)+remoteConns-limit)
	}
	a.connMu.Unlock()
	for _, c := range over {
		c.Fail(protocol.ErrMaxAccountConnections)
	}
}

// SetRemoteConns sets how many clients and leafnodes the account has on other servers, which count against its limits
// on this server too.
func (a *Account) SetRemoteConns(clients, leafnodes int) {
	a.connMu.Lock()
	defer a.connMu.Unlock()
	a.remoteConns, a.remoteLeafnodes = clients, leafnodes
}

// Limits returns the account's limits.
func (a *Account) Limits() AccountLimits {
	a.connMu.Lock()
	defer a.connMu.Unlock()
	return a.limits
}

// newestConns returns the n most recently created connections in set.
func newestConns(set map[*Conn]struct{}, n int) []*Conn {
	if n <= 0 {
		return nil
	}
	list := slices.SortedFunc(maps.Keys(set), func(a, b *Conn) int { return cmp.Compare(b.id, a.id) })
	return list[:min(n, len(list))]
}

// addConn adds a connection and reports whether the account's limit allowed it.
func (a *Account) addConn(c *Conn) bool {
	a.connMu.Lock()
	defer a.connMu.Unlock()
	if _, there := a.conns[c]; there {
		return true
	}
	if a.limits.Connections >= 0 && len(a.conns)+a.remoteConns >= a.limits.Connections {
		return false
	}
	a.conns[c] = struct{}{}
	a.updateActiveLocked()
	return true
}

// addLeafnode is like addConn, but adds a leafnode connection.
func (a *Account) addLeafnode(c *Conn) bool {
	a.connMu.Lock()
	defer a.connMu.Unlock()
	if a.limits.Leafnodes >= 0 && len(a.leafnodes)+a.remoteLeafnodes >= a.limits.Leafnodes {
		return false
	}
	if a.leafnodes == nil {
		a.leafnodes = make(map[*Conn]struct{})
	}
	a.leafnodes[c] = struct{}{}
	a.updateActiveLocked()
	return true
}

func (a *Account) removeConn(c *Conn) {
	a.connMu.Lock()
	defer a.connMu.Unlock()
	delete(a.conns, c)
	delete(a.leafnodes, c)
	a.updateActiveLocked()
}

// updateActiveLocked makes the account count in Broker.NumActiveAccounts if it has a client or a leafnode.
func (a *Account) updateActiveLocked() {
	switch isActive := len(a.conns)+len(a.leafnodes) > 0; {
	case isActive && !a.isActive:
		a.isActive = true
		a.broker.activeAccounts.Add(1)
	case !isActive && a.isActive:
		a.isActive = false
		a.broker.activeAccounts.Add(-1)
	}
}

// Leafnodes returns the account's leafnode connections, in no particular order.
func (a *Account) Leafnodes() []*Conn {
	a.connMu.Lock()
	defer a.connMu.Unlock()
	return slices.Collect(maps.Keys(a.leafnodes))
}

// Conns returns the account's connections, including leafnodes, in no particular order.
func (a *Account) Conns() []*Conn {
	a.connMu.Lock()
	defer a.connMu.Unlock()
	return slices.AppendSeq(slices.Collect(maps.Keys(a.conns)), maps.Keys(a.leafnodes))
}

// ConnCount returns the number of connections that the account has.
func (a *Account) ConnCount() (clients, leafnodes int) {
	a.connMu.Lock()
	defer a.connMu.Unlock()
	return len(a.conns), len(a.leafnodes)
}

// SlowConsumers returns how many of the account's connections were closed for being too
// slow.
func (a *Account) SlowConsumers() int64 { return a.slowConsumers.Load() }

// Traffic returns the messages and bytes received from the account's publishers (in) and sent to its subscribers
// (out).
func (a *Account) Traffic() (in, out Traffic) { return a.traffic.in.load(), a.traffic.out.load() }

// LinkTraffic returns the part of the account's traffic that was received from and sent to other servers over links
// of the given kind.
func (a *Account) LinkTraffic(kind Kind) (in, out Traffic) {
	f := &a.linkTraffic[kind.linkStatsIndex()]
	return f.in.load(), f.out.load()
}

// Subscriptions iterates over the account's subscriptions, in no particular order.
func (a *Account) Subscriptions() iter.Seq[*Subscription] {
	return func(yield func(*Subscription) bool) {
		for _, s := range a.subs.All() {
			if !yield(s) {
				return
			}
		}
	}
}

// SubscriptionCount returns the number of the account's subscriptions.
func (a *Account) SubscriptionCount() int { return a.subs.Len() }

// Sublist returns the account's subscriptions as a sublist, which looks them up by subject.
func (a *Account) Sublist() *sublist.Sublist[*Subscription] { return a.subs }

// GatewaySubscriptions returns the other clusters' subscriptions that match subject, or all of them if subject is nil.
// Those of the nearest cluster come first.
func (a *Account) GatewaySubscriptions(subject []byte) []GatewaySubscription {
	if g := a.broker.gateways; g != nil {
		return g.Subscriptions(a, subject)
	}
	return nil
}

// HasInterest reports whether subject has a subscriber, in this cluster or in another one. A gateway reply subject is
// always assumed to have a subscriber in the cluster that it names.
func (a *Account) HasInterest(subject []byte) bool {
	if a.subs.HasInterest(subject) || IsGatewayReply(subject) {
		return true
	}
	g := a.broker.gateways
	return g != nil && g.HasInterest(a, subject)
}

// HasSubscription reports whether this cluster or another one has a subscription to exactly this subject in the given
// queue group. If queue is empty, it looks for a plain subscription.
func (a *Account) HasSubscription(subject []byte, queue string) bool {
	g := a.broker.gateways
	return a.subs.HasSubscription(subject, queue) || (g != nil && g.HasSubscription(a, subject, queue))
}

// ListQueueGroups returns the sorted names of the queue groups that subscribe to exactly subj, other than those behind
// gateways.
func (a *Account) ListQueueGroups(subj string) (names []string) {
	for _, g := range a.subs.Match([]byte(subj)).Queues {
		if slices.ContainsFunc(g.Members, func(s *Subscription) bool { return s.subject == subj }) {
			names = append(names, g.Name)
		}
	}
	slices.Sort(names)
	return names
}

// HasGatewayInterest reports whether another cluster has a subscriber for subject.
func (a *Account) HasGatewayInterest(subject []byte) bool {
	g := a.broker.gateways
	return g != nil && g.HasInterest(a, subject)
}

// HasGatewaySubscription reports whether another cluster has a plain subscription to exactly this subject.
func (a *Account) HasGatewaySubscription(subject []byte) bool {
	g := a.broker.gateways
	return g != nil && g.HasSubscription(a, subject, "")
}

// MapSubject returns subj as the account's mappings change it.
func (a *Account) MapSubject(subj string) string {
	m := Msg{Account: a, Subject: []byte(subj)}
	m.applyMappings()
	return string(m.Subject)
}
