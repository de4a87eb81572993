package auth

import (
	"cmp"
	"reflect"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/protocol"
)

// ErrCloseSilently closes a connection without an error message.
var ErrCloseSilently = &protocol.Error{Close: true, Reason: protocol.AuthenticationFailure}

// CheckConnAfterReload checks an open connection when a reload replaces oldRules with r. It returns the error to close the
// connection with, or nil if the connection may stay open.
//
// If the user was removed or has moved to another account, the connection is closed without an error message. If the
// password has changed, or the user may no longer use this type of connection, the error is an authorization
// violation. CheckConnAfterReload compares the old and the new configured password, because hashing the password of every client
// again would take minutes. [C-18]
func (r *Rules) CheckConnAfterReload(oldRules *Rules, c *core.Conn, connect *protocol.Connect) *protocol.Error {
	g := c.Grant()
	switch {
	case r.LoopbackUser.admits(c, connect) && oldRules.LoopbackUser != nil:
		return nil
	case !r.RequiresAuth():
		if g.Account != r.GlobalAccount || g.User != "" {
			return ErrCloseSilently
		}
		return nil
	case !g.Authenticated && r.AllowAnonymous && r.DefaultUser == nil:
		return nil
	case !g.Authenticated:
		return protocol.ErrAuthorization
	case g.User == "":
		if r.Token != oldRules.Token || (r.TokenProxyRequired && !g.ProxyRequired) {
			return protocol.ErrAuthorization
		}
		return nil
	}
	was, is := oldRules.findUser(g.User), r.findUser(g.User)
	switch {
	case is == nil || is.Account != g.Account:
		return ErrCloseSilently
	case was == nil || was.Password != is.Password || !is.allowsType(ConnectionType(c)), is.ProxyRequired && !g.ProxyRequired:
		return protocol.ErrAuthorization
	case connect != nil && r.isAnonymous(connect) && is != r.findDefaultUser(c):
		return protocol.ErrAuthorization
	}
	return nil
}

// Reauthorize returns the grant that the user of c has under the rules r, or an error if a reload to r would close c. Unlike
// CheckConnAfterReload, it is for a connection that may have missed any number of reloads.
func (r *Rules) Reauthorize(c *core.Conn) (*core.Grant, error) {
	g, admittedBy := c.Grant(), new(Rules)
	if u, ok := g.AuthData.(*User); ok {
		admittedBy.SingleUser, admittedBy.Token = u, u.Password
	}
	if r.CheckConnAfterReload(admittedBy, c, c.ConnectOptions()) != nil {
		return nil, errCredentials
	}
	return cmp.Or(r.UpdatedGrant(g), g), nil
}

// findDefaultUser returns the user that a connection without credentials is admitted as: the default user, or else
// the user that the connection's certificate identifies. It returns nil if there is no such user.
func (r *Rules) findDefaultUser(c *core.Conn) *User {
	if r.DefaultUser != nil || !r.MapTLS {
		return r.DefaultUser
	}
	u, err := r.UserByCertificate(c)
	if err != nil {
		return nil
	}
	return u
}

// UpdatedGrant returns the new grant, under the rules r, for an open connection whose current grant is g. It returns
// nil if the user's permissions have not changed.
func (r *Rules) UpdatedGrant(g *core.Grant) *core.Grant {
	u := r.findUser(g.User)
	if u == nil || reflect.DeepEqual(rulesOf(u.Permissions), rulesOf(g.Permissions)) {
		return nil
	}
	return u.Grant()
}

// rulesOf returns the rules that p was compiled from, or nil if p is nil.
func rulesOf(p *access.Permissions) *access.Rules {
	if p == nil {
		return nil
	}
	r := p.Rules()
	return &r
}

// findUser returns the user with the given name or public nkey, or nil if there is none.
func (r *Rules) findUser(name string) *User {
	if u := r.NKeys[name]; u != nil {
		return u
	}
	return r.userNamed(name)
}
