package mqtt

// This file ends a connection: DISCONNECT in both directions, and the cleanup.

import (
	"github.com/midge-nats/midge/internal/mqtt/packet"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/protocol"
)

var (
	errDisconnected      = packet.NewError(packet.Success, "the client has sent DISCONNECT")
	errNotAuthorized     = packet.NewError(packet.NotAuthorized, protocol.ErrAuthorization.Text)
	errServerFull        = packet.NewError(packet.QuotaExceeded, protocol.ErrMaxConnections.Text)
	errAccountFull       = packet.NewError(packet.QuotaExceeded, protocol.ErrMaxAccountConnections.Text)
	errTooLarge          = packet.NewError(packet.TooLarge, protocol.ErrMaxPayload.Text)
	errTakenOver         = packet.NewError(packet.SessionTakenOver, protocol.DuplicateClientID.String())
	errRetainUnavailable = packet.NewError(packet.RetainNotSupported, "retained messages need JetStream")
)

// disconnectErrors has the content of DISCONNECT for each close reason. For other reasons none is sent.
var disconnectErrors = map[protocol.CloseReason]*packet.Error{
	protocol.AuthenticationFailure:         errNotAuthorized,
	protocol.AuthenticationExpired:         packet.NewError(packet.NotAuthorized, protocol.AuthenticationExpired.String()),
	protocol.CredentialsRevoked:            packet.NewError(packet.NotAuthorized, protocol.ErrRevoked.Text),
	protocol.MissingAccount:                packet.NewError(packet.NotAuthorized, protocol.MissingAccount.String()),
	protocol.ServerShutdown:                packet.NewError(packet.ServerShuttingDown, protocol.ServerShutdown.String()),
	protocol.StaleConnection:               packet.NewError(packet.KeepAliveTimeout, protocol.ErrStale.Text),
	protocol.DuplicateClientID:             errTakenOver,
	protocol.MaxPayloadExceeded:            errTooLarge,
	protocol.MaxConnectionsExceeded:        errServerFull,
	protocol.MaxAccountConnectionsExceeded: errAccountFull,
	protocol.MaxSubscriptionsExceeded:      packet.NewError(packet.QuotaExceeded, protocol.ErrMaxSubscriptions.Text),
	protocol.SlowConsumerPendingBytes:      packet.NewError(packet.QuotaExceeded, "Slow Consumer"),
	protocol.Kicked:                        packet.NewError(packet.AdministrativeAction, protocol.Kicked.String()),
}

// recordCloseError logs e, keeps it for DISCONNECT, and returns the error with which core closes the connection.
func (c *Conn) recordCloseError(e *packet.Error) *protocol.Error {
	if e == errDisconnected {
		return &protocol.Error{Close: true, Reason: protocol.ClientClosed}
	}
	if !c.isClosing() && c.closeError.CompareAndSwap(nil, e) && e != errNotAuthorized { // authenticate has logged the user
		c.server.log.Errorf("%s - MQTT: %s", c.conn, e.Text)
	}
	for reason, known := range disconnectErrors {
		if e == known {
			return &protocol.Error{Close: true, Reason: reason}
		}
	}
	if e.Code == packet.ServerUnavailable || e.Code == packet.UnspecifiedError || e.Code == packet.QuotaExceeded {
		return &protocol.Error{Close: true, Reason: protocol.JetStreamFailure}
	}
	return &protocol.Error{Close: true, Reason: protocol.ProtocolViolation}
}

// fail closes the connection because JetStream has failed. It may be called from any goroutine.
func (c *Conn) fail(err error) { c.conn.Fail(c.recordCloseError(toPacketError(err))) }

func (c *Conn) isClosing() bool {
	_, closing := c.conn.Closed()
	return closing
}

// DisconnectPacket implements core.MQTTPeer.
func (c *Conn) DisconnectPacket(reason protocol.CloseReason) []byte {
	e := c.closeError.Load()
	if e == nil {
		e = disconnectErrors[reason]
	}
	if e == nil || !c.accepted.Load() || c.version != packet.V5 {
		return nil
	}
	return packet.AppendDisconnect(nil, e.Code, c.reasonString(e, 0))
}

// reasonString returns the text of e as a Reason String for a packet with the given number of reason codes. It returns
// nil if e is nil, or if the packet would become too large for the client.
func (c *Conn) reasonString(e *packet.Error, codes int) (props packet.Properties) {
	const otherBytes = 16 // upper bound for the rest of the packet
	if e == nil || otherBytes+codes+len(e.Text) > c.maxPacketSize || !packet.ValidString([]byte(e.Text)) {
		return nil
	}
	return props.AppendBytes(packet.ReasonString, []byte(e.Text))
}

// ackReasonString is like reasonString, for acknowledgements. It returns nil if the client has turned off Reason
// Strings in CONNECT.
func (c *Conn) ackReasonString(e *packet.Error, codes int) packet.Properties {
	if !c.wantsReasons {
		return nil
	}
	return c.reasonString(e, codes)
}

func (c *Conn) handleDisconnect(body []byte) *packet.Error {
	code, props, e := packet.ParseDisconnect(c.version, body)
	if e != nil {
		return e
	}
	expiry := props.Int(packet.SessionExpiry, c.requestedExpiry)
	if expiry != 0 && c.requestedExpiry == 0 {
		return packet.NewError(packet.ProtocolError, "DISCONNECT has a Session Expiry Interval, but CONNECT had none")
	}
	if c.session != nil {
		c.session.Midge.Expiry = expiry
	}
	if code == packet.Success {
		c.will = nil
	}
	return errDisconnected
}

// Closed implements core.Peer.
func (c *Conn) Closed(reason protocol.CloseReason) {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.setIdleTimer(0, nil)
	if c.account != nil {
		c.server.deps.Broker.Go("mqtt close", func() { c.cleanUpAfterClose(reason) })
	}
}

// cleanUpAfterClose publishes the will of a closed connection, and stores or removes its session.
func (c *Conn) cleanUpAfterClose(reason protocol.CloseReason) {
	a := c.account
	defer c.server.unfinished.Done()
	c.sessionMu.Lock()
	c.unbindConsumers()
	c.sessionMu.Unlock()
	why := drops.ClientClosed
	if reason == protocol.SlowConsumerPendingBytes || reason == protocol.SlowConsumerWriteDeadline {
		why = drops.SlowConsumer
	}
	open := c.closeWindow(why)
	if c.pendingWill != nil {
		c.scheduleWill()
	}
	c.awaitAckQueueAtMost(0) // the client's next connection must not publish before these messages are stored
	c.awaitPreviousSession()
	if c.session != nil {
		if len(open) > 0 && c.sessionLifetime() == 0 { // a client that has acknowledged everything is not behind
			c.countPendingAsDropped(why)
		}
		c.closeSession(open)
	}
	a.mu.Lock()
	if a.conns[c.clientID] == c {
		delete(a.conns, c.clientID)
	}
	a.mu.Unlock()
	close(c.sessionEnd)
}
