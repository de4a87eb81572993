package system

import (
	"slices"
	"sync"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/base/recent"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/judge/explain"
	"github.com/midge-nats/midge/protocol"
)

// maxDepartedUsers is the number of users whose permissions a server remembers after they have disconnected.
const maxDepartedUsers = 256

// departedUsers remembers the users with a JWT who have disconnected last. The record of a dropped message outlasts its
// sender's connection, and is still to be explained. [I-34]
type departedUsers struct {
	mu    sync.Mutex
	users []departedUser // the oldest first; guarded by mu
}

type departedUser struct {
	grant *core.Grant
	left  time.Time
}

// add remembers the user of a connection that has closed, or forgets it if its JWT is no longer valid. g may be nil.
func (d *departedUsers) add(g *core.Grant, reason protocol.CloseReason) {
	if g == nil || g.Token == nil || g.Account == nil {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.users = slices.DeleteFunc(d.users, func(u departedUser) bool { return u.grant.Account == g.Account && u.grant.User == g.User })
	if reason == protocol.CredentialsRevoked || reason == protocol.AuthenticationExpired {
		return
	}
	kept := &core.Grant{Account: g.Account, User: g.User, UserName: g.UserName, Permissions: g.Permissions, Limits: g.Limits, Expires: g.Expires}
	kept.Token = &core.UserToken{Rule: g.Token.Rule}
	d.users = recent.Append(d.users, departedUser{kept, time.Now().UTC()}, maxDepartedUsers)
}

// find returns the latest grant that matches and has not expired, or nil, and when its user has disconnected.
func (d *departedUsers) find(matches func(*core.Grant) bool) (_ *core.Grant, left time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, u := range slices.Backward(d.users) {
		if g := u.grant; matches(g) && (g.Expires.IsZero() || time.Now().Before(g.Expires)) {
			return g, u.left
		}
	}
	return nil, left
}

// ConnectedUser implements explain.Interest. One key can have several JWTs, so it uses the user's newest connection.
// Within an account, the name in a JWT identifies a user too, as it does in the record of a dropped message.
func (b *brokerInterest) ConnectedUser(account, name string) *explain.ConnectedUser {
	matches := func(g *core.Grant) bool {
		if account == "" {
			return g.User == name
		}
		return account == g.Account.Name() && (g.User == name || g.UserName == name)
	}
	var newest *core.Grant
	var newestID uint64
	b.system.broker.EachConn(func(c *core.Conn) bool {
		if g := c.Grant(); g != nil && matches(g) && c.ID() >= newestID {
			newest, newestID = g, c.ID()
		}
		return true
	})
	var left time.Time
	if newest == nil {
		newest, left = b.system.departedUsers.find(matches)
		if newest == nil {
			return nil
		}
	}
	u := describeUser(newest)
	u.Left = left
	return u
}

// describeUser returns what g allows, or nil if g is nil.
func describeUser(g *core.Grant) *explain.ConnectedUser {
	if g == nil {
		return nil
	}
	u := &explain.ConnectedUser{Account: g.Account.Name(), MaxPayload: g.Limits.PayloadBytes}
	u.SendsNoPayload = g.Limits.PayloadBytes == core.ZeroLimit
	if g.Token != nil {
		u.Rule = g.Token.Rule
	}
	if g.Permissions != nil {
		r := g.Permissions.Rules()
		u.Permissions = &conf.Permissions{
			Publish:   &conf.SubjectPermission{Allow: r.PublishAllow, Deny: r.PublishDeny},
			Subscribe: &conf.SubjectPermission{Allow: r.SubscribeAllow, Deny: r.SubscribeDeny},
		}
		if r.Responses != nil {
			u.Permissions.Response = &conf.ResponsePermission{MaxMsgs: r.Responses.Max, Expires: r.Responses.Expires}
		}
	}
	return u
}
