package auth

import (
	"errors"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/access"
)

// Method is a way of proving an identity.
type Method uint8

// The methods.
const (
	Unproven      Method = iota // the peer has proved nothing, and only the callout can admit it
	ByDefault                   // the listener has a user for peers without credentials
	ByLoopback                  // see LoopbackUser
	ByToken                     // the token of the configuration
	ByPassword                  // a user's name and password
	ByNKey                      // a signature of the nonce
	ByCertificate               // a TLS certificate that names a user
	ByJWT                       // a user JWT of a trusted operator's account
	ByCallout                   // the response of an authorization service
)

// calloutInboxes matches the reply subjects of requests to authorization services. [accounts.md 9]
const calloutInboxes = "$SYS._INBOX.>"

// Identity is who a peer has proved to be. A connection's grant keeps it in AuthData, and it is immutable from then on.
type Identity struct {
	Method Method
	User   *User // nil if Method is Unproven

	// Callout is the service that has to decide about the peer, or nil if the identity is not subject to any.
	Callout Callout
	// IsInCalloutAccount is set if an authorization service subscribes in the user's account.
	IsInCalloutAccount bool
	// IsAuthUser is set if the user is one of the auth_users of that service.
	IsAuthUser bool
	// IsNameClaimed is set if the service has not named its user, so that User.Name is the name that the peer gave.
	IsNameClaimed bool
	// OnRefused, if not nil, is called if the last step of the login refuses the user.
	OnRefused func(error)

	presented  *Identity // for ByCallout: what the peer had proved to the server
	password   string    // the one of User.Passwords that has matched
	isProxied  bool      // a trusted proxy has signed the nonce
	needsProxy bool      // the user that the peer has named to a callout requires one, whomever the service issues
	policy     *Policy   // the policy under which the identity was last checked
}

// IdentityOf returns the identity with which c has logged in, or nil if there is none, as for a link that this server
// has dialed.
func IdentityOf(c *core.Conn) *Identity {
	g := c.Grant()
	if g == nil {
		return nil
	}
	id, _ := g.AuthData.(*Identity)
	return id
}

// Presented returns what the peer had proved before a callout issued id, or nil if no callout has.
func (id *Identity) Presented() *Identity { return id.presented }

// name returns the name of the proven user, or "" if there is none.
func (id *Identity) name() string {
	if id.User == nil {
		return ""
	}
	return id.User.Name
}

var errConnectionType = errors.New("user may not use this type of connection")

// checkConnection returns an error if the user may not come the way that c has come.
func (id *Identity) checkConnection(c *core.Conn) error {
	if !id.User.allowsTypeOf(c) {
		return errConnectionType
	}
	if (id.User.ProxyRequired || id.needsProxy) && !id.isProxied {
		return errProxyRequired
	}
	return nil
}

// Grant is the last step of a login, and of each later check: it returns the rights that the identity has on c.
func (id *Identity) Grant(c *core.Conn) (*core.Grant, error) {
	if err := id.checkConnection(c); err != nil {
		return nil, err
	}
	permissions, err := id.addImplicitDenials(c, id.permissions(c))
	if err != nil {
		return nil, err
	}
	g := &core.Grant{
		Account: id.User.Account, User: id.User.Name, Permissions: permissions, Expires: id.expiry(),
		IsAuthUser: id.IsAuthUser, IsUserClaimed: id.IsNameClaimed, AuthData: id,
	}
	if t := id.User.JWT; t != nil {
		g.UserName = t.DisplayName
		g.Limits = t.Limits
		g.Token = t.Shown
	}
	return g, nil
}

// permissions returns the user's permissions. A leafnode to which a callout gives none keeps those of the configured
// user that it has proved. [leafnode.md 5]
func (id *Identity) permissions(c *core.Conn) *access.Permissions {
	if id.User.Permissions != nil || id.presented == nil || !c.Kind().IsLeafnode() {
		return id.User.Permissions
	}
	if u := id.presented.User; u != nil && u.JWT == nil {
		return u.Permissions
	}
	return nil
}

// expiry returns when the first of the JWTs behind the identity expires, or the zero time if none does.
func (id *Identity) expiry() time.Time {
	if id == nil || id.User == nil || id.User.JWT == nil {
		return time.Time{}
	}
	own, presented := id.User.JWT.Expires, id.presented.expiry()
	if own.IsZero() || (!presented.IsZero() && presented.Before(own)) {
		return presented
	}
	return own
}

// addImplicitDenials returns p with the denials that hold in the account of an authorization service. Nobody may pose
// as the server, and only the service's own users may get its requests or answer them.
func (id *Identity) addImplicitDenials(c *core.Conn, p *access.Permissions) (*access.Permissions, error) {
	if !id.IsInCalloutAccount {
		return p, nil
	}
	if id.IsAuthUser && c.Kind().IsLeafnode() { // it is a server, and may have the same callout
		return p, nil
	}
	var r access.Rules
	if p != nil {
		r = p.Rules()
	}
	r.PublishDeny = append(slices.Clip(r.PublishDeny), CalloutSubject)
	if !id.IsAuthUser {
		r.PublishDeny = append(r.PublishDeny, calloutInboxes)
		r.SubscribeDeny = append(slices.Clip(r.SubscribeDeny), CalloutSubject, calloutInboxes)
	}
	return access.NewPermissions(r)
}
