package netx

import (
	"crypto/tls"
	"net"
)

// layered is a connection on top of another one, as TLS and WebSocket
// connections are.
type layered interface{ NetConn() net.Conn }

// TLS returns the TLS connection among nc and the connections that nc wraps, and reports whether there is one.
func TLS(nc net.Conn) (*tls.Conn, bool) {
	for {
		switch c := nc.(type) {
		case *tls.Conn:
			return c, true
		case layered:
			nc = c.NetConn()
		default:
			return nil, false
		}
	}
}

// WebSocket reports whether nc is a WebSocket connection or wraps one.
func WebSocket(nc net.Conn) bool {
	for {
		switch c := nc.(type) {
		case interface{ WebSocket() }:
			return true
		case layered:
			nc = c.NetConn()
		default:
			return false
		}
	}
}
