package security_test

import (
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/server"
)

// strictRealm returns a realm whose operator has strict_signing_key_usage.
func strictRealm(t *testing.T) *realm {
	r := newRealm(t)
	signer := newKey(t, nkeys.CreateOperator)
	c := jwt.NewOperatorClaims(r.operator.public)
	c.StrictSigningKeyUsage, c.SystemAccount = true, r.system.public
	c.SigningKeys.Add(signer.public)
	r.token, r.operator = encode(t, c, r.operator), signer
	return r
}

// Under a strict operator an account's identity key signs no users.
func TestStrictSigningKeys(t *testing.T) {
	r, signer := strictRealm(t), newKey(t, nkeys.CreateAccount)
	srv := harness.StartEmbedded(t, r.config(t, "MEMORY", r.app.public, r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
		c.SigningKeys.Add(signer.public)
	})))
	inApp := func(c *jwt.UserClaims) { c.IssuerAccount = r.app.public }
	signed, _ := user(t, signer, inApp)
	harness.Connect(t, srv, signed)
	for _, with := range []func(*jwt.UserClaims){nil, inApp} {
		byIdentity, _ := user(t, r.app, with)
		expectRefused(t, srv, byIdentity)
	}
}

func makeStrict(_, nats map[string]any) { nats["strict_signing_key_usage"] = true }

// If the operator or the account is strict, the account's own key signs no user, activation or response of a callout. A
// JWT that makes the account strict ends what that key has signed.
func TestOwnKeyOfStrictAccountGrantsNothing(t *testing.T) {
	for name, r := range map[string]*realm{"operator": strictRealm(t), "account": newRealm(t)} {
		t.Run(name, func(t *testing.T) {
			signer, signerOfSystem := newKey(t, nkeys.CreateAccount), newKey(t, nkeys.CreateAccount)
			asService, serviceUser := user(t, signer, func(c *jwt.UserClaims) { c.IssuerAccount = r.app.public })
			app := r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
				c.SigningKeys.Add(signer.public)
				c.Exports.Add(&jwt.Export{Subject: "news.*", Type: jwt.Stream, TokenReq: true})
				c.EnableExternalAuthorization(serviceUser.public)
			})
			importer := r.account(t, r.system, "SYS", func(c *jwt.AccountClaims) {
				c.SigningKeys.Add(signerOfSystem.public)
				for subject, by := range map[jwt.Subject]key{"news.own": r.app, "news.signed": signer} {
					act := jwt.NewActivationClaims(r.system.public)
					act.ImportSubject = subject
					act.ImportType = jwt.Stream
					act.IssuerAccount = r.app.public
					c.Imports.Add(&jwt.Import{Account: r.app.public, Subject: subject, Type: jwt.Stream, Token: encode(t, act, by)})
				}
			})
			config := func(app string) string { return r.config(t, "MEMORY", r.app.public, app, r.system.public, importer) }
			srv := harness.StartEmbedded(t, config(app))
			asImporter, _ := user(t, signerOfSystem, func(c *jwt.UserClaims) { c.IssuerAccount = r.system.public })
			reader, nc := harness.Connect(t, srv, asImporter), harness.Connect(t, srv, asService)
			news := harness.Subscribe(t, reader, "news.*")
			s := &service{issuer: r.app, signer: &signer, judge: func(q *jwt.AuthorizationRequestClaims) (*jwt.UserClaims, string) {
				u := jwt.NewUserClaims(q.UserNkey)
				u.IssuerAccount = r.app.public
				return u, ""
			}}
			s.run(t, nc)
			sentinel, _ := user(t, signer, func(c *jwt.UserClaims) { c.IssuerAccount = r.app.public })
			byOwnKey := credentials(encode(t, jwt.NewUserClaims(serviceUser.public), r.app), serviceUser)
			if name == "account" {
				options, gone := reportFirstError()
				harness.Connect(t, srv, append(options, sentinel)...)
				own := harness.Connect(t, srv, byOwnKey, nats.NoReconnect())
				srv.Reload(t, config(resign(t, app, r.operator, makeStrict)))
				expectError(t, gone, "authorization violation")
				harness.WaitUntil(t, "the end of the own key's user", own.IsClosed)
			}
			expectRefused(t, srv, byOwnKey)
			expectRefused(t, srv, sentinel)
			harness.Publish(t, nc, "news.own", "")
			harness.Publish(t, nc, "news.signed", "")
			if m := harness.Next(t, news); m.Subject != "news.signed" {
				t.Errorf("the importer gets %s", m.Subject)
			}
		})
	}
}

// A reload takes a new JWT of the operator. What its keys no longer cover ends at once, and the rest stays. [C-18]
func TestReloadOfOperatorJWT(t *testing.T) {
	r := newRealm(t)
	identity := r.operator
	kept := newKey(t, nkeys.CreateOperator)
	lost := newKey(t, nkeys.CreateOperator)
	other, signer := newKey(t, nkeys.CreateAccount), newKey(t, nkeys.CreateAccount)
	r.operator = kept
	app := r.account(t, r.app, "APP", func(c *jwt.AccountClaims) { c.SigningKeys.Add(signer.public) })
	ofLostKey := encode(t, jwt.NewAccountClaims(other.public), lost)
	config := func(self key, isStrict bool, keys ...string) string {
		c := jwt.NewOperatorClaims(self.public)
		c.SystemAccount = r.system.public
		c.StrictSigningKeyUsage = isStrict
		c.SigningKeys = keys
		r.token = encode(t, c, self)
		return r.config(t, `{ type: memory }`, r.app.public, app, other.public, ofLostKey)
	}
	srv := harness.StartEmbedded(t, config(identity, false, kept.public))
	asOther, _ := user(t, other, nil)
	byOwnKey, _ := user(t, r.app, nil)
	bySigner, _ := user(t, signer, func(c *jwt.UserClaims) { c.IssuerAccount = r.app.public })
	stays := harness.Connect(t, srv, bySigner, nats.NoReconnect())
	expectRefused(t, srv, asOther)
	srv.Reload(t, config(identity, false, kept.public, lost.public))
	for i, as := range []nats.Option{asOther, byOwnKey} {
		nc := harness.Connect(t, srv, as, nats.NoReconnect())
		srv.Reload(t, config(identity, i == 1, kept.public))
		harness.WaitUntil(t, "the end of the connection", nc.IsClosed)
		expectRefused(t, srv, as)
		harness.Flush(t, stays)
	}

	options := func(config string) *server.Options {
		o, _, err := conf.Parse(config+"listen: \"127.0.0.1:-1\"", "t.conf")
		if err != nil {
			t.Fatal(err)
		}
		return o
	}
	s := harness.StartWithOptions(t, options(config(identity, false, kept.public)))
	for want, next := range map[string]string{
		"not supported for TrustedOperators": config(lost, false, kept.public), "system account": config(identity, false),
	} {
		if err := s.ReloadOptions(options(next)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// postQuantumKey has the form of the ID of an ML-DSA-44 key, without the letter of its role.
const postQuantumKey = "PQ2QWNNAG5BI53HZOB5LSNIHCBNXJ3UCJXBBPJWV2AUNHP2AMLFVB23UQYQ"

// The account JWTs that nats-server refuses are refused, although the JWT library takes them.
func TestAccountsThatOnlyTheNewerLibraryRefuses(t *testing.T) {
	r, signer := newRealm(t), newKey(t, nkeys.CreateAccount)
	srv := harness.StartEmbedded(t, r.config(t, fullResolverConfig(t.TempDir())))
	asSystem, _ := user(t, r.system, nil)
	sys := harness.Connect(t, srv, asSystem)
	act := jwt.NewActivationClaims(r.app.public)
	act.ImportSubject = "a"
	act.ImportType = jwt.Stream
	act.IssuerAccount = r.system.public
	for _, c := range []struct {
		claim string
		value any
		want  string
	}{
		{"strict_signing_key_usage", true, "requires at least one signing key"},
		{"signing_keys", []any{map[string]any{"kind": "user_scope", "key": signer.public}, signer.public}, "duplicate signing key"},
		{"signing_keys", []any{1}, "invalid signing key entry"},
		{"public_key", signer.public, "public_key does not match"},
		{"imports", []*jwt.Import{{Account: signer.public, Subject: "a", Type: jwt.Stream, Token: encode(t, act, signer)}}, "doesn't match account"},
		{"public_key", "A" + postQuantumKey, "post-quantum"},
		{"signing_keys", []any{"A" + postQuantumKey}, "post-quantum"},
	} {
		token := resign(t, r.account(t, r.app, "APP", nil), r.operator, func(_, nats map[string]any) { nats[c.claim] = c.value })
		if a := request(t, sys, "$SYS.REQ.CLAIMS.UPDATE", token); !strings.Contains(a.Error.Description, c.want) {
			t.Errorf("%s: %+v, want %q", c.claim, a, c.want)
		}
	}
}

// A post-quantum key is refused with a message that says so, and the default sentinel does not stand in for it.
func TestPostQuantumKeysAreRefused(t *testing.T) {
	for _, config := range []string{
		"trusted_keys: [O" + postQuantumKey + "]",
		"authorization { users: [{nkey: U" + postQuantumKey + "}] }",
		"resolver_preload { A" + postQuantumKey + ": x }",
	} {
		if _, _, err := conf.Parse(config, "t.conf"); err == nil || !strings.Contains(err.Error(), "post-quantum") {
			t.Errorf("%s: %v", config, err)
		}
	}
	r, u := newRealm(t), newKey(t, nkeys.CreateUser)
	c := jwt.NewUserClaims(u.public)
	c.BearerToken = true
	sentinel := encode(t, c, r.system)
	token := resign(t, sentinel, r.system, func(payload, _ map[string]any) { payload["sub"] = "U" + postQuantumKey })
	for config, as := range map[string]nats.Option{
		r.config(t, "MEMORY") + "default_sentinel: " + sentinel: credentials(token, u),
		"authorization { users: [{nkey: " + u.public + "}] }":   nats.Nkey("U"+postQuantumKey, u.Sign),
	} {
		srv := harness.StartEmbedded(t, config)
		expectRefused(t, srv, as)
		harness.AwaitLog(t, srv, "post-quantum")
	}
}

// No server enforces the data limit of an account, and midge says so.
func TestDataLimitIsReported(t *testing.T) {
	r := newRealm(t)
	srv := harness.StartEmbedded(t, r.config(t, "MEMORY", r.app.public, r.account(t, r.app, "APP", func(c *jwt.AccountClaims) { c.Limits.Data = 10 })))
	u, _ := user(t, r.app, nil)
	harness.Connect(t, srv, u)
	if n := strings.Count(srv.Log(), `the limit "data" is not enforced`); n != 1 {
		t.Errorf("%d warnings:\n%s", n, srv.Log())
	}
}

// A reload adds and removes default_sentinel, and closes the clients that it had let in. [C-18]
func TestSentinelReload(t *testing.T) {
	r := newRealm(t)
	config := r.config(t, "MEMORY", r.app.public, r.account(t, r.app, "APP", nil))
	c := jwt.NewUserClaims(newKey(t, nkeys.CreateUser).public)
	c.BearerToken = true
	srv := harness.StartEmbedded(t, config)
	u, _ := user(t, r.app, nil)
	known := harness.Connect(t, srv, u, nats.NoReconnect())
	srv.Reload(t, config+"\ndefault_sentinel: "+encode(t, c, r.app))
	options, errs := reportFirstError()
	harness.Connect(t, srv, options...)
	srv.Reload(t, config)
	expectError(t, errs, "authorization violation")
	expectRefused(t, srv)
	harness.Flush(t, known)
}
