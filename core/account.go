package core

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/token"
	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/pubsub/sublist"
	"github.com/midge-nats/midge/protocol"
)

// Account is one isolated subject space.
type Account struct {
	// Immutable after construction.
	name       string
	wire       []byte // the name, for control lines of links
	broker     *Broker
	subs       *sublist.Sublist[*Subscription]
	replyToken token.Token // in the reply subjects by which responses of its services reach this server

	system        atomic.Bool
	display       atomic.Pointer[string] // nil if the name itself is shown
	mappings      atomic.Pointer[subject.Mappings]
	tracing       atomic.Pointer[Tracing]
	traffic       flow
	links         [linkGroups]flow             // the part of traffic that went over links
	slowConsumers atomic.Int64                 // connections closed as slow consumers
	drops         atomic.Pointer[drops.Ledger] // nil while no message was discarded

	exports       atomic.Pointer[[]*Export]
	streamImports atomic.Pointer[[]*StreamImport]
	responses     atomic.Pointer[responseTable] // made with the first request to a service

	importMu       sync.Mutex // guards the field below; taken before interestMu
	serviceImports []*ServiceImport

	handlersMu        sync.Mutex // guards the field below; taken before any interestMu
	importingHandlers map[*Subscription]struct{}

	remoteMembers      atomic.Int64   // queue subscriptions that links hold
	singleResponseSubs atomic.Int64   // subscriptions that match individual responses
	measuredReplies    latencyReplies // its users' requests that are measured

	// interestMu makes a change of interest and its announcement to links one atomic step.
	interestMu     sync.Mutex
	mappingSources []*Subscription // announce the sources of mappings; not in subs

	connMu    sync.Mutex // guards the fields below
	conns     map[*Conn]struct{}
	leafnodes map[*Conn]struct{}
	limits    AccountLimits
	// remoteConns and remoteLeafnodes are the account's connections on other servers,
	// as those last reported them.
	remoteConns     int
	remoteLeafnodes int
}

// AccountLimits limits an account's connections. A negative number means
// unlimited.
type AccountLimits struct {
	Connections   int
	Leafnodes     int
	Subscriptions int   // per connection
	PayloadBytes  int64 // per message
}

// Unlimited limits nothing.
var Unlimited = AccountLimits{-1, -1, -1, -1}

// Tracing is the trace destination for messages that have a sampled traceparent and no destination
// of their own. [T-10]
type Tracing struct {
	Dest     string
	Sampling int // percent
}

func newAccount(b *Broker, name string) *Account {
	return &Account{
		name: name, wire: []byte(name), broker: b, subs: sublist.New[*Subscription](), replyToken: token.New(0, 1),
		conns: make(map[*Conn]struct{}), limits: Unlimited,
	}
}

// Name returns the account's name; in operator mode its public key.
func (a *Account) Name() string { return a.name }

// SetDisplayName sets the name to show for an account whose own name is a key.
func (a *Account) SetDisplayName(name string) { a.display.Store(&name) }

// DisplayName returns the name to show to people.
func (a *Account) DisplayName() string {
	if d := a.display.Load(); d != nil && *d != "" {
		return *d
	}
	return a.name
}

// SetMappings replaces the account's subject mappings; nil for none. Their sources are
// announced to leafnodes as interest, so that these send what is mapped here. [L-24]
func (a *Account) SetMappings(m *subject.Mappings) {
	a.interestMu.Lock()
	defer a.interestMu.Unlock()
	before := a.mappingSources
	a.mappings.Store(m)
	a.mappingSources = nil
	for _, source := range m.List() {
		s := newSubscription(a, nil, []byte(source.Source), nil, nil, time.Now().UnixNano())
		s.private = true
		a.mappingSources = append(a.mappingSources, s)
		a.reportInterestLocked(s, 1)
	}
	for _, s := range before {
		a.reportInterestLocked(s, -1)
	}
}

// Mappings returns the account's subject mappings, nil for none.
func (a *Account) Mappings() *subject.Mappings { return a.mappings.Load() }

// SetTracing sets the trace destination for sampled traceparent headers; nil
// for none.
func (a *Account) SetTracing(t *Tracing) { a.tracing.Store(t) }

// Tracing returns what SetTracing set, else the tracing that exporting spans needs.
func (a *Account) Tracing() *Tracing {
	if t := a.tracing.Load(); t != nil {
		return t
	}
	return a.broker.exportTracing()
}

// SetLimits replaces the account's limits. Connections over a lowered one are
// closed, the newest first.
func (a *Account) SetLimits(l AccountLimits) {
	a.connMu.Lock()
	changed := a.limits != l
	a.limits = l
	a.connMu.Unlock()
	a.CloseExcessConns(0)
	if changed && a.broker.limitsChanged != nil {
		a.broker.limitsChanged(a)
	}
}

// CloseExcessConns closes the newest connections over the account's limit. elsewhere is the number
// of connections on other servers, which count against it too.
func (a *Account) CloseExcessConns(elsewhere int) {
	a.connMu.Lock()
	var over []*Conn
	if limit := a.limits.Connections; limit >= 0 && len(a.conns)+elsewhere > limit {
		open := make(map[*Conn]struct{}, len(a.conns))
		for c := range a.conns {
			if _, closed := c.Closed(); !closed {
				open[c] = struct{}{}
			}
		}
		over = newestConns(open, len(open)+elsewhere-limit)
	}
	a.connMu.Unlock()
	for _, c := range over {
		c.Fail(protocol.ErrMaxAccountConnections)
	}
}

// SetRemoteConns sets how many clients and leafnodes the account has on other servers,
// which count against its limits here.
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

// newestConns returns the n connections of set that were made last.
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
	return true
}

// addLeafnode is addConn for a leafnode.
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
	return true
}

func (a *Account) removeConn(c *Conn) {
	a.connMu.Lock()
	defer a.connMu.Unlock()
	delete(a.conns, c)
	delete(a.leafnodes, c)
}

// Leafnodes lists the account's leafnodes in no order.
func (a *Account) Leafnodes() []*Conn {
	a.connMu.Lock()
	defer a.connMu.Unlock()
	return slices.Collect(maps.Keys(a.leafnodes))
}

// Conns lists the account's connections, leafnodes included, in no order.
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

// Traffic returns what the account's publishers sent and its subscribers got.
func (a *Account) Traffic() (in, out Traffic) { return a.traffic.in.load(), a.traffic.out.load() }

// LinkTraffic returns the part of the account's traffic that came from, and went to,
// other servers by a kind of link.
func (a *Account) LinkTraffic(kind Kind) (in, out Traffic) {
	f := &a.links[kind.linkGroup()]
	return f.in.load(), f.out.load()
}

// Subscriptions lists the account's interest in no order.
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

// Index returns the account's subject index.
func (a *Account) Index() *sublist.Sublist[*Subscription] { return a.subs }

// HasInterest reports whether anybody subscribes to a subject, here or in another
// cluster. A reply mapped by another cluster always has a subscriber there.
func (a *Account) HasInterest(subject []byte) bool {
	if a.subs.HasInterest(subject) || IsGatewayReply(subject) {
		return true
	}
	g := a.broker.gateways
	return g != nil && g.HasInterest(a, subject)
}

// HasSubscription reports whether there is a subscription to exactly this subject, here
// or in another cluster: in the queue group, or a plain one if queue is empty.
func (a *Account) HasSubscription(subject []byte, queue string) bool {
	g := a.broker.gateways
	return a.subs.HasSubscription(subject, queue) || g != nil && g.HasSubscription(a, subject, queue)
}
