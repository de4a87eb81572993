package auth

import (
	"errors"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

// The reasons for which a proof fails. They are logged, but not sent to the peer.
var (
	errCredentials      = errors.New("credentials do not match")
	errNamesAccount     = errors.New("CONNECT may not choose an account")
	errNeedsCertificate = errors.New("user can log in only with its certificate, on a listener with verify_and_map")
)

// prove is the first step of a login. It returns the identity that the peer has proved, with the callout that it is
// subject to. If only a callout can admit the peer, the identity may be Unproven.
func (p *Policy) prove(c *core.Conn, claim *protocol.Connect, matches secretCheck) (*Identity, error) {
	if claim.NamesAccount() {
		return nil, errNamesAccount
	}
	isProxied, err := p.verifyProxy(c, claim)
	if err != nil {
		return nil, err
	}
	id, err := p.applyMethod(c, claim, matches)
	if p.Callout != nil {
		id, err = p.applyCalloutRules(c, claim, id, err)
	}
	if err != nil {
		return nil, err
	}
	id.isProxied = isProxied
	id.policy = p
	return id, nil
}

// applyMethod selects one method and applies it; no other is tried if it fails. Together with an error, it may return
// the identity that the peer has failed to prove. [client.md 10]
func (p *Policy) applyMethod(c *core.Conn, claim *protocol.Connect, matches secretCheck) (*Identity, error) {
	switch {
	case p.LoopbackUser.admits(c, claim):
		return &Identity{Method: ByLoopback, User: &p.LoopbackUser.User}, nil
	case p.Operator != nil:
		return p.Operator.Prove(c, claim)
	case p.OpenUser != nil:
		return &Identity{Method: ByDefault, User: p.OpenUser}, nil
	case p.asksForDefaultUser(claim):
		return &Identity{Method: ByDefault, User: p.DefaultUser}, nil
	case p.offersNKey(claim):
		return p.proveByNKey(c, claim)
	case p.Certificates != nil:
		return p.proveByCertificate(c, claim, matches)
	case len(p.Users) > 0:
		return p.proveByPassword(claim, matches)
	case p.TokenUser != nil:
		id := &Identity{Method: ByToken, User: p.TokenUser}
		return id, id.checkPassword(claim.Token, matches)
	}
	return nil, errCredentials
}

// offersNKey reports whether the peer names an nkey, and the listener has users with nkeys.
func (p *Policy) offersNKey(claim *protocol.Connect) bool {
	return claim.NKey != "" && len(p.NKeys) > 0
}

// asksForDefaultUser reports whether the listener has a default user, and the peer either gives no credentials or
// names that user's nkey. A JWT counts as credentials only in operator mode. [client.md 3]
func (p *Policy) asksForDefaultUser(claim *protocol.Connect) bool {
	if p.DefaultUser == nil {
		return false
	}
	if p.offersNKey(claim) {
		return p.NKeys[claim.NKey] == p.DefaultUser
	}
	hasCredentials := claim.User != "" || claim.Pass != "" || claim.Token != ""
	return !hasCredentials && p.Certificates == nil
}

// proveByNKey verifies that the peer has signed the connection's nonce with the key of a user. [P-22]
func (p *Policy) proveByNKey(c *core.Conn, claim *protocol.Connect) (*Identity, error) {
	u := p.NKeys[claim.NKey]
	if u == nil {
		return nil, errCredentials
	}
	return &Identity{Method: ByNKey, User: u}, VerifyNonce(c, claim.NKey, claim.Sig)
}

// proveByCertificate takes the user from the certificate, whatever name the peer gives. The user's password is a second
// factor.
func (p *Policy) proveByCertificate(c *core.Conn, claim *protocol.Connect, matches secretCheck) (*Identity, error) {
	u, err := p.Certificates.findUser(c)
	if err != nil {
		return nil, err
	}
	id := &Identity{Method: ByCertificate, User: u}
	return id, id.checkPassword(claim.Pass, matches)
}

func (p *Policy) proveByPassword(claim *protocol.Connect, matches secretCheck) (*Identity, error) {
	u := p.Users[claim.User]
	if u == nil {
		return nil, errCredentials
	}
	id := &Identity{Method: ByPassword, User: u}
	if u.NeedsCertificate && u != p.DefaultUser {
		return id, errNeedsCertificate
	}
	return id, id.checkPassword(claim.Pass, matches)
}

// checkPassword returns an error unless given is a password of the user, and notes which one it is. Only a certificate
// can do without any.
func (id *Identity) checkPassword(given string, matches secretCheck) error {
	if len(id.User.Passwords) == 0 && id.Method == ByCertificate {
		return nil
	}
	for _, stored := range id.User.Passwords {
		if matches(stored, given) {
			id.password = stored
			return nil
		}
	}
	return errCredentials
}

// applyCalloutRules takes the results of applyMethod, and decides whether the callout of the configuration gets the
// login. It gets the failed ones too, except for those that claim to be one of its own users.
func (p *Policy) applyCalloutRules(c *core.Conn, claim *protocol.Connect, id *Identity, failure error) (*Identity, error) {
	r := p.Callout
	if id == nil {
		id = new(Identity)
	}
	id.IsAuthUser = r.isAuthUser(id.User)
	if r.Service == nil {
		return id, failure
	}
	isExempt := failure == nil && !r.delegates(id.User.Account) && id.User.allowsTypeOf(c)
	if id.IsAuthUser || isExempt {
		id.IsInCalloutAccount = id.User.Account == r.Account
		return id, failure
	}
	needsProxy := id.User != nil && id.User.ProxyRequired
	// A certificate has proved its name even if the password is one that only the service knows.
	if failure != nil && id.Method != ByCertificate {
		id = new(Identity)
	}
	if p.borrowsCertificateName(id, claim.User) || p.borrowsCertificateName(id, claim.NKey) {
		return nil, errNeedsCertificate
	}
	id.Callout = r.Service
	id.needsProxy = needsProxy
	return id, nil
}

// borrowsCertificateName reports whether a peer with the identity id claims the name of a user whom only a certificate
// identifies here. A service could not tell that claim from the name that the server takes from a certificate.
func (p *Policy) borrowsCertificateName(id *Identity, claimed string) bool {
	u := p.Users[claimed]
	if u == nil || u == id.User || id.Method == ByCertificate {
		return false
	}
	return u.NeedsCertificate || p.Certificates != nil
}
