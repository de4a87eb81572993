package core

import "github.com/midge-nats/midge/trace"

// Kind is the type of a publisher or subscriber: a client, a link, or a part of this server. Kind values are compared
// only in this file and in audience.go; other code uses the tables and predicates defined in these two files.
type Kind uint8

// The kinds. A leafnode connection has one of two kinds, depending on whether this server is its hub or its spoke.
const (
	KindClient    Kind = iota
	KindRoute          // another server of this cluster
	KindGateway        // a server of another cluster
	KindLeafHub        // a leafnode connection in which this server is the hub
	KindLeafSpoke      // a leafnode connection in which this server is the spoke
	KindSystem         // the server's own events and services
	KindJetStream      // a stream or consumer
	KindAccount        // the server publishing on behalf of an account, for example traces [T-35]
	kindCount
)

// kindInfo lists the properties of each kind. The rules for forwarding between kinds are in audience.go.
var kindInfo = [kindCount]struct {
	name   string
	prefix string     // label of the connection id in log lines
	web    string     // the same label for WebSocket connections
	wire   trace.Kind // number that represents the kind in trace events
	link   bool       // messages are forwarded once per connection, not once per subscription
}{
	KindClient:    {"Client", "cid", "wid", 0, false},
	KindRoute:     {"Router", "rid", "", 1, true},
	KindGateway:   {"Gateway", "gid", "", 2, true},
	KindLeafHub:   {"Leafnode", "lid", "lid_ws", 4, true},
	KindLeafSpoke: {"Leafnode", "lid", "lid_ws", 4, true},
	KindSystem:    {"System", "sid", "", 3, false},
	KindJetStream: {"JetStream", "jid", "", 5, false},
	KindAccount:   {"Account", "aid", "", 6, false},
}

// String returns the name used in log lines and monitoring.
func (k Kind) String() string { return kindInfo[k].name }

// TraceKind returns the number that represents k in trace events. [T-19]
func (k Kind) TraceKind() trace.Kind { return kindInfo[k].wire }

// IsLink reports whether k is a connection to another server. A message is sent over a link at most once, however
// many matching subscriptions the other server has.
func (k Kind) IsLink() bool { return kindInfo[k].link }

// IsClient reports whether k is a client connection. Only messages from clients are sampled for tracing, refused with
// -ERR, or given a "no responders" response.
func (k Kind) IsClient() bool { return k == KindClient }

// IsInternalAccountClient reports whether k is the server itself, publishing on behalf of an account.
func (k Kind) IsInternalAccountClient() bool { return k == KindAccount }

// IsRoute reports whether the peer is another server of this cluster. A response for another cluster that arrived
// over a route is not forwarded to another route. [gateway.md 8.3]
func (k Kind) IsRoute() bool { return k == KindRoute }

// IsGateway reports whether the peer is a server of another cluster.
func (k Kind) IsGateway() bool { return k == KindGateway }

// The groups in which link traffic is counted. Both kinds of leafnode connection share one group.
const (
	routeLinks = iota
	gatewayLinks
	leafnodeLinks
	linkGroupCount
)

// linkStatsIndex returns the group that a kind of link belongs to.
func (k Kind) linkStatsIndex() int { return min(int(k-KindRoute), leafnodeLinks) }
