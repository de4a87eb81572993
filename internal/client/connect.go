package client

import (
	"errors"
	"time"

	"github.com/midge-nats/midge/internal/base/redact"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

// expectConnect starts the authentication timeout if the server requires authentication. It also makes CONNECT
// mandatory as the first operation, unless clients without credentials are admitted. [P-21]
func (c *Conn) expectConnect() {
	s := c.server.Settings()
	if !s.AuthRequired {
		return
	}
	c.Parser.ConnectFirst = !s.ConnectOptional
	if s.AuthTimeout > 0 {
		c.authTimer.Store(time.AfterFunc(s.AuthTimeout, func() { c.conn.Fail(protocol.ErrAuthTimeout) }))
	}
}

// admitWithoutConnect authenticates a client that has sent no CONNECT. The client joins the global account, or is
// logged in as the no_auth_user if one is configured.
func (c *Conn) admitWithoutConnect() error {
	o := protocol.DefaultConnect()
	if err := c.authenticateAndBind(&o); err != nil {
		return err
	}
	stopTimer(&c.authTimer)
	return nil
}

// authenticateAndBind authenticates the client with the CONNECT options o, binds it to its account, and applies its
// limits.
func (c *Conn) authenticateAndBind(o *protocol.Connect) error {
	g, err := c.server.auth.Authenticate(c.conn, o)
	if err != nil {
		if e, ok := errors.AsType[*protocol.Error](err); ok {
			c.server.broker.Log().Errorf("%s - %v%s (%s)", c.conn, e, c.describeUser(o), e.Reason)
			return e
		}
		c.server.broker.Log().Errorf("%s - authentication error%s", c.conn, c.describeUser(o))
		c.server.broker.Log().Debugf("%s - %v", c.conn, err)
		return protocol.ErrAuthorization
	}
	if err := c.conn.Admit(g); err != nil {
		return c.logError(err)
	}
	c.applyLimits(c.server.Settings())
	c.Parser.MaxPayload = c.conn.MaxPayload()
	return nil
}

// describeUser names the user who failed to authenticate, for the log.
func (c *Conn) describeUser(o *protocol.Connect) string {
	switch {
	case o.NKey != "":
		return " - Nkey " + quote(redact.Truncate(c.server.broker.ShownName(o.NKey, o)))
	case o.ShownUser() != "":
		return " - User " + quote(c.conn.ShownUser())
	}
	return ""
}

// handleConnect processes CONNECT. A repeated CONNECT authenticates the client again and drops its subscriptions.
// [P-28]
func (c *Conn) handleConnect(arg []byte) error {
	o, err := c.parseConnect(arg)
	if err != nil {
		// The JSON of the CONNECT is not logged, because it may contain a password.
		c.server.broker.Log().Errorf("%s - CONNECT is not valid JSON, or has a value of the wrong type", c.conn)
		return err
	}
	stopTimer(&c.authTimer)
	c.conn.SetConnectOptions(o)
	c.conn.SetName(o.Name)
	if err := c.authenticateAndBind(o); err != nil {
		return err
	}
	if o.Protocol < 0 || o.Protocol > 1 {
		return c.logError(protocol.ErrInvalidProtocol)
	}
	c.verbose, c.pedantic = o.Verbose, o.Pedantic
	c.headers = o.Headers && !c.server.Settings().NoHeaders
	c.noResponders = o.NoResponders
	if c.noResponders && !c.headers {
		return c.logError(protocol.ErrNoRespondersHeaders)
	}
	c.Parser.ConnectFirst = false
	c.Parser.Headers = c.headers
	c.conn.SetDeliveryOptions(c.headers, o.Echo)
	c.firstPongSent.Store(false)
	if !c.connectAccepted {
		c.connectAccepted = true
		c.conn.EstimateRTT()
		s := c.server.Settings()
		c.conn.StartPing(s.PingInterval, s.MaxPingsOut, !s.NoEarlyPing)
	}
	c.replyOK()
	return nil
}

// parseConnect parses CONNECT on a separate goroutine, to keep the read loop's stack small. encoding/json would grow
// that stack from 4 KiB to 8 KiB, and for a mostly idle client it would not shrink again.
func (c *Conn) parseConnect(arg []byte) (o *protocol.Connect, err error) {
	done := make(chan struct{})
	c.server.broker.Go("connect", func() {
		defer close(done)
		o, err = protocol.ParseConnect(arg, c.conn.ConnectOptions())
	})
	<-done
	return o, err
}

var okLine = []byte(protocol.OKLine)

// replyOK sends +OK to a verbose client for an accepted operation.
func (c *Conn) replyOK() {
	if c.verbose {
		c.conn.Reply(okLine)
		c.conn.LogSent("OK")
	}
}

// Regrant replaces the permissions and limits of an open connection with those in g, after a configuration reload.
func (c *Conn) Regrant(g *core.Grant) {
	c.conn.Regrant(g)
	c.applyLimits(c.server.Settings())
}
