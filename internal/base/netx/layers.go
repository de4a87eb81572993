package netx

import (
	"crypto/tls"
	"net"
)

// layeredConn is a connection that wraps another connection, such as a TLS or WebSocket connection.
type layeredConn interface{ NetConn() net.Conn }

// findLayer returns the outermost connection of type T among nc and the connections that nc wraps.
func findLayer[T any](nc net.Conn) (layer T, found bool) {
	for {
		layer, found = nc.(T)
		wrapper, wraps := nc.(layeredConn)
		if found || !wraps {
			return layer, found
		}
		nc = wrapper.NetConn()
	}
}

// FindTLSConn returns the TLS connection among nc and the connections that nc wraps, and reports whether there is one.
func FindTLSConn(nc net.Conn) (*tls.Conn, bool) { return findLayer[*tls.Conn](nc) }

// IsWebSocket reports whether nc is a WebSocket connection or wraps one.
func IsWebSocket(nc net.Conn) bool {
	_, found := findLayer[interface{ WebSocket() }](nc)
	return found
}

// ForwardedFor returns the addresses that reverse proxies have named in the WebSocket handshake of nc, or "" if there
// are none.
func ForwardedFor(nc net.Conn) string {
	if c, found := findLayer[interface{ ForwardedFor() string }](nc); found {
		return c.ForwardedFor()
	}
	return ""
}
