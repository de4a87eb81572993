package system

import (
	"slices"
	"sync"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/monitor/explain"
)

// maxDepartedUsers is the number of users whose permissions a server remembers after they have disconnected.
const maxDepartedUsers = 256

// departedUsers remembers the users with a JWT who have disconnected last. The record of a dropped message outlasts its
// sender's connection, and is still to be explained. [I-34]
type departedUsers struct {
	mu     sync.Mutex
	grants []*core.Grant // one for each user, the oldest first; guarded by mu
}

// add remembers the user of a connection that has closed. g may be nil.
func (d *departedUsers) add(g *core.Grant) {
	if g == nil || g.Token == nil || g.Account == nil {
		return
	}
	kept := &core.Grant{Account: g.Account, User: g.User, UserName: g.UserName, Permissions: g.Permissions, Limits: g.Limits}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.grants = slices.DeleteFunc(d.grants, func(o *core.Grant) bool { return o.Account == g.Account && o.User == g.User })
	if len(d.grants) == maxDepartedUsers {
		d.grants = slices.Delete(d.grants, 0, 1)
	}
	d.grants = append(d.grants, kept)
}

// find returns the latest grant that matches, or nil.
func (d *departedUsers) find(matches func(*core.Grant) bool) *core.Grant {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, g := range slices.Backward(d.grants) {
		if matches(g) {
			return g
		}
	}
	return nil
}

// ConnectedUser implements explain.Interest. One key can have several JWTs, so it uses the user's newest connection. Within an
// account, the name in a JWT identifies a user too, as it does in the record of a dropped message.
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
	hasLeft := newest == nil
	if hasLeft {
		if newest = b.system.departedUsers.find(matches); newest == nil {
			return nil
		}
	}
	u := &explain.ConnectedUser{Account: newest.Account.Name(), MaxPayload: newest.Limits.PayloadBytes, HasLeft: hasLeft}
	if newest.Permissions != nil {
		r := newest.Permissions.Rules()
		u.Permissions = &conf.Permissions{Publish: &conf.SubjectPermission{Allow: r.PublishAllow, Deny: r.PublishDeny}}
		if r.Responses != nil {
			u.Permissions.Response = &conf.ResponsePermission{MaxMsgs: r.Responses.Max, Expires: r.Responses.Expires}
		}
	}
	return u
}
