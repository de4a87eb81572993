package auth

import (
	"slices"

	"github.com/midge-nats/midge/internal/core"
)

// CalloutSubject is the subject of requests to authorization services. [ADR-26]
const CalloutSubject = "$SYS.REQ.USER.AUTH"

// Policy says who may log in on one listener. It is complete in itself, and immutable. A policy with no method refuses
// everybody.
type Policy struct {
	// The methods, in the order in which a login considers them.
	LoopbackUser *LoopbackUser    // only on a development server without authentication
	Operator     Operator         // verifies user JWTs
	OpenUser     *User            // everybody is this user, whatever the credentials
	DefaultUser  *User            // a peer without credentials is this user, unless certificates are mapped
	NKeys        map[string]*User // by public key
	Certificates *CertificateMap  // if set, the certificate selects one of Users
	Users        map[string]*User // by name
	TokenUser    *User            // its password is the token

	// Cookies names the cookies that stand in for credentials that CONNECT leaves out.
	Cookies Cookies
	// PasswordIsJWT is set for MQTT in operator mode, whose CONNECT has no other place for a JWT.
	PasswordIsJWT bool
	// TrustedProxies has the public keys of the proxies that can satisfy User.ProxyRequired.
	TrustedProxies []string
	// Callout is the auth callout of the configuration, or nil. In operator mode, each account has its own.
	Callout *CalloutRules
}

// Cookies holds the names of a WebSocket listener's cookies. An empty name stands for no cookie.
type Cookies struct{ JWT, User, Password, Token string }

// CalloutRules say how the auth_callout block applies to one listener.
type CalloutRules struct {
	// Service is nil if the listener's users are never sent to the callout.
	Service ConfiguredCallout
	// Account is the account in which the service subscribes.
	Account *core.Account
	// AuthUsers names the users of this listener that serve the callout.
	AuthUsers []string
	// DelegatedAccounts names the accounts whose configured users are sent to the callout. If it is empty, all are. The
	// users of the global account always are.
	DelegatedAccounts []string
}

// isAuthUser reports whether u, which may be nil, serves the callout.
func (r *CalloutRules) isAuthUser(u *User) bool {
	return u != nil && u.Name != "" && slices.Contains(r.AuthUsers, u.Name)
}

// delegates reports whether the configured users of an account are sent to the callout.
func (r *CalloutRules) delegates(acc *core.Account) bool {
	if len(r.DelegatedAccounts) == 0 || acc.Name() == core.GlobalAccount {
		return true
	}
	return slices.Contains(r.DelegatedAccounts, acc.Name())
}

// RequiresAuth reports whether the listener checks credentials at all.
func (p *Policy) RequiresAuth() bool { return p.OpenUser == nil || p.Callout != nil }

// findUser returns the user with the given name or public nkey, or nil if there is none.
func (p *Policy) findUser(name string) *User {
	if u := p.NKeys[name]; u != nil {
		return u
	}
	return p.Users[name]
}
