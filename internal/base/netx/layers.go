package netx

import (
	"crypto/tls"
	"net"
)

// layered is a connection on top of another one, as TLS and WebSocket
// connections are.
type layered interface{ NetConn() net.Conn }

// TLS returns the TLS connection that nc is, or runs on.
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

// WebSocket reports whether what is written to nc travels in WebSocket messages.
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
