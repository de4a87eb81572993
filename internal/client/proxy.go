package client

import "time"

const (
	// proxyHeaderTimeout is how long the server waits for a connection's PROXY protocol header, or for its first
	// bytes if it has no header. nats-server uses the same timeout. [V-21]
	proxyHeaderTimeout = 5 * time.Second

	// refusedHeaderTimeout is how long the server waits for the PROXY header of a connection that it is refusing. The
	// server reads the header because closing a socket with unread data resets the connection. After a reset, the load
	// balancer may not pass the server's error message on to the client.
	refusedHeaderTimeout = 100 * time.Millisecond
)

// readProxyHeader reads the PROXY protocol header. It does nothing if the listener does not accept the PROXY protocol.
// [V-20]
func (c *Conn) readProxyHeader(timeout time.Duration) error {
	if c.proxy == nil {
		return nil
	}
	err := c.proxy.ReadHeader(timeout)
	c.conn.SetTransport(c.conn.Transport()) // updates the log prefix with the client address from the PROXY header
	return err
}
