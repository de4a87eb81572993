package link

import (
	"sync"
	"sync/atomic"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

// TraceDomains holds the tracing domains that the two ends of a route or gateway connection have announced. Each end
// announces its domain in the handshake, and sends another INFO if the domain changes. [D-1] [D-14]
type TraceDomains struct {
	peer atomic.Pointer[core.TracePeer]

	mu  sync.Mutex // guards own, and keeps announcements in order
	own string
}

// RecordAndMarshalInfo takes the INFO that this server is about to send in the handshake, remembers the tracing domain
// in it, and returns the encoded INFO line.
func (d *TraceDomains) RecordAndMarshalInfo(own *protocol.Info) []byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.own = own.TraceDomain
	return own.Marshal()
}

// SendDomainIfChanged sends this server's domain, taken from ownInfo, if it has changed. The handshake must be
// complete. A server that does not support tracing domains is sent nothing.
func (d *TraceDomains) SendDomainIfChanged(c *core.Conn, ownInfo func() *protocol.Info) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if own := ownInfo(); d.Peer().Watches && own.TraceDomain != d.own {
		d.own = own.TraceDomain
		update := protocol.Info{ServerID: own.ServerID, TraceControl: true, TraceDomain: d.own, TraceUpdate: true}
		c.Send(update.Marshal())
	}
}

// SetPeer applies the other server's handshake INFO, or a later INFO with TraceUpdate, to c.
func (d *TraceDomains) SetPeer(c *core.Conn, info *protocol.Info) {
	peer := core.TracePeer{ServerID: info.ServerID}
	// Watches and domains travel in envelopes, which only the handshake announces.
	if info.TraceControl && (info.Envelopes || d.Peer().Watches) {
		peer.Domain, peer.Watches = info.TraceDomain, true
	}
	c.SetTracePeer(peer)
	d.peer.Store(&peer)
}

// Peer returns the other server's latest announcement.
func (d *TraceDomains) Peer() core.TracePeer {
	if p := d.peer.Load(); p != nil {
		return *p
	}
	return core.TracePeer{}
}
