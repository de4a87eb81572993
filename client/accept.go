package client

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"time"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/protocol"
)

const requireCert = tls.RequireAndVerifyClientCert

// Serve handles a client's socket until it ends, on the caller's goroutine.
func (s *Server) Serve(nc net.Conn) {
	if s.handshakes.exceeds(s.Settings().TLSRate) {
		s.Refuse(nc, protocol.ErrThrottled)
		return
	}
	c := s.newConn(nc)
	if err := c.startTransport(nc); err != nil {
		reason := protocol.ClientClosed
		if failed := (handshakeError{}); errors.As(err, &failed) {
			reason = protocol.TLSHandshakeFailure
			s.broker.Log().Errorf("%s - TLS handshake error: %v", c.conn, err)
		} else if errors.As(err, new(netx.ProxyError)) {
			reason = protocol.ProtocolViolation
			s.broker.Log().Warnf("Error reading PROXY protocol header from %s: %v", nc.RemoteAddr(), err)
		}
		c.conn.Discard(reason)
		return
	}
	c.expectConnect()
	c.conn.Serve()
}

// Refuse sends INFO and an error and closes the socket, for example when the server is full. With
// handshake_first nothing can be sent before closing.
func (s *Server) Refuse(nc net.Conn, e *protocol.Error) {
	c := s.newConn(nc)
	_ = c.readProxyHeader(refusedHeaderTimeout) // it is refused in any case
	if set := s.Settings(); set.TLS == nil || !set.HandshakeFirst {
		info := c.newInfo()
		defer info.free()
		c.conn.Send(info.text())
		c.conn.Fail(e)
	}
	c.conn.Discard(e.Reason)
}

// handshakeError is an error of the TLS handshake.
type handshakeError struct{ error }

// Unwrap returns what went wrong.
func (e handshakeError) Unwrap() error { return e.error }

// startTransport sends INFO and does the TLS handshake, in the configured order.
func (c *Conn) startTransport(nc net.Conn) error {
	s := c.server.Settings()
	if s.TLS != nil && s.HandshakeFirst {
		first, err := c.waitForTLS(nc, s.TLSFallback)
		if err != nil {
			return err
		}
		if first != nil {
			if err := c.readProxyHeader(proxyHeaderTimeout); err != nil {
				return err
			}
			c.conn.SetTLSFirst()
			tc, err := c.handshake(first, s)
			if err != nil {
				return err
			}
			return c.sendInfo(tc)
		}
		nc = c.conn.Transport() // includes the bytes already peeked
	}
	if err := c.sendInfo(nc); err != nil {
		return err
	}
	// INFO goes first, because a client without a header waits for it.
	if err := c.readProxyHeader(proxyHeaderTimeout); err != nil || s.TLS == nil {
		return err
	}
	if s.AllowNonTLS {
		peeked, isTLS, err := netx.PeekTLS(nc, s.TLSTimeout)
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			return nil // TLS would have begun by now
		case err != nil:
			return err
		}
		c.conn.SetTransport(peeked)
		if !isTLS {
			return nil
		}
		nc = peeked
	}
	_, err := c.handshake(nc, s)
	return err
}

// waitForTLS returns the socket to start TLS on, or nil when nothing came within
// the fallback time and INFO is to be sent in clear. Without a fallback there is
// nothing to wait for.
func (c *Conn) waitForTLS(nc net.Conn, fallback time.Duration) (net.Conn, error) {
	if fallback <= 0 {
		return nc, nil
	}
	peeked, isTLS, err := netx.PeekTLS(nc, fallback)
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return nil, nil
	case err != nil:
		return nil, err
	case isTLS:
		return peeked, nil
	}
	c.conn.SetTransport(peeked) // the client has sent plain text
	return nil, nil
}

// handshake upgrades the socket. The peer gets the TLS timeout for it.
func (c *Conn) handshake(nc net.Conn, s *Settings) (net.Conn, error) {
	tc := tls.Server(nc, s.TLS)
	if err := netx.Handshake(tc, s.TLSTimeout); err != nil {
		return nil, handshakeError{err}
	}
	c.conn.SetTransport(tc)
	return tc, nil
}

// sendInfo writes INFO directly: the connection is not served yet, so nothing is queued before it.
func (c *Conn) sendInfo(nc net.Conn) error {
	info := c.newInfo()
	defer info.free()
	if d := c.server.Settings().WriteDeadline; d > 0 {
		if err := nc.SetWriteDeadline(time.Now().Add(d)); err != nil {
			return err
		}
	}
	if _, err := nc.Write(info.text()); err != nil {
		return err
	}
	return nc.SetWriteDeadline(time.Time{})
}
