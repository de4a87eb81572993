package client

import "time"

const (
	// proxyHeaderTimeout is how long the server waits for a connection's PROXY protocol header, or for its first
	// bytes if it has no header. nats-server uses the same timeout. [V-21]
	proxyHeaderTimeout = 5 * time.Second

	// refusedHeaderTimeout replaces proxyHeaderTimeout for a connection that is being refused. The header is still
	// read, because closing a socket with unread data resets the connection, and the load balancer may then drop the
	// error message.
	refusedHeaderTimeout = 100 * time.Millisecond
)

// readProxyHeader waits for the PROXY protocol header, if the listener accepts one. [V-20]
func (c *Conn) readProxyHeader(limit time.Duration) error {
	if c.proxy == nil {
		return nil
	}
	err := c.proxy.ReadHeader(limit)
	c.conn.SetTransport(c.conn.Transport()) // puts the new address into the log prefix
	return err
}
