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

const requireVerifiedClientCert = tls.RequireAndVerifyClientCert

// inProcessTLSFallback is how long the server waits for an in-process client to start a TLS handshake before it sends
// INFO without TLS. It applies if handshake_first is set without a fallback delay.
const inProcessTLSFallback = 500 * time.Millisecond

// Serve serves a client connection on the caller's goroutine until the connection closes.
func (s *Server) Serve(nc net.Conn) {
	if !netx.IsPipe(nc) && s.tlsThrottle.exceedsLimit(s.Settings().MaxTLSHandshakeRate) {
		s.Refuse(nc, protocol.ErrThrottled)
		return
	}
	c := s.newConn(nc)
	if err := c.startTransport(nc); err != nil {
		reason := protocol.ClientClosed
		if errors.As(err, new(handshakeError)) {
			reason = protocol.TLSHandshakeFailure
			if !netx.IsProbe(err) {
				c.conn.LogHandshakeError("TLS", err)
			}
		} else if _, isClosed := c.conn.Closed(); !isClosed && errors.As(err, new(netx.ProxyError)) {
			reason = protocol.ProtocolViolation
			s.broker.Log().Warnf("Error reading PROXY protocol header from %s: %v", nc.RemoteAddr(), err)
		}
		c.conn.AbortHandshake(reason)
		return
	}
	c.expectConnect()
	c.conn.Serve()
}

// Refuse sends INFO and the error e to a new client and closes the socket, for example when the server has reached its
// connection limit. If handshake_first is configured, Refuse closes the socket without sending anything, because the
// client expects a TLS handshake first.
func (s *Server) Refuse(nc net.Conn, e *protocol.Error) {
	c := s.newConn(nc)
	c.conn.ExcludeFromConnCount()
	c.conn.SetCloseDetail(e.Text)
	// An error in reading the PROXY header is ignored, because the connection is refused in any case.
	_ = c.readProxyHeader(refusedHeaderTimeout)
	if set := s.Settings(); set.TLS == nil || !set.HandshakeFirst || c.inProcess {
		info := c.newInfo()
		defer info.free()
		c.conn.Send(info.encode())
		c.conn.Fail(e)
	}
	c.conn.AbortHandshake(e.Reason)
}

// handshakeError is an error of the TLS handshake.
type handshakeError struct{ error }

// Unwrap returns the underlying error.
func (e handshakeError) Unwrap() error { return e.error }

// startTransport sends INFO and does the TLS handshake, in the configured order.
func (c *Conn) startTransport(nc net.Conn) error {
	s := c.server.Settings()
	if s.TLS != nil && s.HandshakeFirst {
		fallback := s.TLSFallback
		if c.inProcess && fallback <= 0 {
			fallback = inProcessTLSFallback
		}
		first, err := c.waitForTLS(nc, fallback)
		if err != nil {
			return err
		}
		if first != nil {
			if err := c.readProxyHeader(proxyHeaderTimeout); err != nil {
				return err
			}
			c.conn.SetTLSFirst()
			tc, err := c.handshakeTLS(first, s)
			if err != nil {
				return err
			}
			return c.sendInfo(tc)
		}
		nc = c.conn.Transport() // this transport replays any bytes that waitForTLS has peeked at
	}
	if err := c.sendInfo(nc); err != nil {
		return err
	}
	// The PROXY header is read only after INFO has been sent, because a client that connects without a proxy sends
	// nothing until it has received INFO.
	if err := c.readProxyHeader(proxyHeaderTimeout); err != nil || s.TLS == nil {
		return err
	}
	if s.AllowNonTLS || c.inProcess {
		peeked, isTLS, err := netx.PeekTLS(nc, s.TLSTimeout)
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			// The client has sent nothing. A TLS client would have started its handshake by now, so continue without
			// TLS.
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
	_, err := c.handshakeTLS(nc, s)
	return err
}

// waitForTLS waits for the client to start a TLS handshake, and returns the connection on which to run the handshake.
// It returns nil if the client sends plain text, or sends nothing within the fallback duration; INFO must then be sent
// unencrypted. If fallback is not positive, waitForTLS returns nc immediately.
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

// handshakeTLS runs the server side of the TLS handshake on nc, within the configured TLS timeout. On success, c reads
// and writes through the returned TLS connection.
func (c *Conn) handshakeTLS(nc net.Conn, s *Settings) (net.Conn, error) {
	tc := netx.TLSServer(nc, s.TLS)
	if err := netx.Handshake(tc, s.TLSTimeout); err != nil {
		if s.HandshakeFailed != nil {
			s.HandshakeFailed(c.conn, err)
		}
		return nil, handshakeError{err}
	}
	c.conn.SetTransport(tc)
	return tc, nil
}

// sendInfo writes INFO directly to nc. Bypassing the outbound queue is safe, because nothing is queued before the read
// loop starts.
func (c *Conn) sendInfo(nc net.Conn) error {
	info := c.newInfo()
	defer info.free()
	if d := c.server.Settings().WriteDeadline; d > 0 {
		if err := nc.SetWriteDeadline(time.Now().Add(d)); err != nil {
			return err
		}
	}
	if _, err := nc.Write(info.encode()); err != nil {
		return err
	}
	return nc.SetWriteDeadline(time.Time{})
}
