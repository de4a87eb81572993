package core

import (
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/base/wall"
	"github.com/midge-nats/midge/internal/flows/meter"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/protocol"
)

// Conn is a connection to a client, route, gateway or leafnode. The fields that its read loop owns are kept apart
// from the fields that other goroutines access.
type Conn struct {
	// Immutable after construction.
	id            uint64
	peer          Peer // the protocol-specific half of the connection
	broker        *Broker
	startTime     time.Time
	style         ControlLineFormatter // formats the control lines of a link; nil for clients
	mqtt          MQTTPeer             // the peer field as an MQTTPeer; nil if it is not an MQTT client
	nonce         string               // the nonce that the peer has to sign; empty if there is none
	tlsFirst      bool                 // TLS began before INFO
	remoteAccount string               // the other server's name for the account, if it differs from ours; see SetRemoteAccount
	dialedUser    string               // see SetDialedUser
	valve         Valve                // nil on an ordinary server
	inputEnded    chan struct{}        // closed when the read loop reads no more; nil if it is not an MQTT client
	startWriter   func()               // writeLoop as a bound method, so that starting it allocates no closure

	// The transport is set before Serve, and changed later only by WrapTransport. The read loop and the flushing
	// goroutine read it without a lock; other goroutines must hold mu.
	nc        net.Conn
	tryWriter netx.TryWriter // nil if the transport supports only blocking writes

	// Owned by the read loop.
	publisher    Publisher
	closedInline bool // closeFromReadLoop was called, so teardown has to close the socket
	uncounted    bool // no longer in Broker.openConns; see ExcludeFromConnCount

	linger *lingeringSocket // nil unless the socket lingers; owned by the goroutine that closes the connection

	// Safe to read from any goroutine.
	kind                atomic.Uint32          // holds a Kind; atomic because BecomeSpoke changes it
	closeReason         atomic.Uint32          // close reason + 1; 0 while open
	hasFailed           atomic.Bool            // Fail was called with a fatal error
	isOutputEnded       atomic.Bool            // EndOutput was called
	closeDetail         atomic.Pointer[string] // see SetCloseDetail
	grant               atomic.Pointer[Grant]
	batchedAccount      atomic.Pointer[Account]       // see beginInterestBatch
	batchEnded          atomic.Pointer[chan struct{}] // nil between two batches; see change.go
	grantVersion        atomic.Uint64                 // incremented whenever grant is replaced
	writeDeadline       atomic.Int64                  // nanoseconds; 0 means none
	isEncrypted         atomic.Bool                   // whether the transport uses TLS
	retriesWrites       atomic.Bool                   // whether a write that made progress is retried after a timeout
	drainDeadline       mono.Atomic                   // deadline for the last writes; 0 until closing
	maxPayload          atomic.Int64                  // bytes; negative for unlimited
	maxControlLine      atomic.Int64                  // bytes
	lastRead            mono.Atomic
	lastActivity        mono.Atomic                        // last message or subscription (not ping)
	rtt                 atomic.Int64                       // nanoseconds; 0 while not measured
	sendPermissions     atomic.Pointer[access.Permissions] // subjects that may be sent over a link; nil allows all
	hasAllowResponses   atomic.Bool                        // whether the connection's permissions include allow_responses
	peerSupportsTracing atomic.Bool                        // whether the other server of a link supports tracing
	peerIsMidge         atomic.Bool                        // the remote server understands envelopes
	leafnodeAccess      atomic.Pointer[LeafnodeAccess]     // nil for other kinds of connection
	tracePeer           atomic.Pointer[TracePeer]          // nil until the other server has announced itself
	linkObserver        atomic.Pointer[LinkObserver]       // nil unless SetLinkObserver was called
	forwardsAPI         atomic.Bool                        // whether a leafnode link may carry JetStream API responses; see SetCarriesJetStreamAPI
	receivedTraffic     atomicTraffic
	name                atomic.Pointer[string]
	connect             atomic.Pointer[protocol.Connect] // nil before CONNECT
	identity            atomic.Pointer[ClientIdentity]   // nil until Identify is called
	logPrefix           atomic.Pointer[string]           // prefix of log lines

	peerLimits       linkLimits
	lastLimitWarning mono.Atomic // time of the last warning by warnLinkLimit

	outbound Outbound
	// outbound.mu guards these two.
	meter           *meter.Meter // nil until a flow is counted
	hasLeftFlows    bool         // see leaveFlows
	timesDeliveries atomic.Bool  // the meter may be waiting for an acknowledgement

	ping pinger

	gatewayReplies   gatewayReplies                    // gateway reply subjects of requests delivered to this client
	openRequests     atomic.Pointer[openRequests]      // nil until the client has sent or received a request
	requestTimes     atomic.Pointer[requestStartTimes] // delivery times of requests whose latency another server measures; may be nil
	writtenPositions atomic.Pointer[writtenPositions]  // the last acknowledged write per stream, for read-your-writes; may be nil

	// replies records the reply subjects that allow_responses lets the peer publish to. It is guarded by outbound.mu. A
	// reply subject is recorded before the request is written to the socket, so that the permission exists when the
	// response arrives.
	replies access.ReplyPermissions

	mu          sync.Mutex // guards the fields below
	subs        map[string]*Subscription
	isWithdrawn bool        // see WithdrawSubscriptions
	maxSubs     int         // 0 means unlimited; see ZeroLimit
	expiryTimer *wall.Timer // closes the connection when its credentials expire; nil if they never do
}

// NewConn returns a connection on nc whose protocol is implemented by peer. Nothing is read from nc until Serve is
// called.
func (b *Broker) NewConn(nc net.Conn, kind Kind, peer Peer) *Conn {
	c := &Conn{id: b.NextID(), peer: peer, broker: b, startTime: time.Now()}
	c.kind.Store(uint32(kind))
	c.retriesWrites.Store(kind.IsLink())
	c.startWriter = c.writeLoop
	c.mqtt, _ = peer.(MQTTPeer)
	if c.mqtt != nil {
		c.inputEnded = make(chan struct{})
	}
	c.publisher.init(b, c, kind)
	c.outbound.setLimit(defaultMaxPending, false)
	c.SetPeerLimits(0, 0)
	c.lastRead.Store(mono.From(c.startTime))
	c.lastActivity.Store(mono.From(c.startTime))
	if b.newValve != nil {
		c.valve = b.newValve(c)
	}
	c.setTransport(nc)
	b.conns.Store(c.id, c)
	b.openConns[kind].Add(1)
	if c.valve != nil {
		c.valve.Opened()
	}
	if r := b.closeAllReason.Load(); r != 0 {
		c.Close(protocol.CloseReason(r - 1))
	}
	return c
}

// defaultMaxPending is the limit of the outbound queue, in bytes, until SetLimits is called. [C-9]
const defaultMaxPending = 64 << 20

// SetTransport replaces the socket, for example after the TLS handshake. Call it before Serve; after Serve, use
// WrapTransport.
func (c *Conn) SetTransport(nc net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.setTransport(nc)
}

func (c *Conn) setTransport(nc net.Conn) {
	c.nc, c.tryWriter = nc, netx.NewTryWriter(nc)
	_, isEncrypted := netx.FindTLSConn(nc)
	c.isEncrypted.Store(isEncrypted)
	if c.valve != nil && c.tryWriter != nil {
		c.tryWriter = c.valve.WrapWriter(c.tryWriter)
	}
	c.setLogPrefix()
}

// Transport returns the socket, or the TLS connection on it.
func (c *Conn) Transport() net.Conn {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nc
}

// ID returns the connection's number, unique among all kinds in this process.
func (c *Conn) ID() uint64 { return c.id }

// Kind returns the kind of the connection.
func (c *Conn) Kind() Kind { return Kind(c.kind.Load()) }

// Peer returns the protocol-specific half of the connection.
func (c *Conn) Peer() Peer { return c.peer }

// Broker returns the broker that the connection belongs to.
func (c *Conn) Broker() *Broker { return c.broker }

// Publisher returns the publisher that delivers the messages read from this connection. Only the read loop may use it.
func (c *Conn) Publisher() *Publisher { return &c.publisher }

// StartTime returns when the connection was made.
func (c *Conn) StartTime() time.Time { return c.startTime }

// String returns the prefix of the connection's log lines. [C-14]
func (c *Conn) String() string { return *c.logPrefix.Load() }

// SetLimits sets the maximum size of the outbound queue in bytes, the timeout of one write, and the maximum number of
// subscriptions (0 means unlimited, and ZeroLimit none). If the connection already has more subscriptions, it is
// closed.
func (c *Conn) SetLimits(maxPending int64, writeDeadline time.Duration, maxSubs int) {
	c.outbound.setLimit(maxPending, c.Kind().IsLink())
	c.writeDeadline.Store(int64(writeDeadline))
	c.mu.Lock()
	c.maxSubs = maxSubs
	over := (maxSubs > 0 || maxSubs == ZeroLimit) && len(c.subs) > max(maxSubs, 0)
	c.mu.Unlock()
	if over {
		c.Fail(protocol.ErrMaxSubscriptionsClose)
	}
}

// SetRetryWrites sets whether a write that times out is retried, provided that it wrote at least one byte. With
// retries, a timeout closes the connection only if the peer has read nothing. The default is true for links and false
// for clients. [client.md 8]
func (c *Conn) SetRetryWrites(on bool) { c.retriesWrites.Store(on) }

// SetDeliveryOptions sets whether the client gets headers, and whether it gets its own messages.
func (c *Conn) SetDeliveryOptions(headers, echo bool) {
	o := &c.outbound
	o.mu.Lock()
	defer o.mu.Unlock()
	o.flags &^= outHeaders | outNoEcho
	if headers {
		o.flags |= outHeaders
	}
	if !echo {
		o.flags |= outNoEcho
	}
}

// Reply queues bytes for the peer. It must be called on the connection's own read loop. The bytes are written at the
// end of the batch, after any messages that were queued before them. [P-15]
func (c *Conn) Reply(bytes []byte) {
	c.logLinkLines(bytes)
	o := &c.outbound
	o.mu.Lock()
	if o.flags&outClosed != 0 {
		o.mu.Unlock()
		return
	}
	o.appendLocked(bytes)
	behind := o.pendingBytes > o.stallThreshold
	listed := o.flags&outDirty != 0
	o.flags |= outDirty
	o.mu.Unlock()
	if !listed {
		c.publisher.toFlush = append(c.publisher.toFlush, c)
	}
	if behind {
		c.checkSlowConsumer()
	}
}

// ReplyErr queues an -ERR line with the text of e, unless that text is empty. It must be called on the read loop.
func (c *Conn) ReplyErr(e *protocol.Error) {
	if e.Text != "" {
		c.Reply(protocol.AppendErr(nil, e.Text))
		c.LogSent("-ERR " + e.Text)
	}
}

// Send queues bytes from any goroutine and flushes them.
func (c *Conn) Send(bytes []byte) { c.queueAndFlush(bytes, true) }

// SendInBackground is like Send, but leaves the write to another goroutine. Calls in quick succession thus share a
// write.
func (c *Conn) SendInBackground(bytes []byte) { c.queueAndFlush(bytes, false) }

func (c *Conn) queueAndFlush(bytes []byte, inline bool) {
	c.logLinkLines(bytes)
	o := &c.outbound
	o.mu.Lock()
	if o.flags&outClosed != 0 {
		o.mu.Unlock()
		return
	}
	o.appendLocked(bytes)
	behind := o.pendingBytes > o.stallThreshold
	o.mu.Unlock()
	c.flush(inline, mono.Now())
	if behind {
		c.checkSlowConsumer()
	}
}

// SetNonce records the nonce that the peer has to sign. Call it before Serve.
func (c *Conn) SetNonce(nonce string) { c.nonce = nonce }

// Nonce returns the nonce that the peer has to sign, or "" if there is none. [P-22]
func (c *Conn) Nonce() string { return c.nonce }

// SetTLSFirst records that the TLS handshake came before INFO. Call it before Serve.
func (c *Conn) SetTLSFirst() { c.tlsFirst = true }

// TLSFirst reports whether the TLS handshake came before INFO.
func (c *Conn) TLSFirst() bool { return c.tlsFirst }

// SetConnectOptions records the options that the peer sent in CONNECT.
func (c *Conn) SetConnectOptions(o *protocol.Connect) {
	c.connect.Store(o)
	if c.mqtt != nil {
		c.SetName(c.Name()) // the client ID may hold the password
	}
}

// ConnectOptions returns the options that the peer sent in CONNECT. It returns nil before CONNECT has arrived, and for
// connections that this server dialed.
func (c *Conn) ConnectOptions() *protocol.Connect { return c.connect.Load() }

// SetName sets the peer's name, which also appears in its log lines from now on. It removes secrets from the name of a
// client, or of a leafnode that has sent CONNECT; see Broker.ShownName.
func (c *Conn) SetName(name string) {
	if o := c.connect.Load(); o != nil || c.mqtt != nil {
		name = c.broker.ShownName(name, o)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.name.Store(&name)
	c.setLogPrefix()
}

// Name returns the peer's name, or "" if SetName has not been called.
func (c *Conn) Name() string {
	if n := c.name.Load(); n != nil {
		return *n
	}
	return ""
}

// ConnStats are the statistics of a connection.
type ConnStats struct {
	In, Out      Traffic
	Pending      int64     // bytes queued but not yet written to the socket
	Stalls       int64     // how often a publisher was stalled because this connection was slow
	LastActivity time.Time // last message or subscription; pings do not count
}

// Stats returns the connection's statistics.
func (c *Conn) Stats() ConnStats {
	// Compute the time from startTime, so that every call gets the same result. Reading the clocks again would add
	// jitter.
	lastActivity := c.startTime.Add(c.lastActivity.Load().Sub(mono.From(c.startTime)))
	f := ConnStats{In: c.receivedTraffic.load(), LastActivity: wall.Correct(lastActivity)}
	c.outbound.mu.Lock()
	defer c.outbound.mu.Unlock()
	f.Out = c.outbound.sent
	f.Pending = c.outbound.pendingBytes
	f.Stalls = c.outbound.stalls
	return f
}

// recordActivity records that the peer is active. It is called on the read loop.
func (c *Conn) recordActivity() { c.lastActivity.Store(c.lastRead.Load()) }

// SetInputLimits sets the maximum sizes, in bytes, that the read loop accepts for a message (header block plus
// payload; negative means unlimited) and for a control line. The limits apply from the next batch on.
func (c *Conn) SetInputLimits(maxPayload int64, maxControlLine int) {
	c.maxPayload.Store(maxPayload)
	c.maxControlLine.Store(int64(maxControlLine))
}

// MaxPayload returns the maximum message size set by SetInputLimits.
func (c *Conn) MaxPayload() int64 { return c.maxPayload.Load() }
