package auth

import (
	"reflect"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/protocol"
)

// ErrCloseSilently closes a connection without an error message.
var ErrCloseSilently = &protocol.Error{Close: true, Reason: protocol.AuthenticationFailure}

// Enforce closes an open client or leafnode that p does not admit, and otherwise gives it the rights that it has under
// p.
func (p *Policy) Enforce(c *core.Conn) {
	p.Review(c).Apply()
}

// Review is like Enforce, but leaves it to the caller to apply the rights.
func (p *Policy) Review(c *core.Conn) core.GrantChange {
	old := c.Grant()
	g, e := p.Recheck(c)
	if e != nil {
		c.Fail(e)
		g = old
	}
	return core.GrantChange{Conn: c, Old: old, New: g}
}

// Recheck takes a client or leafnode that has logged in under an earlier policy through the steps of a login again. It
// returns the grant that c has under p, which is c's own if nothing has changed, or the error to close c with. [C-18]
//
// It asks no callout and does not block. It hashes no password either, which would take minutes for all clients: the
// configured password has to be the same text as before.
func (p *Policy) Recheck(c *core.Conn) (*core.Grant, *protocol.Error) {
	old, was := c.Grant(), IdentityOf(c)
	proof := was
	if was.Method == ByCallout {
		proof = was.presented
	}
	if proof.Method == ByJWT {
		if p.Operator == nil {
			return nil, protocol.ErrAuthorization
		}
		return old, nil // package operator follows the changes of JWTs
	}
	if p.Operator != nil {
		return nil, protocol.ErrAuthorization
	}
	if was.Method != ByCallout && p.hasRemovedOrMoved(was) {
		return nil, ErrCloseSilently
	}
	is, ok := p.proveAgain(c, proof)
	if !ok || (is.Callout != nil) != (was.Method == ByCallout) {
		return nil, protocol.ErrAuthorization
	}
	if was.Method == ByCallout {
		if p.Callout.Service.CheckIssued(c, was) != nil {
			return nil, protocol.ErrAuthorization
		}
		issued := *was
		issued.IsInCalloutAccount = was.User.Account == p.Callout.Account
		issued.replace(is)
		is = &issued
	}
	g, err := is.Grant(c)
	if err != nil {
		return nil, protocol.ErrAuthorization
	}
	if g.Account != old.Account {
		return nil, ErrCloseSilently
	}
	KeepEqualPermissions(g, old)
	if g.Permissions == old.Permissions && g.IsAuthUser == old.IsAuthUser {
		return old, nil
	}
	return g, nil
}

// hasRemovedOrMoved reports whether the user of id is missing from p, or is in another account.
func (p *Policy) hasRemovedOrMoved(id *Identity) bool {
	if id.name() == "" || (id.Method == ByLoopback && p.LoopbackUser != nil) {
		return false
	}
	u := p.findUser(id.name())
	return u == nil || u.Account != id.User.Account
}

// proveAgain applies p to the credentials with which c has proved was, and reports whether they prove the same user.
func (p *Policy) proveAgain(c *core.Conn, was *Identity) (*Identity, bool) {
	connect := c.ConnectOptions()
	if connect == nil {
		connect = new(protocol.Connect)
	}
	isUnchanged := func(stored, given string) bool {
		if IsBcrypt(stored) {
			return stored == was.password
		}
		return constantTimeEqual(stored, given)
	}
	is, err := p.prove(c, p.readClaim(c, connect), isUnchanged)
	if err != nil {
		return nil, false
	}
	return is, was.Method == Unproven || is.name() == was.name()
}

// KeepEqualPermissions gives next the permissions of old if both have the same rules. The connection then keeps its
// caches.
func KeepEqualPermissions(next, old *core.Grant) {
	if reflect.DeepEqual(rulesOf(next.Permissions), rulesOf(old.Permissions)) {
		next.Permissions = old.Permissions
	}
}

// rulesOf returns the rules that p was compiled from, or nil if p is nil.
func rulesOf(p *access.Permissions) *access.Rules {
	if p == nil {
		return nil
	}
	r := p.Rules()
	return &r
}
