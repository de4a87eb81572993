package operator

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/auth/resolver"
	"github.com/midge-nats/midge/internal/base/wall"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/trace"
	"github.com/nats-io/jwt/v2"
)

// account is an account that this server has loaded, compiled from the claims in its JWT.
type account struct {
	// Immutable: an update replaces the whole account.
	id     string // the account's public key
	token  string // the encoded account JWT
	claims *jwt.AccountClaims
	core   *core.Account

	isStrict     bool         // the account or its operator has strict_signing_key_usage
	defaultRules access.Rules // permissions for users that have none of their own
	// exports lists the exports in the order of the claims, without those that failed to compile.
	exports   []export
	mappings  *subject.Mappings
	tracing   *core.Tracing
	traceView trace.View

	// Guarded by Manager.mu.
	expiryTimer    *wall.Timer // closes connections when the claims expire; nil if the claims have no expiry
	importTimer    *wall.Timer // recompiles imports when an activation token expires, or nil
	serviceImports []*core.ServiceImport
	activations    map[string]*jwt.ActivationClaims // by token; see decodeActivation
}

// export pairs a compiled export with its claim, which says who may import it.
type export struct {
	claim *jwt.Export
	core  *core.Export
}

// parsedJWT is a validated account JWT together with its decoded claims.
type parsedJWT struct {
	token    string
	claims   *jwt.AccountClaims
	mistakes []error // see siftEntries
	version  uint64  // the account's entry in Manager.versions before the JWT was read
}

// parseAccount decodes and validates an account JWT. The JWT's subject must equal id, and its issuer must be trusted.
// An expired JWT is accepted; account.expired checks for that.
func (t *Trust) parseAccount(id, token string) (p parsedJWT, err error) {
	c, err := resolver.Decode(token)
	if err != nil {
		return p, err
	}
	if err := t.Algorithms.Check(token); err != nil {
		return p, err
	}
	if c.Subject != id {
		return p, errSubjectMismatch
	}
	if err := t.checkIssuer(c.Issuer); err != nil {
		return p, err
	}
	rest := *c
	rest.Imports, rest.Exports = nil, nil
	rest.Mappings = nil
	vr, err := validate(&rest)
	if err != nil {
		return p, err
	}
	resolver.Validate(token, c, vr)
	if vr.IsBlocking(false) {
		return p, &validationError{joinIssues(vr)}
	}
	return parsedJWT{token: token, claims: c, mistakes: siftEntries(c)}, nil
}

// checkPushable returns an error if the JWT has a mistake.
func (p parsedJWT) checkPushable() error {
	if len(p.mistakes) == 0 {
		return nil
	}
	return &validationError{strings.ReplaceAll(errors.Join(p.mistakes...).Error(), "\n", ", ")}
}

// errDataLimit is logged as a warning for an account whose claims set the "data" limit. Neither midge nor nats-server
// enforces that limit.
var errDataLimit = errors.New(`the limit "data" is not enforced: limit "payload", "conn" and JetStream storage instead`)

// errSubjectMismatch is returned for a JWT that belongs to a different account than the one it was pushed or fetched
// for.
var errSubjectMismatch = errors.New("subject does not match jwt content")

// validationError is the error for claims that fail the jwt package's validation.
type validationError struct{ issues string }

// Error lists the issues that the validation found.
func (e *validationError) Error() string { return "validation errors: [" + e.issues + "]" }

// validate runs the jwt package's validation on c. If that panics, validate returns the panic as an error.
func validate(c jwt.Claims) (vr *jwt.ValidationResults, err error) {
	defer resolver.RecoverPanic(&err)
	vr = jwt.CreateValidationResults()
	c.Validate(vr)
	return vr, nil
}

// compileAccount compiles the parts of an account's claims that do not depend on other accounts. A part that cannot
// be compiled is skipped and its error is returned, so that the rest of the account still works.
func (m *Manager) compileAccount(id, token string, c *jwt.AccountClaims) (a *account, problems []error) {
	a = &account{id: id, token: token, claims: c, defaultRules: convertPermissions(&c.DefaultPermissions)}
	a.isStrict = m.Trust.isStrict(token, c)
	a.traceView, problems = traceViewOf(c.Tags)
	for _, e := range c.Exports {
		err := m.checkSubjectLength(string(e.Subject))
		if err == nil && e.Latency != nil {
			err = m.checkSubjectLength(string(e.Latency.Results))
		}
		if err != nil {
			problems = append(problems, fmt.Errorf("export of %.128q: %w", e.Subject, err))
			continue
		}
		a.exports = append(a.exports, export{e, newExport(e)})
	}
	list := slices.DeleteFunc(convertMappings(c.Mappings), func(r subject.Mapping) bool {
		err := m.checkSubjectLength(r.Source)
		for _, d := range r.Dests {
			err = cmp.Or(err, m.checkSubjectLength(d.Subject))
		}
		if err != nil {
			problems = append(problems, fmt.Errorf("mapping of %.128q: %w", r.Source, err))
			return true
		}
		_, err = subject.NewMappings([]subject.Mapping{r}, m.cluster()) // siftEntries has reported it
		return err != nil
	})
	if m.Mappings != nil {
		list = m.Mappings(id, c.Limits.IsJSEnabled(), list)
	}
	if c.Limits.Data > 0 {
		problems = append(problems, errDataLimit)
	}
	var err error
	a.mappings, err = subject.NewMappings(list, m.cluster())
	if err != nil {
		problems = append(problems, err)
	}
	if t := c.Trace; t != nil && subject.ValidLiteral(string(t.Destination)) {
		if err := m.checkSubjectLength(string(t.Destination)); err != nil {
			return a, append(problems, fmt.Errorf("trace destination: %w", err))
		}
		a.tracing = &core.Tracing{Dest: string(t.Destination), Sampling: t.Sampling}
		if t.Sampling <= 0 || t.Sampling > 100 {
			a.tracing.Sampling = 100 // [trace.md 2.7]
		}
	}
	return a, problems
}

// checkSubjectLength returns an error if a subject in an account's claims is longer than the longest subject that a
// client can send.
func (m *Manager) checkSubjectLength(subj string) error {
	if most := m.Broker.MaxSubjectLen(); len(subj) > most {
		return fmt.Errorf("a subject of %d bytes is too long: max_control_line allows %d", len(subj), most)
	}
	return nil
}

func newExport(e *jwt.Export) *core.Export {
	x := &core.Export{
		Subject: string(e.Subject), IsService: e.IsService(), ResponseThreshold: e.ResponseThreshold, AllowTrace: e.AllowTrace,
	}
	if l := e.Latency; l != nil && e.IsService() && subject.ValidLiteral(string(l.Results)) {
		// In both the claim and core.LatencyConfig, a Sampling of 0 means that request headers decide which requests
		// are sampled.
		x.Latency = &core.LatencyConfig{Subject: string(l.Results), Sampling: int(l.Sampling)}
	}
	switch {
	case e.IsStreamResponse():
		x.Response = core.ResponseStream
	case e.IsChunkedResponse():
		x.Response = core.ResponseChunked
	}
	if needsActivation(e) {
		// An empty list, unlike nil, means that an account needs an activation token to import.
		x.ApprovedAccounts = []string{}
	}
	return x
}

// needsActivation reports whether an importer needs an activation token. An account token position takes its place.
func needsActivation(e *jwt.Export) bool { return e.TokenReq && e.AccountTokenPosition == 0 }

// convertMappings converts the subject mappings of an account's claims, and returns them sorted by source subject.
func convertMappings(all jwt.Mapping) []subject.Mapping {
	var list []subject.Mapping
	for _, source := range slices.Sorted(maps.Keys(all)) {
		r := subject.Mapping{Source: string(source)}
		for _, d := range all[source] {
			r.Dests = append(r.Dests, subject.MappingDest{Subject: string(d.Subject), Percent: int(d.GetWeight()), Cluster: d.Cluster})
		}
		list = append(list, r)
	}
	return list
}

// convertPermissions converts the permissions in a JWT to access rules, which may have invalid entries.
func convertPermissions(p *jwt.Permissions) access.Rules {
	r := access.Rules{
		PublishAllow: p.Pub.Allow, PublishDeny: p.Pub.Deny, SubscribeAllow: p.Sub.Allow, SubscribeDeny: p.Sub.Deny,
	}
	if p.Resp != nil {
		r.Responses = &access.Responses{Max: p.Resp.MaxMsgs, Expires: p.Resp.Expires}
	}
	return r
}

// limits returns the limits on the account's connections.
func (a *account) limits() core.AccountLimits {
	l := &a.claims.Limits
	return core.NewAccountLimits(l.Conn, l.LeafNodeConn, l.Subs, l.Payload)
}

// jetStreamLimits returns the account's JetStream limits, or nil if JetStream is not enabled for the account. [J-123]
func (a *account) jetStreamLimits() *jwt.OperatorLimits {
	if !a.claims.Limits.IsJSEnabled() {
		return nil
	}
	return &a.claims.Limits
}

// expiresAt returns the time at which the claims expire, or the zero time if they never do.
func (a *account) expiresAt() time.Time { return claimTime(a.claims.Expires) }

// expired reports whether the claims have expired, or are not valid yet.
func (a *account) expired(now time.Time) bool {
	e := a.expiresAt()
	return (!e.IsZero() && !now.Before(e)) || now.Before(claimTime(a.claims.NotBefore))
}

// claimTime converts a JWT timestamp in Unix seconds to a time. The value 0 means that the timestamp is not set, and
// yields the zero time.
func claimTime(seconds int64) time.Time {
	if seconds == 0 {
		return time.Time{}
	}
	return time.Unix(max(seconds, 0), 0) // a very negative number would overflow
}

// hasSigningKey reports whether issuer, a public key, may sign on behalf of the account. It may if it is the account's
// own key and the account is not strict, or if it is one of the signing keys and issuerAccount names this account.
func (a *account) hasSigningKey(issuer, issuerAccount string) bool {
	if issuer == a.id {
		return !a.isStrict
	}
	return issuerAccount == a.id && a.claims.SigningKeys.Contains(issuer)
}
