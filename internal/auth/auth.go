package auth

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/protocol"
)

// User is a configured user, identified either by a name or by a public nkey.
type User struct {
	Name        string // the user name, or the public nkey (U...)
	Password    string // plain or bcrypt; unused for nkeys
	Account     *core.Account
	Permissions *access.Permissions // nil allows everything
	// ConnectionTypes lists the types of connection that the user may use, such as STANDARD. An empty list allows
	// every type.
	ConnectionTypes []string
	// ProxyRequired is set if the user may connect through a trusted proxy only.
	ProxyRequired bool
}

// Rules define who may connect. They are compiled from the configuration, and immutable.
type Rules struct {
	Users map[string]*User // by name
	NKeys map[string]*User // by public key
	// A configuration without a list of users may have an authentication token (Token) or one user (SingleUser). Both
	// admit clients to the global account.
	Token      string
	SingleUser *User
	// TokenProxyRequired is set if the token is valid only through a trusted proxy.
	TokenProxyRequired bool
	// DefaultUser is the user that clients without credentials are admitted as, or nil if there is none.
	DefaultUser *User
	// AllowAnonymous admits clients without credentials to the global account even though users are configured. It can be set
	// only if all configured users belong to the system account.
	AllowAnonymous bool
	// MapTLS is set if the client's TLS certificate determines the user.
	MapTLS        bool
	GlobalAccount *core.Account
	// LoopbackUser is nil, except on a development server without authentication.
	LoopbackUser *LoopbackUser
}

// RequiresAuth reports whether any users are configured.
func (r *Rules) RequiresAuth() bool {
	return len(r.Users) > 0 || len(r.NKeys) > 0 || r.Token != "" || r.SingleUser != nil
}

// Authenticator checks connections against the current rules.
type Authenticator struct{ rules atomic.Pointer[Rules] }

// New returns an Authenticator that uses the rules r.
func New(r *Rules) *Authenticator {
	a := new(Authenticator)
	a.rules.Store(r)
	return a
}

// Apply replaces the rules.
func (a *Authenticator) Apply(r *Rules) { a.rules.Store(r) }

// Rules returns the current rules.
func (a *Authenticator) Rules() *Rules { return a.rules.Load() }

// The reasons for refusing a connection. They are logged, but not sent to the client.
var (
	errCredentials    = errors.New("credentials do not match")
	errNoNonce        = errors.New("no nonce was given to sign")
	errConnectionType = errors.New("user may not use this type of connection")
)

// Authenticate returns the grant for the credentials in a CONNECT.
func (a *Authenticator) Authenticate(c *core.Conn, req *protocol.Connect) (*core.Grant, error) {
	r := a.rules.Load()
	if r.LoopbackUser.admits(c, req) {
		return r.LoopbackUser.Grant(), nil
	}
	if !r.RequiresAuth() || (r.DefaultUser == nil && r.AllowAnonymous && r.isAnonymous(req)) {
		return &core.Grant{Account: r.GlobalAccount}, nil
	}
	u, err := r.identifyUser(c, req)
	if err != nil {
		return nil, err
	}
	// With TLS mapping, the certificate selects the user, but an MQTT client must still send that user's password.
	isMappedMQTTUser := r.MapTLS && c.MQTT() != nil && u.Name != ""
	needsPassword := isMappedMQTTUser && (u != r.DefaultUser || !r.isAnonymous(req))
	if needsPassword && !secretMatches(u.Password, req.Pass) {
		return nil, errCredentials
	}
	if !u.allowsType(ConnectionType(c)) {
		return nil, errConnectionType
	}
	return u.Grant(), nil
}

// Grant returns the account, identity and permissions that a connection gets when it authenticates as u.
func (u *User) Grant() *core.Grant {
	return &core.Grant{Account: u.Account, User: u.Name, Permissions: u.Permissions, Authenticated: true, ProxyRequired: u.ProxyRequired, AuthData: u}
}

// identifyUser returns the user that the credentials in req identify. It tries the authentication methods in the order given
// in client.md 10.
func (r *Rules) identifyUser(c *core.Conn, req *protocol.Connect) (*User, error) {
	if r.DefaultUser != nil && (r.isAnonymous(req) || (req.NKey != "" && req.NKey == r.DefaultUser.Name)) {
		return r.DefaultUser, nil
	}
	switch {
	case req.NKey != "" && len(r.NKeys) > 0:
		return r.userByNKey(c, req)
	case len(r.Users) > 0 && r.MapTLS:
		return r.UserByCertificate(c)
	case len(r.Users) > 0:
		u := r.Users[req.User]
		if u == nil || !secretMatches(u.Password, req.Pass) {
			return nil, errCredentials
		}
		return u, nil
	case r.Token != "":
		if !secretMatches(r.Token, req.Token) {
			return nil, errCredentials
		}
		return &User{Password: r.Token, Account: r.GlobalAccount, ProxyRequired: r.TokenProxyRequired}, nil
	case r.SingleUser != nil && r.MapTLS:
		return r.UserByCertificate(c)
	case r.SingleUser != nil:
		if !constantTimeEqual(r.SingleUser.Name, req.User) || !secretMatches(r.SingleUser.Password, req.Pass) {
			return nil, errCredentials
		}
		return r.SingleUser, nil
	}
	return nil, errCredentials
}

// IsAnonymous reports whether a CONNECT gives no credentials. It ignores a JWT, which counts as credentials only in
// operator mode. [client.md 3]
func IsAnonymous(req *protocol.Connect) bool {
	return req.User == "" && req.Pass == "" && req.Token == "" && req.NKey == ""
}

// isAnonymous is like IsAnonymous, but it ignores an nkey in req if no nkey users are configured.
func (r *Rules) isAnonymous(req *protocol.Connect) bool {
	if len(r.NKeys) > 0 {
		return IsAnonymous(req)
	}
	return req.User == "" && req.Pass == "" && req.Token == ""
}

// userByNKey returns the user with the nkey in req, and verifies that the client has signed the connection's nonce with
// that key. [P-22]
func (r *Rules) userByNKey(c *core.Conn, req *protocol.Connect) (*User, error) {
	u := r.NKeys[req.NKey]
	if u == nil {
		return nil, errCredentials
	}
	return u, VerifyNonce(c, req.NKey, req.Sig)
}

// UserByCertificate returns the user that the client's TLS certificate identifies. It tries the names in the certificate
// in order, and returns the first configured user that matches.
func (r *Rules) UserByCertificate(c *core.Conn) (*User, error) {
	tc, ok := netx.FindTLSConn(c.Transport())
	if !ok {
		return nil, errors.New("no certificate: the connection is not TLS")
	}
	certs := tc.ConnectionState().PeerCertificates
	if len(certs) == 0 {
		return nil, errors.New("no client certificate")
	}
	for _, name := range certificateNames(certs[0]) {
		if u := r.userNamed(name); u != nil {
			return u, nil
		}
	}
	if u := r.userByDN(certs[0]); u != nil {
		return u, nil
	}
	return nil, fmt.Errorf("no user matches the certificate of %q", certs[0].Subject)
}

func (r *Rules) userNamed(name string) *User {
	if u := r.Users[name]; u != nil {
		return u
	}
	if r.SingleUser != nil && r.SingleUser.Name == name {
		return r.SingleUser
	}
	return nil
}

// allowsType reports whether the user may use a type of connection.
func (u *User) allowsType(typ string) bool {
	return len(u.ConnectionTypes) == 0 || slices.ContainsFunc(u.ConnectionTypes, func(t string) bool {
		return strings.EqualFold(t, typ)
	})
}

// ConnectionType returns the type of a connection as it is written in a user's list of allowed connection types, such
// as STANDARD or WEBSOCKET.
func ConnectionType(c *core.Conn) string {
	web := netx.IsWebSocket(c.Transport())
	switch host, _ := c.RemoteHost(); {
	case c.MQTT() != nil && web:
		return "MQTT_WS"
	case c.MQTT() != nil:
		return "MQTT"
	case !c.Kind().IsClient() && web:
		return "LEAFNODE_WS"
	case !c.Kind().IsClient():
		return "LEAFNODE"
	case web:
		return "WEBSOCKET"
	case host == "":
		return "IN_PROCESS"
	}
	return "STANDARD"
}
