package gateway

import (
	"context"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/transport/link"
)

// startFailover starts a goroutine that watches an outbound connection until it ends. If the remote server stops
// responding, the goroutine switches to another server of the same cluster. [G-42]
func (c *Conn) startFailover(serverID string) {
	m, r := c.manager, c.remote
	failover := &link.Failover{
		Conn: c.conn, ServerID: serverID, Addresses: r.listAddresses, ProbeServerID: r.probeServerID,
		SetNextAddress: func(address string) { r.preferredAddress.Store(&address) },
	}
	m.deps.Broker.Go("gateway failover", func() { failover.RunProbeLoop(c.ended) })
}

// probeServerID connects to address and returns the server ID from the INFO that it receives, or "" on failure. It
// sends no credentials. link.Failover calls it to find a server that responds.
func (r *remoteCluster) probeServerID(address string) (serverID string) {
	host, port, err := netx.SplitHostPort(address, defaultPort)
	if err != nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(r.manager.Context(), link.ProbeLookupTimeout)
	defer cancel()
	nc, err := new(netx.Dialer).Dial(ctx, r.manager.settings().Network, host, port, link.ProbeStepTimeout)
	if err != nil {
		return ""
	}
	defer nc.Close()
	if cfg, limit := r.clientTLS(host); cfg != nil {
		tc := netx.TLSClient(nc, cfg)
		if netx.Handshake(tc, min(limit, link.ProbeTLSTimeout)) != nil {
			return ""
		}
		nc = tc
	}
	info, err := link.ReadInfo(nc, link.ProbeStepTimeout)
	if err != nil || info.Gateway != r.name {
		return ""
	}
	return info.ServerID
}
