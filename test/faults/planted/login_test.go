package planted_test

import "testing"

// loginDefect is a defect in one step of a login.
type loginDefect struct {
	step string
	defect
}

// inComparison returns a defect that the comparison with the recorded outcomes of nats-server has to find.
func inComparison(step, what, file, old, planted, failurePattern string) loginDefect {
	return loginDefect{step, defect{
		what: what, file: file, old: old, new: planted, pkg: "test/reference", test: "TestLoginsMatchRecording", failurePattern: failurePattern,
	}}
}

// inOperatorMode returns a defect that a test of test/security has to find.
func inOperatorMode(step, what, file, old, planted, test string) loginDefect {
	return loginDefect{step, defect{what: what, file: file, old: old, new: planted, pkg: "test/security", test: test, failurePattern: `_test\.go:\d+: `}}
}

// admitted is how the comparison reports a login that only midge admits.
const admitted = `nats-server: refused.* midge: in `

var loginDefects = []loginDefect{
	inComparison("policy", "a certificate's user is not marked for the other listeners", "server/policies.go",
		`u.NeedsCertificate = slices.Contains(u.Passwords, "")`, `u.NeedsCertificate = slices.Contains(u.Passwords, "?")`, admitted),
	inComparison("policy", "a leafnode over WebSocket gets the policy of browsers", "internal/auth/authenticator.go",
		"return p.LeafnodeWebSocket", "return p.WebSocket", admitted),
	inComparison("prove", "a certificate needs no password", "internal/auth/prove.go",
		"len(id.User.Passwords) == 0 && id.Method == ByCertificate", "id.Method == ByCertificate", admitted),
	inComparison("prove", "the default user comes before the certificate", "internal/auth/prove.go",
		"return !hasCredentials && p.Certificates == nil", "return !hasCredentials", admitted),
	inComparison("prove", "an nkey needs no signature", "internal/auth/prove.go",
		"VerifyNonce(c, claim.NKey, claim.Sig)", "nil", admitted),
	inComparison("prove", "a JWT needs no signature", "internal/auth/operator/authenticate.go",
		"if !limits.BearerToken {", "if !limits.BearerToken && claim.Sig != \"\" {", admitted),
	inComparison("callout", "a claimed nkey makes one of the auth users", "internal/auth/prove.go",
		"id.IsAuthUser = r.isAuthUser(id.User)", "id.IsAuthUser = r.isAuthUser(id.User) || (id.User != nil && r.isAuthUser(&User{Name: claim.NKey}))",
		`callout/.*midge: in `),
	inComparison("callout", "the default user is not sent to the callout", "internal/auth/login.go",
		"if id.Callout != nil {", "if id.Callout != nil && id.Method != ByDefault {", `callout/.*midge: in `),
	inComparison("callout", "anybody may sign a response", "internal/auth/callout/requester.go",
		"case !t.MaySign(r.Issuer, r.IssuerAccount):", "case false:", `nats-server: asked, refused.* midge: asked, in `),
	inComparison("grant", "the type of connection is not checked", "internal/auth/identity.go",
		"if !id.User.allowsTypeOf(c) {", "if false {", admitted),
	inComparison("grant", "a required proxy is not checked", "internal/auth/identity.go",
		"&& !id.isProxied {", "&& false {", admitted),
	{"grant", defect{
		what: "the limits of a JWT are left out", file: "internal/auth/identity.go", old: "g.Limits = t.Limits", new: "",
		pkg: "test/security", test: "TestZeroLimitsAllowNothing", failurePattern: `_test\.go:\d+: `,
	}},
	{"grant", defect{
		what: "the implicit denials are left out", file: "internal/auth/identity.go", old: "if !id.IsInCalloutAccount {", new: "if true {",
		pkg: "internal/auth", test: "TestWhoIsSentToCallout", failurePattern: `unasked, gets requests, want unasked`,
	}},
	{"reload", defect{
		what: "a login that a reload overtakes is not checked again", file: "internal/auth/authenticator.go", old: "if id.policy != p {", new: "if false {",
		pkg: "internal/auth", test: "TestReloadDuringLogin", failurePattern: `closed is false`,
	}},
	inOperatorMode("reload", "a callout's users stay when its account changes", "internal/auth/operator/install.go",
		"m.closeWithdrawnCalloutUsers(before)", "_ = before", "TestWithdrawnCalloutClosesItsUsers"),
	inOperatorMode("reload", "a user who needs the callout's consent stays without it", "internal/auth/operator/live.go",
		"id.Method == auth.ByJWT && id.IsInCalloutAccount && !id.IsAuthUser", "false", "TestAccountJWTDecidesWhoHearsLogins"),
	inOperatorMode("reload", "an older JWT replaces a newer one", "internal/auth/operator/update.go",
		"current != \"\" && claims.IssuedAt < currentAt", "false", "TestOlderJWTIsRefused"),
	inOperatorMode("reload", "a deleted account's JWT is stored again", "internal/auth/resolver/dir.go",
		"e == nil && d.isDeleted(id, iat)", "false", "TestOlderJWTIsRefused"),
	inOperatorMode("reload", "a new link does not make a server catch up", "internal/auth/operator/service.go",
		"s.restartSync()", "", "TestCutOffServerCatchesUp"),
	inOperatorMode("prove", "a strict account's own key signs activations and responses", "internal/auth/operator/account.go",
		"return !a.isStrict", "return true", "TestOwnKeyOfStrictAccountGrantsNothing"),
}

// The table still fits the code.
func TestLoginDefectsFitTheCode(t *testing.T) {
	for _, d := range loginDefects {
		d.checkFit(t)
	}
}

// Each step of a login is guarded by a test.
func TestLoginDefectsAreFound(t *testing.T) {
	skipUnlessPlanting(t)
	t.Parallel()
	for _, d := range loginDefects {
		t.Run(d.step+" "+d.what, d.expectFound)
	}
}
