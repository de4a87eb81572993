package netx

import "net"

// Innermost returns the connection at the bottom of nc's layers, usually the socket.
func Innermost(nc net.Conn) net.Conn {
	for {
		c, ok := nc.(layeredConn)
		if !ok {
			return nc
		}
		nc = c.NetConn()
	}
}
