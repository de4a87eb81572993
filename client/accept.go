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

// Serve serves a client connection on the caller's goroutine until the connection closes.
func (s *Server) Serve(nc net.Conn) {
	if s.tlsThrottle.exceedsLimit(s.Settings().MaxTLSHandshakeRate) {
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

// Refuse sends INFO and the error e to a new client and closes the socket, for example when the server is full. With
// handshake_first, the socket is closed without sending anything, because the client expects TLS.
func (s *Server) Refuse(nc net.Conn, e *protocol.Error) {
	c := s.newConn(nc)
	// An error does not matter, because the connection is refused in any case.
	_ = c.readProxyHeader(refusedHeaderTimeout)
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

// Unwrap returns the underlying error.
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
	// The PROXY header is read only after INFO has been sent, because a client that connects without a proxy sends
	// nothing until it has received INFO.
	if err := c.readProxyHeader(proxyHeaderTimeout); err != nil || s.TLS == nil {
		return err
	}
	if s.AllowNonTLS {
		peeked, isTLS, err := netx.PeekTLS(nc, s.TLSTimeout)
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			// A TLS client would have started its handshake by now, so continue without TLS.
			return nil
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

// waitForTLS waits up to fallback for the client to start a TLS handshake, and returns the connection on which to run
// the handshake. It returns nil if the client sends nothing in that time or sends plain text; INFO must then be sent
// unencrypted. If no fallback is configured, it returns nc immediately.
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

// handshake runs the server side of the TLS handshake on nc, within the configured TLS timeout, and makes the TLS
// connection the transport.
func (c *Conn) handshake(nc net.Conn, s *Settings) (net.Conn, error) {
	tc := tls.Server(nc, s.TLS)
	if err := netx.Handshake(tc, s.TLSTimeout); err != nil {
		return nil, handshakeError{err}
	}
	c.conn.SetTransport(tc)
	return tc, nil
}

// sendInfo writes INFO directly to nc. It can bypass the outbound queue, because nothing is queued before the
// connection is served.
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
