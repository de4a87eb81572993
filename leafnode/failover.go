package leafnode

import (
	"context"

	"github.com/midge-nats/midge/internal/transport/link"
)

// newFailover returns a link.Failover that watches the connection c to a hub, and switches to another server of the
// hub's cluster if the hub stops responding. [L-37]
func (d *dialer) newFailover(c *Conn, serverID string) *link.Failover {
	return &link.Failover{
		Conn: c.conn, ServerID: serverID,
		Addresses: func() (list []string) {
			for _, u := range *d.knownURLs.Load() {
				list = append(list, hostPort(u))
			}
			return list
		},
		ProbeServerID:  func(a string) string { return d.probeServerID(c.remote, a) },
		SetNextAddress: func(a string) { d.preferredAddress.Store(&a) },
	}
}

// probeServerID implements link.Failover.ProbeServerID. It connects to addr, using the timeouts of the remote r, and
// returns the server ID in the INFO that it receives, or "" on failure. It sends no credentials.
func (d *dialer) probeServerID(r *Remote, addr string) (serverID string) {
	urls := *d.knownURLs.Load()
	i := indexOfAddress(urls, addr)
	if i < 0 {
		return ""
	}
	// The default timeouts would delay a failover, which waits for the probe of the silent server.
	quick := *r
	quick.DialTimeout, quick.FirstInfoTimeout = orDefault(r.DialTimeout, link.ProbeStepTimeout), orDefault(r.FirstInfoTimeout, link.ProbeStepTimeout)
	quick.TLSTimeout = orDefault(r.TLSTimeout, link.ProbeTLSTimeout)
	// Use a separate dialer, because only d's own goroutine may use d's state.
	own := &dialer{manager: d.manager, remote: &quick, tlsServerName: d.tlsServerName}
	ctx, cancel := context.WithTimeout(d.manager.Context(), link.ProbeLookupTimeout)
	defer cancel()
	nc, err := own.dial(ctx, urls[i])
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
