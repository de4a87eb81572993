package operator

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/internal/auth/resolver"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"
)

// User holds the claims with which a connection was authenticated. It is stored in the connection's
// auth.Identity, so that the user can be checked again when the account changes.
type User struct {
	Claims *jwt.UserClaims
	Token  string // the encoded JWT; empty if an authorization service issued the claims
	// ResponseSigner is the key that has signed the response of the authorization service, if one has issued the
	// claims.
	ResponseSigner string
	isSentinel     bool     // the client presented no JWT, so Token is the default sentinel
	admittedBy     *account // the version of the account against which the user was checked; nil after Opened
}

// UserOf returns the claims behind an identity, or nil if there is no identity or it is not from a JWT.
func UserOf(id *auth.Identity) *User {
	if id == nil || id.User.JWT == nil {
		return nil
	}
	u, _ := id.User.JWT.Claims.(*User)
	return u
}

// decodeUser decodes a user JWT and checks its signature, its structure and its validity period. It does not check
// whether the signer is trusted.
func decodeUser(token string) (c *jwt.UserClaims, err error) {
	defer resolver.RecoverPanic(&err)
	c, err = decodeUnvalidatedUser(token)
	if err != nil {
		return nil, fmt.Errorf("User JWT not valid: %w", err)
	}
	if !nkeys.IsValidPublicUserKey(c.Subject) {
		return nil, errors.New("User JWT not valid: subject is not a user public key")
	}
	vr := jwt.CreateValidationResults()
	c.Validate(vr)
	if vr.IsBlocking(true) {
		return nil, fmt.Errorf("User JWT not valid: %s", joinIssues(vr))
	}
	return c, nil
}

// accountOf returns the public key of the account that issued a user's claims, according to the claims themselves. It
// does not verify that the account really issued them.
func accountOf(c *jwt.UserClaims) string {
	if c.IssuerAccount != "" {
		return c.IssuerAccount
	}
	return c.Issuer
}

// authorizeUser checks a user against the account's claims and returns what they say about the user. The caller
// must check the signature of the nonce. [accounts.md 10]
func (a *account) authorizeUser(c *core.Conn, u *User, now time.Time) (*auth.User, error) {
	limits, err := a.permissionsOf(u.Claims)
	if err != nil {
		return nil, err
	}
	expires := claimTime(u.Claims.Expires)
	switch {
	case a.expired(now):
		return nil, errors.New("account is expired")
	// Check the expiry here, because the JWT library accepts a JWT until the end of the second in which it expires.
	case !expires.IsZero() && !now.Before(expires):
		return nil, errExpired
	case limits.BearerToken && a.claims.Limits.DisallowBearer:
		return nil, errors.New("account does not allow bearer tokens")
	case a.isUserRevoked(u.Claims):
		return nil, errRevoked
	case !clientAddressAllowed(limits.Src, c):
		return nil, errors.New("user is not allowed from this address")
	}
	until, ok := connectWindowEnd(&limits.UserLimits, now)
	if !ok {
		return nil, errors.New("user is not allowed at this time")
	}
	p, err := a.compilePermissions(limits)
	if err != nil {
		return nil, err
	}
	if expires.IsZero() || (!until.IsZero() && until.Before(expires)) {
		expires = until
	}
	shown := &core.UserToken{Issuer: u.Claims.Issuer, Tags: u.Claims.Tags, Rule: a.locatePermissions(u, limits)}
	// Do not expose a bearer token in the grant, because anyone who can read it can connect with it.
	if !limits.BearerToken && !u.Claims.BearerToken {
		shown.JWT = u.Token
	}
	return &auth.User{
		Name: u.Claims.Subject, Account: a.core, Permissions: p,
		ConnectionTypes: limits.AllowedConnectionTypes, ProxyRequired: limits.ProxyRequired,
		JWT: &auth.UserJWT{
			DisplayName: c.Broker().ShownName(u.Claims.Name, c.ConnectOptions()), Expires: expires, Shown: shown, Claims: u,
			Limits: core.NewUserLimits(limits.Subs, limits.Payload),
		},
	}, nil
}

// AuthorizeCalloutUser checks a user whose claims come from an auth callout service. The to argument is the account
// that the service has chosen for the user. It is defined in the configuration file, not by a JWT. The caller must
// check who signed the user's claims.
func AuthorizeCalloutUser(c *core.Conn, u *User, to *core.Account, now time.Time) (*auth.User, error) {
	a := &account{id: u.Claims.Issuer, claims: new(jwt.AccountClaims), core: to}
	return a.authorizeUser(c, u, now)
}

// errExpired is the error for a user's token that has expired.
var errExpired = errors.New("User JWT not valid: claim is expired")

// errRevoked is the error for a user's token that the account has revoked.
var errRevoked = errors.New("user is revoked")

// isUserRevoked reports whether the account has revoked the user's JWT.
func (a *account) isUserRevoked(c *jwt.UserClaims) bool {
	return a.claims.Revocations.IsRevoked(c.Subject, time.Unix(c.IssuedAt, 0))
}

// errUnknownIssuer is the error for a user JWT whose signing key is not, or is no longer, one of the account's keys.
var errUnknownIssuer = errors.New("User JWT issuer is not known")

// permissionsOf returns a user's permissions and limits. They come from the key's scope if the user JWT was signed by
// a scoped signing key, and from the user JWT otherwise.
func (a *account) permissionsOf(c *jwt.UserClaims) (*jwt.UserPermissionLimits, error) {
	if c.Issuer == a.id && a.isStrict {
		return nil, fmt.Errorf("%w: strict_signing_key_usage requires a signing key", errUnknownIssuer)
	}
	if !a.hasSigningKey(c.Issuer, c.IssuerAccount) {
		return nil, errUnknownIssuer
	}
	scope, ok := a.claims.SigningKeys.GetScope(c.Issuer)
	if !ok || scope == nil || c.Issuer == a.id {
		return &c.UserPermissionLimits, nil
	}
	if err := scope.ValidateScopedSigner(c); err != nil {
		return nil, fmt.Errorf("User JWT is not valid: %w", err)
	}
	us, ok := scope.(*jwt.UserScope)
	if !ok {
		return nil, fmt.Errorf("signing key of unknown scope %T", scope)
	}
	limits := us.Template
	var err error
	limits.Permissions, err = (&permissionTemplate{user: c, account: a.claims}).expandPermissions(&us.Template.Permissions)
	return &limits, err
}

// locatePermissions returns the value of core.UserToken.Rule. l is the result of permissionsOf.
func (a *account) locatePermissions(u *User, l *jwt.UserPermissionLimits) string {
	switch {
	case u.Token == "":
		return ""
	case hasNoRules(convertPermissions(&l.Permissions)):
		return drops.RuleInAccountDefaults
	case l != &u.Claims.UserPermissionLimits:
		return drops.RuleInScope
	}
	return drops.RuleInUserJWT
}

// compilePermissions compiles a user's permissions, or the account's default permissions if the user has none.
func (a *account) compilePermissions(l *jwt.UserPermissionLimits) (*access.Permissions, error) {
	r := convertPermissions(&l.Permissions)
	if hasNoRules(r) {
		r = a.defaultRules
	}
	if hasNoRules(r) {
		return nil, nil
	}
	if err := checkDenied(r); err != nil {
		return nil, fmt.Errorf("permissions: %w", err)
	}
	p, err := access.NewPermissions(r.WithoutInvalidEntries())
	if err != nil {
		return nil, fmt.Errorf("permissions: %w", err)
	}
	return p, nil
}

var errHasFunction = errors.New("has a function, which works only in the template of a scoped signing key")

// checkDenied returns an error if a denied subject has a function. As literal text, it would deny nothing.
func checkDenied(r access.Rules) error {
	for _, s := range slices.Concat(r.PublishDeny, r.SubscribeDeny) {
		if subject.HasFunction(s) {
			return fmt.Errorf("the denied subject %q %w", s, errHasFunction)
		}
	}
	return nil
}

func hasNoRules(r access.Rules) bool {
	return len(r.PublishAllow)+len(r.PublishDeny)+len(r.SubscribeAllow)+len(r.SubscribeDeny) == 0 && r.Responses == nil
}

// clientAddressAllowed reports whether the client's address is in one of the networks. An empty list allows every
// client. A client without an IP address matches no network.
func clientAddressAllowed(networks jwt.CIDRList, c *core.Conn) bool {
	if len(networks) == 0 {
		return true
	}
	host, _ := c.RemoteHost()
	ip := net.ParseIP(host)
	return ip != nil && slices.ContainsFunc(networks, func(text string) bool {
		_, n, err := net.ParseCIDR(text)
		return err == nil && n.Contains(ip)
	})
}

// timeOfDayLayout is the layout of the times of day in a user's claims.
const timeOfDayLayout = "15:04:05"

// connectWindowEnd reports whether now falls within one of the daily time ranges in which the user may connect, and
// returns the end of that range. A range whose end is earlier than its start spans midnight.
func connectWindowEnd(l *jwt.UserLimits, now time.Time) (until time.Time, ok bool) {
	if len(l.Times) == 0 {
		return time.Time{}, true
	}
	zone := time.Local
	if l.Locale != "" {
		var err error
		zone, err = time.LoadLocation(l.Locale)
		if err != nil {
			return time.Time{}, false
		}
	}
	now = now.In(zone)
	at := func(text string, days int) (time.Time, bool) {
		t, err := time.Parse(timeOfDayLayout, text)
		y, m, d := now.Date()
		return time.Date(y, m, d+days, t.Hour(), t.Minute(), t.Second(), 0, zone), err == nil
	}
	for _, r := range l.Times {
		// A range that started yesterday may not have ended yet.
		for _, day := range []int{-1, 0} {
			start, ok1 := at(r.Start, day)
			end, ok2 := at(r.End, day)
			if !ok1 || !ok2 {
				continue
			}
			if end.Before(start) {
				end, _ = at(r.End, day+1)
			}
			if !now.Before(start) && now.Before(end) && end.After(until) {
				until, ok = end, true
			}
		}
	}
	return until, ok
}
