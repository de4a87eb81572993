package mqtt

import (
	"bytes"
	"crypto/rand"
	"errors"
	"math"
	"time"

	"github.com/midge-nats/midge/internal/mqtt/packet"
	"github.com/midge-nats/midge/protocol"
)

// neverExpires is the Session Expiry Interval of a session that does not expire.
const neverExpires = math.MaxUint32

// cleanSessionWait is how long a clean CONNECT waits for the streams, and a SUBACK for retained messages.
const cleanSessionWait = time.Second

// handleConnect processes CONNECT, and responds with CONNACK.
func (c *Conn) handleConnect(body []byte) *packet.Error {
	if c.accepted.Load() {
		return packet.NewError(packet.ProtocolError, "a second CONNECT")
	}
	c.setIdleTimer(0, nil)
	req, e := packet.ParseConnect(bytes.Clone(body)) // the will outlives the read buffer
	c.version, c.connectBytes = req.Version, len(body)
	c.level.Store(uint32(req.Version))
	if size := req.Properties.Int(packet.MaximumPacketSize, 0); size != 0 { // applies to a refusal too
		c.maxPacketSize = int(min(size, packet.MaxSize))
	}
	if e == nil {
		e = c.applyConnect(&req)
	}
	if e == nil {
		e = c.authenticate(&req)
	}
	present := false
	if e == nil {
		present, e = c.startSession(req.Will)
		c.awaitEarlierWills(e == nil, req.Will != nil)
	}
	if e != nil {
		if c.maxPacketSize >= emptyConnackBytes {
			c.conn.Reply(packet.AppendConnack(nil, c.version, false, e.Code, c.reasonString(e, 0)))
		}
		return e
	}
	if c.pendingWill != nil {
		c.will = req.Will
	}
	c.conn.Reply(packet.AppendConnack(nil, c.version, present, packet.Success, c.connackProperties(len(req.ClientID) == 0)))
	c.accepted.Store(true)
	c.setIdleTimer(c.keepAlive, c.checkKeepAlive)
	if present {
		c.resumeDeliveries()
	}
	return nil
}

// applyConnect validates the options in a CONNECT and stores them in c.
func (c *Conn) applyConnect(req *packet.Connect) *packet.Error {
	props, set := req.Properties, c.server.settings.Load()
	c.clientID, c.cleanStart = string(req.ClientID), req.CleanStart
	c.keepAlive = time.Duration(req.KeepAlive) * 1500 * time.Millisecond
	c.isBridge = req.IsBridge
	c.wantsReasons = props.Int(packet.RequestProblemInfo, 1) == 1
	c.window.limit = min(int(props.Int(packet.ReceiveMaximum, maxWindow)), set.MaxAckPending, maxWindow)
	c.requestedExpiry = props.Int(packet.SessionExpiry, 0)
	if c.version != packet.V5 && !c.cleanStart {
		c.requestedExpiry = neverExpires
	}
	if c.clientID == "" {
		if c.version != packet.V5 && !c.cleanStart {
			return packet.NewError(packet.InvalidClientID, "a persistent session needs a client ID")
		}
		c.clientID = rand.Text()[:assignedClientIDSize]
	}
	c.hash = hashName(c.clientID)
	password := string(req.Password)
	c.conn.SetConnectOptions(&protocol.Connect{User: string(req.User), Pass: password, Token: password, Echo: true, Headers: true})
	c.conn.SetName(c.clientID)
	if _, ok := props.Find(packet.AuthMethod); ok {
		return packet.NewError(packet.BadAuthMethod, "enhanced authentication is not supported")
	}
	if e := c.checkConnackSize(len(req.ClientID) == 0); e != nil {
		return e
	}
	if c.overLimit {
		return errServerFull
	}
	if req.Will != nil {
		var m message
		return c.convertPublish(req.Will, &m)
	}
	return nil
}

// authenticate checks the client's credentials, and binds the connection to its account.
func (c *Conn) authenticate(req *packet.Connect) *packet.Error {
	g, err := c.server.deps.Auth.Authenticate(c.conn, c.conn.ConnectOptions())
	if err != nil {
		c.server.log.Errorf("%s - authentication error - User %q", c.conn, c.conn.ShownUser())
		c.server.log.Debugf("%s - %v", c.conn, err)
		return errNotAuthorized
	}
	if c.conn.Admit(g) != nil {
		return errAccountFull
	}
	c.applyLimits()
	if req.Will != nil && c.exceedsMaxPayload(len(c.headerBuf)+len(req.Will.Payload)) {
		return errTooLarge
	}
	s := c.server
	a := s.account(g.Account)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping {
		return packet.NewError(packet.ServerUnavailable, errStopped.Error())
	}
	s.unfinished.Add(1)
	c.account = a
	return nil
}

// startSession takes over the client ID, and creates or resumes its session. It reports whether a session was resumed.
func (c *Conn) startSession(will *packet.Publish) (present bool, e *packet.Error) {
	a := c.account
	a.hasOwnStreams.Store(c.server.settings.Load().HasOwnStreams(a.core.Name()))
	// Check this before the takeover, so that a refused CONNECT does not close an existing connection with the same
	// client ID.
	if e := c.refuseIfNeedsPersistence(will); e != nil && !a.hasPersistence() {
		if !a.mayHavePersistence() || a.sessions.ensureExists() != nil {
			return false, e
		}
	}
	a.takeOverClientID(c)
	start := time.Now()
	var err error
	switch {
	case !a.mayHavePersistence():
		c.awaitPreviousConn(cleanSessionWait)
	case c.cleanStart && c.requestedExpiry == 0:
		c.discardStoredSession()
	default:
		present, err = c.openSession(c.requestedExpiry != 0)
	}
	c.isPersistent = c.session != nil
	c.canRetain = a.hasPersistence()
	switch {
	case errors.Is(err, errIDCollision):
		return false, errIDCollision
	case err != nil && !isNoJetStream(err):
		return false, packet.NewError(packet.ServerUnavailable, "the session is not available: "+err.Error())
	case c.session == nil && (!c.canRetain || c.requestedExpiry != 0):
		return false, c.refuseIfNeedsPersistence(will)
	}
	if c.canRetain {
		a.createMessageStreams(cleanSessionWait - time.Since(start))
	}
	return present, nil
}

// refuseIfNeedsPersistence returns the error, if any, that the CONNECT gets in an account without persistence.
func (c *Conn) refuseIfNeedsPersistence(will *packet.Publish) *packet.Error {
	switch {
	case c.requestedExpiry != 0 && c.version != packet.V5:
		return packet.NewError(packet.ServerUnavailable,
			"a persistent session needs JetStream: enable it for the account and remove \"persistence: false\", or connect with Clean Session")
	case will != nil && will.Retain && c.version == packet.V5:
		return errRetainUnavailable
	}
	return nil
}

// awaitPreviousConn waits until the connection that c took over has published its will and stored its session.
func (c *Conn) awaitPreviousConn(timeout time.Duration) {
	if c.previousEnd != nil {
		c.server.await(c.previousEnd, timeout)
	}
}

// awaitPreviousSession is like awaitPreviousConn, but also waits out busy streams. Going on would repeat the work that
// the previous connection has queued, and each would make the other's writes fail.
func (c *Conn) awaitPreviousSession() {
	c.awaitPreviousConn(c.server.settings.Load().APITimeout)
	c.account.awaitWhileBusy(c.previousEnd)
}

// connackProperties returns the properties of a successful CONNACK.
func (c *Conn) connackProperties(assignedID bool) (props packet.Properties) {
	if assignedID {
		props = props.AppendBytes(packet.AssignedClientID, []byte(c.clientID))
	}
	if c.server.settings.Load().RejectQoS2 {
		props = props.AppendInt(packet.MaximumQoS, 1)
	}
	if !c.canRetain {
		props = props.AppendInt(packet.RetainAvailable, 0)
	}
	if granted := uint32((c.sessionLifetime() + time.Second - 1) / time.Second); granted != c.requestedExpiry {
		props = props.AppendInt(packet.SessionExpiry, granted)
	}
	return c.appendConnackLimits(props)
}

// sessionLifetime returns how long the session outlives the connection.
func (c *Conn) sessionLifetime() time.Duration {
	if c.session == nil {
		return 0
	}
	return c.session.lifetime()
}
