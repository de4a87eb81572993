package auth

import (
	"reflect"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/protocol"
)

// Silent closes a connection without an error message.
var Silent = &protocol.Error{Close: true, Reason: protocol.AuthenticationFailure}

// Recheck returns the error that closes a live connection when r replaces before, nil if it stays. If its user
// is gone or has moved to another account, it is closed without a text. If the password has changed, or the
// user may no longer use that type of connection, it is an authorization violation. Passwords are compared as
// configured: hashing each client's again would take minutes. [C-18]
func (r *Rules) Recheck(before *Rules, c *core.Conn, said *protocol.Connect) *protocol.Error {
	g := c.Grant()
	switch {
	case !r.Required():
		if g.Account != r.Global || g.User != "" {
			return Silent
		}
		return nil
	case !g.Configured && r.Open && r.Default == nil:
		return nil
	case !g.Configured:
		return protocol.ErrAuthorization
	case g.User == "":
		if r.Token != before.Token || r.TokenProxyRequired && !g.ProxyRequired {
			return protocol.ErrAuthorization
		}
		return nil
	}
	was, is := before.findUser(g.User), r.findUser(g.User)
	switch {
	case is == nil || is.Account != g.Account:
		return Silent
	case was == nil || was.Password != is.Password || !is.allowsType(ConnectionType(c)), is.ProxyRequired && !g.ProxyRequired:
		return protocol.ErrAuthorization
	case said != nil && r.anonymous(said) && is != r.findDefaultUser(c):
		return protocol.ErrAuthorization
	}
	return nil
}

// findDefaultUser returns the user of a connection without credentials: the default one, or the
// one that its certificate names.
func (r *Rules) findDefaultUser(c *core.Conn) *User {
	if r.Default != nil || !r.MapTLS {
		return r.Default
	}
	u, err := r.ByCertificate(c)
	if err != nil {
		return nil
	}
	return u
}

// Regrant returns the new grant of a live connection, nil if nothing about it changed.
func (r *Rules) Regrant(g *core.Grant) *core.Grant {
	u := r.findUser(g.User)
	if u == nil || reflect.DeepEqual(rulesOf(u.Permissions), rulesOf(g.Permissions)) {
		return nil
	}
	return u.Grant()
}

// rulesOf returns the rules of permissions, nil for nil.
func rulesOf(p *access.Permissions) *access.Rules {
	if p == nil {
		return nil
	}
	r := p.Rules()
	return &r
}

// findUser finds a user or nkey.
func (r *Rules) findUser(name string) *User {
	if u := r.NKeys[name]; u != nil {
		return u
	}
	return r.userNamed(name)
}
