package auth

import (
	"sync/atomic"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

// Policies holds the policy of each listener. It is immutable.
type Policies struct {
	Client            *Policy // also for clients in the server's process
	WebSocket         *Policy
	MQTT              *Policy // also for MQTT over WebSocket
	Leafnode          *Policy
	LeafnodeWebSocket *Policy
	Route             *Policy
	Gateway           *Policy
}

// For returns the policy of the listener that has accepted c.
func (p *Policies) For(c *core.Conn) *Policy {
	isWebSocket := netx.IsWebSocket(c.Transport())
	switch kind := c.Kind(); {
	case c.MQTT() != nil:
		return p.MQTT
	case kind.IsRoute():
		return p.Route
	case kind.IsGateway():
		return p.Gateway
	case kind.IsLeafnode() && isWebSocket:
		return p.LeafnodeWebSocket
	case kind.IsLeafnode():
		return p.Leafnode
	case isWebSocket:
		return p.WebSocket
	}
	return p.Client
}

// Authenticator logs in the peers of all listeners, by the current policies. It implements core.Authenticator and
// core.ConnObserver. Apply must be called before it is used.
type Authenticator struct{ policies atomic.Pointer[Policies] }

// Apply replaces the policies. The caller must then check the open connections, with Policy.Enforce and NewLinkCheck.
func (a *Authenticator) Apply(p *Policies) { a.policies.Store(p) }

// Policies returns the current policies.
func (a *Authenticator) Policies() *Policies { return a.policies.Load() }

// Authenticate implements core.Authenticator.
func (a *Authenticator) Authenticate(c *core.Conn, connect *protocol.Connect) (*core.Grant, error) {
	return a.Policies().For(c).Login(c, connect)
}

// NewLinkCheck returns a function that repeats the login of a route or gateway, for one goroutine. It compares each
// pair of passwords once, so that all connections of a route pool together need one bcrypt comparison.
func (a *Authenticator) NewLinkCheck() func(*core.Conn, *protocol.Connect) error {
	results := make(map[[2]string]bool)
	matches := func(stored, given string) bool {
		pair := [2]string{stored, given}
		if _, ok := results[pair]; !ok {
			results[pair] = secretMatches(stored, given)
		}
		return results[pair]
	}
	return func(c *core.Conn, connect *protocol.Connect) error {
		_, err := a.Policies().For(c).login(c, connect, matches)
		return err
	}
}

// Opened implements core.ConnObserver. A reload checks only the connections that are open, so Opened checks one whose
// login began before a reload and has ended after it.
func (a *Authenticator) Opened(c *core.Conn) {
	id := IdentityOf(c)
	if id == nil {
		return
	}
	p := a.Policies().For(c)
	if id.policy != p {
		p.Enforce(c)
	}
}

// LeftAccount implements core.ConnObserver.
func (a *Authenticator) LeftAccount(*core.Account) {}

// Closed implements core.ConnObserver.
func (a *Authenticator) Closed(*core.Conn, protocol.CloseReason) {}
