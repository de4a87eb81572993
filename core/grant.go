package core

import (
	"time"

	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/protocol"
)

// Grant is what authentication gave a connection. It is immutable and swapped
// whole: a reload that changes a user's permissions gives its connections new
// grants.
type Grant struct {
	Account     *Account
	User        string              // shown in monitoring and events; empty without authentication
	Permissions *access.Permissions // nil allows everything
	Limits      UserLimits
	Expires     time.Time // zero for never
	// UserName is what people call the user, where User is a key.
	UserName string
	// Token is the user's JWT, nil for a user from the configuration.
	Token *UserToken
	// Source is for the authenticator, which needs it to check the connection
	// again later.
	Source any
	// Configured is false for the user of a server without any authentication.
	Configured bool
	// ProxyRequired is set if the user may connect through a trusted proxy only.
	ProxyRequired bool
}

// UserToken is the part of a user's JWT that monitoring shows.
type UserToken struct {
	JWT    string // empty for a bearer token, and where an authorization service made the user
	Issuer string // the account's public key, or one of its signing keys
	Tags   []string
}

// UserLimits are what one connection may have. A negative number, and 0 for
// payload and subscriptions, means unlimited.
type UserLimits struct {
	Subscriptions int
	PayloadBytes  int64
}

// Grant returns what authentication gave, nil before it.
func (c *Conn) Grant() *Grant { return c.grant.Load() }

// Account returns the account that the connection is bound to, nil before
// authentication.
func (c *Conn) Account() *Account {
	if g := c.grant.Load(); g != nil {
		return g.Account
	}
	return nil
}

// Admit binds the connection to what it was granted, on its read loop. The
// connection leaves the account it was in, and drops its subscriptions if it
// had any. [P-28]
func (c *Conn) Admit(g *Grant) error {
	old := c.grant.Load()
	if old != nil {
		c.UnsubscribeAll()
		if old.Account != g.Account {
			old.Account.removeConn(c)
			if e := c.broker.events; e != nil {
				e.Left(old.Account)
			}
		}
	}
	c.setGrant(g) // even if the account is full: monitoring shows whose connection it was
	if !g.Account.addConn(c) {
		return protocol.ErrMaxAccountConnections
	}
	c.Opened()
	return nil
}

// Opened notifies the observers that the connection is in use with its grant. Admit
// calls it for clients.
func (c *Conn) Opened() {
	if e := c.broker.events; e != nil {
		e.Opened(c)
	}
}

// setGrant replaces the connection's grant.
func (c *Conn) setGrant(g *Grant) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.grant.Store(g)
	c.tracksReplies.Store(g.Permissions.MayRespond())
	c.setLogPrefix()
	c.stopExpiryLocked()
	if !g.Expires.IsZero() && c.reason.Load() == 0 {
		c.expiry = time.AfterFunc(time.Until(g.Expires), func() { c.Fail(protocol.ErrUserExpired) })
	}
}

// stopExpiryLocked stops the timer of the grant's expiry.
func (c *Conn) stopExpiryLocked() {
	if c.expiry != nil {
		c.expiry.Stop()
		c.expiry = nil
	}
}

// Regrant replaces the permissions of a live connection and removes the subscriptions that they no longer
// allow, with an error to the peer for each. The account stays the same. [P-19]
func (c *Conn) Regrant(g *Grant) {
	c.setGrant(g)
	for _, s := range c.Subscriptions() {
		if g.Permissions.CheckSubscription([]byte(s.subject), []byte(s.queue)) == nil {
			c.refilter(s, g.Permissions)
			continue
		}
		c.Unsubscribe(s)
		c.Fail(protocol.SubscriptionRemoved(s.subject, s.queue, s.sid))
		c.broker.log.Noticef("%s - Removed sub %q (sid %q) for %q: not authorized", c, s.subject, s.sid, g.User)
	}
}

// refilter applies permissions to a subscription and its shadows.
func (c *Conn) refilter(s *Subscription, p *access.Permissions) {
	filtered := p.NeedsFilter(s.subject, s.queue)
	c.mu.Lock()
	defer c.mu.Unlock()
	s.filtered.Store(filtered)
	for _, shadow := range s.shadows {
		shadow.filtered.Store(filtered)
	}
}
