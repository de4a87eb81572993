package core

import (
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/protocol"
)

// Conn is one network peer: client, route, gateway or leafnode. What a read
// loop owns and what every other goroutine touches are different parts of it.
type Conn struct {
	// Immutable after construction.
	id            uint64
	peer          Peer // protocol half
	broker        *Broker
	start         time.Time
	style         LinkStyle // of control lines; nil for clients
	format        Format    // of messages for clients
	ownFormat     bool      // the format is not that of NATS
	nonce         string    // for the peer to sign; empty for none
	tlsFirst      bool      // TLS began before INFO
	remoteAccount string    // the other server's name for the account, if it differs; see SetRemoteAccount
	startWriter   func()    // writeLoop as a bound method, so that starting it allocates no closure

	// Set before Serve, and later only by WrapTransport. Read by the read loop, by the flushing
	// goroutine, and by others under mu.
	nc  net.Conn
	try netx.TryWriter // nil where only blocking writes are possible

	// Owned by the read loop.
	publisher    Publisher
	closedInline bool // teardown has to close the socket

	// Read anywhere.
	kind            atomic.Uint32 // a Kind; see BecomeSpoke
	reason          atomic.Uint32 // close reason + 1; 0 while open
	grant           atomic.Pointer[Grant]
	writeDeadline   atomic.Int64                       // nanoseconds; 0 means none
	retriesWrites   atomic.Bool                        // see RetryWrites
	drainBy         atomic.Int64                       // unix nanoseconds, the write deadline of a closing connection; 0 before
	maxPayload      atomic.Int64                       // bytes; negative for unlimited
	maxControlLine  atomic.Int64                       // bytes
	lastRead        atomic.Int64                       // unix nanoseconds
	lastActivity    atomic.Int64                       // unix nanoseconds: messages and subscriptions, not pings
	rtt             atomic.Int64                       // nanoseconds; 0 while not measured
	sendPermissions atomic.Pointer[access.Permissions] // what may be sent over a link; nil for anything
	tracksReplies   atomic.Bool                        // permissions have allow_responses
	remoteTraces    atomic.Bool                        // the other server of a link traces messages
	remoteIntents   atomic.Bool                        // the other server of a link reads the marks of intents
	relaysAPI       atomic.Bool                        // see SetRelaysAPI
	receivedTraffic atomicTraffic
	name            atomic.Pointer[string]
	connect         atomic.Pointer[protocol.Connect] // nil before CONNECT
	logPrefix       atomic.Pointer[string]           // prefix of log lines

	peerLimits  linkLimits
	lastLeftOut atomic.Int64 // unix nanoseconds; see warnLeftOut

	outbound Outbound

	ping pinger

	mappedReplies gatewayReplies                   // of other clusters
	requestTimes  atomic.Pointer[requestTimes]     // nil until another server measures a request
	written       atomic.Pointer[writtenPositions] // nil until a write to a stream is acknowledged

	// replies are guarded by outbound.mu and recorded before the message can leave, so
	// that no response arrives before its permission.
	replies access.Replies

	mu      sync.Mutex // guards the fields below
	subs    map[string]*Subscription
	maxSubs int         // 0 means unlimited
	expiry  *time.Timer // ends the connection with its grant; nil for never
}

// NewConn makes a connection on nc, which is not read before Serve. peer speaks the
// protocol.
func (b *Broker) NewConn(nc net.Conn, kind Kind, peer Peer) *Conn {
	c := &Conn{id: b.NextID(), peer: peer, broker: b, start: time.Now()}
	c.kind.Store(uint32(kind))
	c.retriesWrites.Store(kind.IsLink())
	c.startWriter = c.writeLoop
	c.format = formatMsg
	c.publisher.init(b, c, kind)
	c.outbound.setLimit(defaultMaxPending)
	c.SetPeerLimits(0, 0)
	c.lastRead.Store(c.start.UnixNano())
	c.lastActivity.Store(c.start.UnixNano())
	c.setTransport(nc)
	b.conns.Store(c.id, c)
	b.openConns[kind].Add(1)
	if r := b.closing.Load(); r != 0 {
		c.Close(protocol.CloseReason(r - 1))
	}
	return c
}

// defaultMaxPending is the outbound limit until the owner sets another. [C-9]
const defaultMaxPending = 64 << 20

// SetTransport replaces the socket, as the TLS handshake does. Call it before Serve;
// afterwards there is WrapTransport.
func (c *Conn) SetTransport(nc net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.setTransport(nc)
}

func (c *Conn) setTransport(nc net.Conn) {
	c.nc, c.try = nc, netx.Try(nc)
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

// Kind returns what the peer is.
func (c *Conn) Kind() Kind { return Kind(c.kind.Load()) }

// Peer returns the protocol's half of the connection.
func (c *Conn) Peer() Peer { return c.peer }

// Broker returns the server that the connection belongs to.
func (c *Conn) Broker() *Broker { return c.broker }

// Publisher returns the producing half. It belongs to the read loop.
func (c *Conn) Publisher() *Publisher { return &c.publisher }

// Start returns when the connection was made.
func (c *Conn) Start() time.Time { return c.start }

// String returns the prefix of the connection's log lines. [C-14]
func (c *Conn) String() string { return *c.logPrefix.Load() }

// SetLimits sets the limits of bytes that wait for the socket, of the time for one
// write, and of subscriptions (0 for none). A connection that has more subscriptions
// already is closed.
func (c *Conn) SetLimits(maxPending int64, writeDeadline time.Duration, maxSubs int) {
	c.outbound.setLimit(maxPending)
	c.writeDeadline.Store(int64(writeDeadline))
	c.mu.Lock()
	c.maxSubs = maxSubs
	over := maxSubs > 0 && len(c.subs) > maxSubs
	c.mu.Unlock()
	if over {
		c.Fail(protocol.ErrMaxSubscriptionsClose)
	}
}

// RetryWrites sets whether a write that made progress continues after its deadline, so that only a
// peer that reads nothing is closed. The default is true for links, false for clients.
// [client.md 8]
func (c *Conn) RetryWrites(on bool) { c.retriesWrites.Store(on) }

// SetDelivery sets whether the client gets headers, and whether it gets its own messages.
func (c *Conn) SetDelivery(headers, echo bool) {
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

// Reply queues bytes on the connection's own read loop; they leave at the end
// of the batch, in order with the messages before them. [P-15]
func (c *Conn) Reply(bytes []byte) {
	o := &c.outbound
	o.mu.Lock()
	if o.flags&outClosed != 0 {
		o.mu.Unlock()
		return
	}
	o.appendLocked(bytes)
	behind := o.pending > o.slowAt
	listed := o.flags&outDirty != 0
	o.flags |= outDirty
	o.mu.Unlock()
	if !listed {
		c.publisher.toFlush = append(c.publisher.toFlush, c)
	}
	if behind {
		c.checkPending()
	}
}

// ReplyErr queues an error's -ERR text, if it has one.
func (c *Conn) ReplyErr(e *protocol.Error) {
	if e.Text != "" {
		c.Reply(protocol.AppendErr(nil, e.Text))
		c.LogSent("-ERR " + e.Text)
	}
}

// Send queues bytes from any goroutine and flushes them.
func (c *Conn) Send(bytes []byte) {
	o := &c.outbound
	o.mu.Lock()
	if o.flags&outClosed != 0 {
		o.mu.Unlock()
		return
	}
	o.appendLocked(bytes)
	behind := o.pending > o.slowAt
	o.mu.Unlock()
	c.flush(true, time.Now().UnixNano())
	if behind {
		c.checkPending()
	}
}

// Fail sends the peer an error from any goroutine, and closes the connection if the
// error says so. A connection that is being closed already gets no second error.
func (c *Conn) Fail(e *protocol.Error) {
	if e.Close && c.reason.Load() != 0 {
		return
	}
	if e.Text != "" {
		c.Send(protocol.AppendErr(nil, e.Text))
	}
	if e.Close {
		c.Close(e.Reason)
	}
}

// SetNonce sets what the peer was given to sign. Call it before Serve.
func (c *Conn) SetNonce(nonce string) { c.nonce = nonce }

// Nonce returns what the peer was given to sign, empty for nothing. [P-22]
func (c *Conn) Nonce() string { return c.nonce }

// SetTLSFirst records that the TLS handshake came before INFO. Call it before Serve.
func (c *Conn) SetTLSFirst() { c.tlsFirst = true }

// TLSFirst reports whether the TLS handshake came before INFO.
func (c *Conn) TLSFirst() bool { return c.tlsFirst }

// SetConnect sets the peer's CONNECT.
func (c *Conn) SetConnect(o *protocol.Connect) { c.connect.Store(o) }

// Connect returns the peer's CONNECT, nil before it came and for servers that this one
// dialed.
func (c *Conn) Connect() *protocol.Connect { return c.connect.Load() }

// SetName sets the peer's name, which also appears in its log lines from now on.
func (c *Conn) SetName(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.name.Store(&name)
	c.setLogPrefix()
}

// Name returns what SetName set.
func (c *Conn) Name() string {
	if n := c.name.Load(); n != nil {
		return *n
	}
	return ""
}

// ConnStats are the statistics of a connection.
type ConnStats struct {
	In, Out      Traffic
	Pending      int64     // bytes that wait for the socket
	Stalls       int64     // producers held back for it
	LastActivity time.Time // last message or subscription; pings do not count
}

// Stats returns the connection's statistics.
func (c *Conn) Stats() ConnStats {
	f := ConnStats{In: c.receivedTraffic.load(), LastActivity: time.Unix(0, c.lastActivity.Load())}
	c.outbound.mu.Lock()
	defer c.outbound.mu.Unlock()
	f.Out, f.Pending, f.Stalls = c.outbound.sent, c.outbound.pending, c.outbound.stalls
	return f
}

// noteActivity records that the peer is active. It is called on the read loop.
func (c *Conn) noteActivity() { c.lastActivity.Store(c.lastRead.Load()) }

// SetInputLimits sets what the read loop accepts: bytes of one message's header
// block and payload (negative for unlimited) and of one control line. It applies
// from the next batch on.
func (c *Conn) SetInputLimits(maxPayload int64, maxControlLine int) {
	c.maxPayload.Store(maxPayload)
	c.maxControlLine.Store(int64(maxControlLine))
}

// MaxPayload returns the limit that SetInputLimits set.
func (c *Conn) MaxPayload() int64 { return c.maxPayload.Load() }
