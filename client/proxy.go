package client

import "time"

const (
	// proxyHeaderTimeout is how long a connection may take for its PROXY protocol header, or for its first
	// bytes if it has none. nats-server waits as long. [V-21]
	proxyHeaderTimeout = 5 * time.Second

	// refusedHeaderTimeout is the same for a connection that is refused. Closing a socket with an
	// unread header resets it, and the load balancer may then drop the error message.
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
