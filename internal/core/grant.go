package core

import (
	"cmp"
	"math"
	"reflect"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/protocol"
)

// Grant is the result of authenticating a connection. It is immutable: when a reload changes a user's permissions,
// the user's connections get new grants.
type Grant struct {
	Account     *Account
	User        string              // shown in monitoring and events; empty without authentication
	Permissions *access.Permissions // nil allows everything
	Limits      UserLimits
	Expires     time.Time // zero if the grant never expires
	// UserName is a human-readable name for a user who is identified by a public key.
	UserName string
	// Token is the user's JWT, nil for a user from the configuration.
	Token *UserToken
	// AuthData is private data of the authenticator, which uses it to check the connection again later.
	AuthData any
	// IsUserClaimed is set if User is only the name that the peer gave, because the auth callout has named nobody. It
	// is then shown, but gives no rights.
	IsUserClaimed bool
	// IsAuthUser is set if the user is one of the auth_users of its account's auth callout.
	IsAuthUser bool
}

// UserToken is the part of a user's JWT that monitoring shows.
type UserToken struct {
	JWT    string // empty for a bearer token, or if an auth callout service issued the user
	Issuer string // the account's public key, or one of its signing keys
	Tags   []string
	// Rule names the JWT that has the permissions, such as drops.RuleInScope. It is empty if an auth callout service
	// issued the user.
	Rule string
}

// UserLimits are a user's limits for each connection. ZeroLimit allows nothing. Zero or any other negative number means
// unlimited.
type UserLimits struct {
	Subscriptions int
	PayloadBytes  int64
}

// ZeroLimit stands for a limit of zero in the places where 0 means unlimited.
const ZeroLimit = math.MinInt32

// NewUserLimits converts the limits in a JWT. There, only -1 means unlimited, and 0 allows nothing.
func NewUserLimits(subs, payloadBytes int64) UserLimits {
	convert := func(n int64) int64 {
		if n == 0 || n < -1 {
			return ZeroLimit
		}
		return n
	}
	return UserLimits{Subscriptions: int(min(convert(subs), math.MaxInt)), PayloadBytes: convert(payloadBytes)}
}

// EffectiveLimits takes the server's limits for a client's subscriptions and payload size, and returns the strictest of
// these, the account's and the user's. The results are arguments for Conn.SetLimits and Conn.SetInputLimits: a limit of
// zero is ZeroLimit for subscriptions, and 0 for the payload. g may be nil.
func (g *Grant) EffectiveLimits(subs int, payload int64) (int, int64) {
	if g == nil {
		return subs, payload
	}
	l := g.Account.Limits()
	subs = stricterLimit(subs, cmp.Or(l.Subscriptions, ZeroLimit))
	subs = stricterLimit(subs, g.Limits.Subscriptions)
	payload = stricterLimit(payload, cmp.Or(l.PayloadBytes, ZeroLimit))
	payload = stricterLimit(payload, g.Limits.PayloadBytes)
	if payload == ZeroLimit {
		payload = 0
	}
	return subs, payload
}

// stricterLimit returns the stricter of two limits, which are encoded as in UserLimits.
func stricterLimit[T int | int64](a, b T) T {
	switch {
	case a == ZeroLimit || b == ZeroLimit:
		return ZeroLimit
	case b <= 0:
		return a
	case a <= 0 || b < a:
		return b
	}
	return a
}

// Grant returns the connection's account, user, permissions and limits, or nil before authentication.
func (c *Conn) Grant() *Grant { return c.grant.Load() }

// Account returns the account that the connection is bound to, nil before
// authentication.
func (c *Conn) Account() *Account {
	if g := c.grant.Load(); g != nil {
		return g.Account
	}
	return nil
}

// Admit gives an authenticated connection the account, permissions and limits in g. Call it on the read loop. A
// connection that was admitted before loses its subscriptions and its permissions to respond, and leaves its previous
// account. [P-28]
func (c *Conn) Admit(g *Grant) error {
	// An observer may wait for a change, which must then not wait for this batch. And the account may be paused.
	if c.finishBatch() {
		defer c.beginBatch()
	}
	old := c.grant.Load()
	if old != nil {
		c.UnsubscribeAll()
		c.leaveFlows()
		defer c.rejoinFlows()
		c.forgetResponsePermissions()
		if old.Account != g.Account {
			old.Account.removeConn(c)
			if e := c.broker.events; e != nil {
				e.LeftAccount(old.Account)
			}
		}
	}
	// Set the grant even if the account is full, so that monitoring can show which user was refused.
	c.setGrant(g)
	isAdmitted := g.Account.addConn(c)
	if w := c.broker.witness; w != nil {
		w.NoteAdmission(c, isAdmitted)
	}
	if !isAdmitted {
		return protocol.ErrMaxAccountConnections
	}
	c.NotifyOpened()
	return nil
}

// NotifyOpened calls ConnObserver.Opened, to report that the connection is authenticated and in use. Client
// connections need not call it, because Admit does.
func (c *Conn) NotifyOpened() {
	if e := c.broker.events; e != nil {
		e.Opened(c)
	}
}

// setGrant replaces the connection's user, permissions and limits with those in g.
// If allow_responses changes, the requests that were received under the old rule may no longer be answered.
func (c *Conn) setGrant(g *Grant) {
	if old := c.grant.Load(); old != nil && old.Permissions.MayRespond() && !reflect.DeepEqual(old.Permissions.Responses(), g.Permissions.Responses()) {
		defer c.forgetResponsePermissions() // once the new permissions apply to deliveries
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.grant.Swap(g)
	c.grantVersion.Add(1)
	if len(c.subs) > 0 && before != nil && before.IsAuthUser != g.IsAuthUser {
		g.Account.reannounceLoginInterest()
	}
	c.hasAllowResponses.Store(g.Permissions.MayRespond())
	c.setLogPrefix()
	c.stopExpiryLocked()
	if !g.Expires.IsZero() && c.closeReason.Load() == 0 {
		c.expiryTimer = c.broker.wallTimers.At(g.Expires, func() { c.Fail(protocol.ErrUserExpired) })
	}
}

// stopExpiryLocked stops the timer that closes the connection when its credentials expire.
func (c *Conn) stopExpiryLocked() {
	c.expiryTimer.Stop()
	c.expiryTimer = nil
}

// Regrant replaces the permissions of a live connection and removes the subscriptions that the new permissions do not
// allow. The peer is sent an error for each removed subscription. The account stays the same. [P-19]
func (c *Conn) Regrant(g *Grant) {
	if g.Permissions == c.Grant().Permissions {
		c.setGrant(g)
		return
	}
	// The new permissions may lack a deny rule that has restricted one of these subscriptions.
	c.removeDeniedSubscriptions(g)
	c.setGrant(g)
	c.removeDeniedSubscriptions(g) // outside a change, the client may have subscribed meanwhile
	for _, s := range c.Subscriptions() {
		c.updateNeedsDeliveryCheck(s, g.Permissions)
	}
}

// removeDeniedSubscriptions removes the subscriptions that g does not allow. If there are any, it also ends the
// permissions to respond, because those do not record which subscription has received the request.
func (c *Conn) removeDeniedSubscriptions(g *Grant) {
	for _, s := range c.Subscriptions() {
		if g.Permissions.MaySubscribe(s.subject, s.queue) {
			continue
		}
		c.Unsubscribe(s)
		c.forgetResponsePermissions()
		c.ReportDeniedSubscription(s.subject, s.queue, 0)
		c.Fail(protocol.SubscriptionRemoved(s.subject, s.queue, s.sid))
		c.broker.log.Noticef("%s - Removed sub %q (sid %q) for %q: not authorized", c, s.subject, s.sid, g.User)
	}
}

// needsDeliveryCheck reports whether each message for the subscription s of c must pass Publisher.checkDelivery. The
// check is needed if the permissions p deny some subjects that s matches. It is also needed in a sandbox, where an
// injected fault may hit any delivery.
func (c *Conn) needsDeliveryCheck(s *Subscription, p *access.Permissions) bool {
	return c.broker.sandbox != nil || p.NeedsDeliveryCheck(s.subject, s.queue)
}

// updateNeedsDeliveryCheck recomputes whether each message for s has to be checked against the permissions p. It stores
// the result in s, and in the copies of s that stream imports have added to other accounts.
func (c *Conn) updateNeedsDeliveryCheck(s *Subscription, p *access.Permissions) {
	filtered := c.needsDeliveryCheck(s, p)
	c.mu.Lock()
	defer c.mu.Unlock()
	s.needsDeliveryCheck.Store(filtered)
	for _, shadow := range s.listShadows() {
		shadow.needsDeliveryCheck.Store(filtered)
	}
}
