package core

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
)

// MarkServerSilent records that another server of the cluster has stopped responding, although its routes are open. Its
// members of queue groups are then chosen only as a last resort. Each route is sent a PING, and loses the mark with its
// next PONG. MarkServerSilent does not block.
func (b *Broker) MarkServerSilent(server string) {
	for key := range b.routes.Range {
		if c := key.(*Conn); c.Name() == server && !c.ping.isSilent.Swap(true) {
			c.Probe()
		}
	}
}

// IsServerCongested reports whether a server that has been marked as silent is only late, because a route still
// delivers what it has sent earlier.
func (b *Broker) IsServerCongested(server string) bool {
	const maxPause = time.Second
	return slices.ContainsFunc(b.pingedLinks(KindRoute), func(c *Conn) bool {
		return c.Name() == server && c.ping.isSilent.Load() && mono.Since(c.LastRead()) < maxPause
	})
}

// MarkServerStopping records on its routes that another server of the cluster has announced its stop.
func (b *Broker) MarkServerStopping(server string) {
	for key := range b.routes.Range {
		if c := key.(*Conn); c.Name() == server {
			c.ping.isStopping.Store(true)
		}
	}
}

// IsPeerStopping reports whether the server behind the route c has announced its stop.
func (c *Conn) IsPeerStopping() bool { return c.ping.isStopping.Load() }

// isLastResort reports whether the queue group member s is chosen only if no other member is available.
func (s *Subscription) isLastResort() bool {
	return s.IsBehindLeafnode() || (s.conn != nil && s.conn.ping.isSilent.Load())
}
