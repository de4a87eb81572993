package leafnode

import (
	"github.com/midge-nats/midge/internal/transport/link"
)

// newFailover returns the failover of a connection to a hub. [L-37]
func (d *dialer) newFailover(c *Conn, serverID string) *link.Failover {
	return &link.Failover{
		Conn: c.conn, ServerID: serverID,
		Addresses: func() (list []string) {
			for _, u := range *d.known.Load() {
				list = append(list, address(u))
			}
			return list
		},
		Greet:  func(a string) string { return d.greet(c.remote, a) },
		Prefer: func(a string) { d.preferred.Store(&a) },
	}
}

// greet implements link.Failover's Greet, with the remote's own timeouts. It presents no credentials.
func (d *dialer) greet(r *Remote, a string) (serverID string) {
	urls := *d.known.Load()
	i := indexOfAddress(urls, a)
	if i < 0 {
		return ""
	}
	own := &dialer{manager: d.manager, remote: r, tlsName: d.tlsName} // d belongs to its goroutine
	nc, err := own.dial(urls[i])
	if err != nil {
		return ""
	}
	defer nc.Close()
	info, _, err := own.awaitInfo(nc, urls[i])
	if err != nil {
		return ""
	}
	return info.ServerID
}
