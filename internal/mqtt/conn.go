package mqtt

import (
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/bufpool"
	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/mqtt/packet"
	"github.com/midge-nats/midge/internal/sandbox/fault"
	"github.com/midge-nats/midge/protocol"
)

// The limits of a client's input.
const (
	maxConnectBytes   = 256 << 10
	maxPacketOverhead = 128 << 10 // bytes by which a packet may exceed max_payload
	receiveMaximum    = 1024      // unacknowledged publishes
	topicAliasMaximum = 32
)

// Conn implements MQTT for one connection. It wraps a core.Conn, which calls back into it through the core.MQTTPeer
// interface.
type Conn struct {
	// Immutable after construction.
	conn       *core.Conn
	server     *Server
	overLimit  bool          // the server had too many connections, so CONNECT is refused
	sessionEnd chan struct{} // closed when the connection has ended and its session has been stored

	// Set by CONNECT, and immutable from then on.
	account       *account
	version       packet.Version
	clientID      string
	hash          string      // hash of clientID
	token         string      // identifies the connection among those of all servers; later connections have higher tokens
	fence         *writeFence // nil on a server without links
	cleanStart    bool
	isPersistent  bool          // CONNECT has opened a stored session, whose exchanges of QoS 2 are stored too
	isBridge      bool          // the client is another broker, whose subscriptions have No Local and Retain As Published
	connectBytes  int           // size of the CONNECT packet
	maxPacketSize int           // size of the largest packet that the client accepts
	wantsReasons  bool          // acknowledgements may have a Reason String
	canRetain     bool          // CONNACK said that retained messages are available
	pendingWill   *pendingWill  // nil if the connection has no will
	keepAlive     time.Duration // silence after which the connection is closed; 0 means unlimited

	// sessionMu lets restartConsumer take the read loop's place as the owner of the session's consumers and their
	// bindings. It is held during requests to JetStream.
	sessionMu sync.Mutex

	// renewalMu keeps renewAckWaits from postponing a message that closeWindow has returned to its group.
	renewalMu sync.Mutex

	// Owned by the read loop and, once it has ended, by the goroutine that runs cleanUpAfterClose.
	session               *session        // nil for a clean session until it needs a consumer
	previousEnd           <-chan struct{} // sessionEnd of the connection that this one took over; may be nil
	requestedExpiry       uint32          // the Session Expiry Interval in CONNECT
	will                  *packet.Publish // nil if there is none
	aliases               map[uint32][]byte
	noLocalKeys           map[string]struct{}           // the keys of the subscriptions with No Local
	memberKinds           map[string]*core.Subscription // see announceMember; by filter key
	released              []uint16                      // identifiers in the PUBRELs of a persistent session that have yet to be processed
	heldFaults            map[uint16]*fault.Effect      // injected faults that take effect at PUBREL, by packet identifier
	subjectBuf, headerBuf []byte

	// Safe to read from any goroutine.
	initialized  atomic.Bool                  // the field conn is set
	level        atomic.Uint32                // a copy of version, for monitoring
	accepted     atomic.Bool                  // CONNACK has reported success
	closeError   atomic.Pointer[packet.Error] // the content of DISCONNECT, if the close reason does not determine it
	lacksStreams atomic.Bool                  // a subscription has no consumer, because the streams did not exist
	numBusy      atomic.Int32                 // subscriptions that hold their publishers back
	blockedUntil mono.Atomic                  // when the read loop last stopped waiting for JetStream or a subscriber

	// Guarded by account.mu.
	rivals     []string      // tokens of other servers' connections with this client ID, announced after this one
	announced  bool          // the other servers have been told of this connection
	contests   []takeoverMsg // takeover responses that must not be sent until announced is set
	hold       *connectHold  // nil unless the CONNECT waits for the wills of earlier connections
	hasStarted bool          // the CONNECT has been accepted, so the client may have published
	ownsRecord bool          // the connection has written the record of its session
	resumed    bool          // a later connection has resumed the session
	takenOver  bool          // a later connection has the same client ID
	willTimer  *time.Timer   // publishes a delayed will

	mu        sync.Mutex // guards the fields below
	closed    bool
	idleTimer *time.Timer              // enforces the authentication timeout, and then the keep alive
	subs      map[string]*subscription // by subscription ID in core; written only by the read loop
	acks      ackQueue
	window    deliveryWindow
	replays   []*retainedReplay // retained messages yet to be read; a goroutine runs continueReplays while there are any
	// Reusable buffers for outgoing packets.
	packetBuf, topicBuf []byte
	propertyBuf         packet.Properties
}

// Serve serves a connection on the caller's goroutine until the connection closes. If overLimit is set, the client's
// CONNECT is refused because the server has too many connections.
func (s *Server) Serve(nc net.Conn, overLimit bool) {
	c := &Conn{server: s, overLimit: overLimit, sessionEnd: make(chan struct{}), maxPacketSize: packet.MaxSize}
	c.conn = s.deps.Broker.NewConn(nc, core.KindClient, c)
	c.initialized.Store(true)
	c.applyLimits()
	if overLimit {
		c.conn.ExcludeFromConnCount()
	}
	s.log.Debugf("%s - Client connection created", c.conn)
	set := s.settings.Load()
	if set.TLS != nil && !netx.IsWebSocket(nc) {
		tc := netx.TLSServer(nc, set.TLS)
		if err := netx.Handshake(tc, set.TLSTimeout); err != nil {
			if !netx.IsProbe(err) {
				c.conn.LogHandshakeError("TLS", err)
			}
			c.conn.AbortHandshake(protocol.TLSHandshakeFailure)
			return
		}
		c.conn.SetTransport(tc)
	}
	c.setIdleTimer(set.AuthTimeout, func() { c.conn.Close(protocol.AuthenticationTimeout) })
	c.conn.Serve()
}

func (c *Conn) applyLimits() {
	s := c.server.settings.Load()
	subs, payload := c.conn.Grant().EffectiveLimits(s.MaxSubs, s.MaxPayload)
	c.conn.SetLimits(s.MaxPending, s.WriteDeadline, subs)
	c.conn.SetRetryWrites(s.RetryWrites)
	c.conn.SetInputLimits(payload, s.MaxControlLine)
}

// Regrant implements core.Peer.
func (c *Conn) Regrant(g *core.Grant) {
	c.conn.Regrant(g)
	c.applyLimits()
}

// Version implements core.MQTTPeer.
func (c *Conn) Version() int { return int(c.level.Load()) }

// maxInputSize returns the size in bytes of the largest packet that the client may send after CONNECT.
func (c *Conn) maxInputSize() int {
	if most := c.conn.MaxPayload(); most >= 0 {
		return int(min(most+maxPacketOverhead, packet.MaxSize))
	}
	return packet.MaxSize
}

// Process implements core.Peer. Hot path.
func (c *Conn) Process(buf []byte) (used, need int, err error) {
	var e *packet.Error
	for used < len(buf) && e == nil && !c.isClosing() {
		var f packet.Frame
		var size int
		f, size, e = packet.NextFrame(buf[used:])
		if e == nil {
			e = c.checkSize(&f, size)
		}
		need = max(used+size-len(buf), 0)
		if e != nil || need > 0 {
			break
		}
		used += size
		e = c.handlePacket(&f)
	}
	if len(c.released) > 0 {
		c.runBlocking(c.processPubrels)
	}
	c.headerBuf = bufpool.Trim(c.headerBuf)
	if e != nil {
		return used, 0, c.recordCloseError(e)
	}
	return used, need, nil
}

// checkSize refuses a packet by its type and size, before its body has arrived.
func (c *Conn) checkSize(f *packet.Frame, size int) *packet.Error {
	switch {
	case c.account == nil && f.Body != nil && f.Type != packet.CONNECT:
		return packet.NewError(packet.ProtocolError, "the first packet is not an MQTT CONNECT")
	case c.account == nil && size > maxConnectBytes:
		return errTooLarge
	case c.account != nil && size > c.maxInputSize():
		if f.Type == packet.PUBLISH {
			var pub packet.Publish
			if pub.Parse(c.version, f) != nil { // the packet is incomplete, but its topic and properties have usually arrived
				pub.Properties = nil
			}
			c.dropTooLarge(&pub)
		}
		return errTooLarge
	}
	return nil
}

func (c *Conn) handlePacket(f *packet.Frame) (e *packet.Error) {
	if c.server.deps.Broker.ProtocolLog() != nil {
		c.server.log.Tracef("%s - <<- [%s flags=%d size=%d]", c.conn, f.Type, f.Flags, len(f.Body))
	}
	if e := f.CheckFlags(c.version); e != nil {
		return e
	}
	switch f.Type {
	case packet.PUBLISH:
		return c.handlePublish(f)
	case packet.PUBACK, packet.PUBREC, packet.PUBREL, packet.PUBCOMP:
		id, code, e := packet.ParseAck(c.version, f.Body)
		if e == nil && f.Type == packet.PUBREL {
			c.handlePubrel(id)
		} else if e == nil {
			c.handleAck(f.Type, id, code)
		}
		return e
	case packet.CONNECT, packet.SUBSCRIBE, packet.UNSUBSCRIBE:
		return c.handleSessionPacket(*f)
	case packet.PINGREQ:
		if len(f.Body) > 0 {
			return packet.NewError(packet.MalformedPacket, "PINGREQ has a body")
		}
		c.conn.Reply(packet.Pingresp)
		return nil
	case packet.DISCONNECT:
		return c.handleDisconnect(f.Body)
	case 0:
		return packet.NewError(packet.MalformedPacket, "unknown packet type")
	}
	return packet.NewError(packet.ProtocolError, "unexpected "+f.Type.String())
}

// handleSessionPacket processes the packets that may have to wait for JetStream.
func (c *Conn) handleSessionPacket(f packet.Frame) (e *packet.Error) {
	c.runBlocking(func() {
		c.sessionMu.Lock()
		defer c.sessionMu.Unlock()
		if f.Type == packet.CONNECT {
			e = c.handleConnect(f.Body)
			return
		}
		var s packet.Subscribe
		s, e = packet.ParseSubscribe(c.version, &f)
		if e == nil && f.Type == packet.SUBSCRIBE {
			e = c.handleSubscribe(&s)
		} else if e == nil {
			e = c.handleUnsubscribe(&s)
		}
	})
	return e
}

// runBlocking flushes the read loop's output and runs f, which may block. The time that f takes does not count against
// the client's keep alive. f runs on another goroutine, so that the read loop of a mostly idle client keeps a small
// stack.
func (c *Conn) runBlocking(f func()) {
	p := c.conn.Publisher()
	p.EndBatch()
	c.blockedUntil.Store(math.MaxInt64)
	done := make(chan struct{})
	c.server.deps.Broker.Go("mqtt packet", func() {
		defer close(done)
		f()
		p.EndBatch()
	})
	<-done
	c.blockedUntil.Store(mono.Now())
}

// setIdleTimer replaces the idle timer with one that calls f after d. If d is 0, it only stops the timer.
func (c *Conn) setIdleTimer(d time.Duration, f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.idleTimer != nil {
		c.idleTimer.Stop()
	}
	c.idleTimer = nil
	if d > 0 && !c.closed {
		c.idleTimer = time.AfterFunc(d, f)
	}
}

// checkKeepAlive closes the connection if the client has been silent for too long.
func (c *Conn) checkKeepAlive() {
	last := max(c.conn.LastRead(), c.blockedUntil.Load())
	if silence := max(mono.Since(last), 0); silence < c.keepAlive {
		c.setIdleTimer(c.keepAlive-silence, c.checkKeepAlive)
		return
	}
	c.conn.CloseStale()
}
