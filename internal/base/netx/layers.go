package netx

import (
	"crypto/tls"
	"net"
)

// layeredConn is a connection that wraps another connection, such as a TLS or WebSocket connection.
type layeredConn interface{ NetConn() net.Conn }

// FindTLSConn returns the TLS connection among nc and the connections that nc wraps, and reports whether there is one.
func FindTLSConn(nc net.Conn) (*tls.Conn, bool) {
	for {
		switch c := nc.(type) {
		case *tls.Conn:
			return c, true
		case layeredConn:
			nc = c.NetConn()
		default:
			return nil, false
		}
	}
}

// IsWebSocket reports whether nc is a WebSocket connection or wraps one.
func IsWebSocket(nc net.Conn) bool {
	for {
		switch c := nc.(type) {
		case interface{ WebSocket() }:
			return true
		case layeredConn:
			nc = c.NetConn()
		default:
			return false
		}
	}
}
