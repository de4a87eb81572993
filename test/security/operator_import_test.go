package security_test

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/harness"
)

// activation signs the token by which an account may import a stream.
func activation(t testing.TB, by, importer key, with func(c *jwt.ActivationClaims)) string {
	t.Helper()
	c := jwt.NewActivationClaims(importer.public)
	c.ImportSubject, c.ImportType = "ev.>", jwt.Stream
	if with != nil {
		with(c)
	}
	return encode(t, c, by)
}

// A private export requires an activation token: for this importer, from this exporter, for this subject and kind, and
// not expired.
func TestActivationTokens(t *testing.T) {
	r := newRealm(t)
	signer := newKey(t, nkeys.CreateAccount)
	stranger := newKey(t, nkeys.CreateAccount)
	other := newKey(t, nkeys.CreateAccount)
	importer := newKey(t, nkeys.CreateAccount)
	exporter := r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
		c.SigningKeys.Add(signer.public)
		c.Exports.Add(&jwt.Export{Name: "e", Subject: "ev.>", Type: jwt.Stream, TokenReq: true})
	})
	srv := harness.StartEmbedded(t, r.config(t, fullResolverConfig(t.TempDir()), r.app.public, exporter, importer.public, r.account(t, importer, "IMP", nil)))
	asSystem, _ := user(t, r.system, nil)
	sys := harness.Connect(t, srv, asSystem)
	asExporter, _ := user(t, r.app, nil)
	out := harness.Connect(t, srv, asExporter)
	asImporter, _ := user(t, importer, nil)
	nc := harness.Connect(t, srv, asImporter)
	in := harness.Subscribe(t, nc, "ev.>")
	for _, c := range []struct {
		name, token string
		allowed     bool
	}{
		{"the exporter's", activation(t, r.app, importer, nil), true},
		{"a signing key's", activation(t, signer, importer, func(c *jwt.ActivationClaims) { c.IssuerAccount = r.app.public }), true},
		{"for less than the export", activation(t, r.app, importer, func(c *jwt.ActivationClaims) { c.ImportSubject = "ev.a.>" }), false},
		{"for less than the import", activation(t, r.app, importer, func(c *jwt.ActivationClaims) { c.ImportSubject = "ev.a" }), false},
		{"another account's", activation(t, r.app, other, nil), false},
		{"a stranger's", activation(t, stranger, importer, nil), false},
		{"a stranger's in the exporter's name", activation(t, stranger, importer, func(c *jwt.ActivationClaims) { c.IssuerAccount = r.app.public }), false},
		{"a signing key's own", activation(t, signer, importer, nil), false},
		{"the importer's own", activation(t, importer, importer, nil), false},
		{"for a service", activation(t, r.app, importer, func(c *jwt.ActivationClaims) { c.ImportType = jwt.Service }), false},
		{"run out", activation(t, r.app, importer, func(c *jwt.ActivationClaims) { c.Expires = time.Now().Unix() - 10 }), false},
		{"not yet valid", activation(t, r.app, importer, func(c *jwt.ActivationClaims) { c.NotBefore = time.Now().Unix() + 1000 }), false},
		{"none", "", false},
		{"the exporter's again", activation(t, r.app, importer, nil), true},
	} {
		r.pushWithImport(t, sys, importer, &jwt.Import{Name: "e", Subject: "ev.>", Account: r.app.public, Type: jwt.Stream, Token: c.token})
		harness.Publish(t, out, "ev.a", c.name)
		harness.Publish(t, nc, "ev.own", c.name) // the importer's own message comes either way
		if c.allowed {
			harness.Expect(t, in, "ev.a", c.name)
		}
		harness.Expect(t, in, "ev.own", c.name)
	}
}

// pushWithImport pushes an account's claims with one import. Claims that are refused count as an import without effect:
// claims without it are pushed instead.
func (r *realm) pushWithImport(t testing.TB, sys *nats.Conn, acc key, im *jwt.Import) {
	t.Helper()
	claims := jwt.NewAccountClaims(acc.public)
	claims.Imports.Add(im)
	if a := request(t, sys, "$SYS.REQ.CLAIMS.UPDATE", encode(t, claims, r.operator)); a.Data.Code != 200 {
		t.Logf("refused: %s", a.Error.Description)
		push(t, sys, r.account(t, acc, "IMP", nil))
	}
}

// An activation ends while the importer is connected.
func TestActivationExpires(t *testing.T) {
	r := newRealm(t)
	importer := newKey(t, nkeys.CreateAccount)
	exporter := r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
		c.Exports.Add(&jwt.Export{Name: "e", Subject: "ev.>", Type: jwt.Stream, TokenReq: true})
	})
	token := activation(t, r.app, importer, func(c *jwt.ActivationClaims) { c.Expires = soon() })
	srv := harness.StartEmbedded(t,
		r.config(t, fullResolverConfig(t.TempDir()), r.app.public, exporter, importer.public, r.account(t, importer, "IMP", func(c *jwt.AccountClaims) {
			c.Imports.Add(&jwt.Import{Name: "e", Subject: "ev.>", Account: r.app.public, Type: jwt.Stream, Token: token})
		})))
	asExporter, _ := user(t, r.app, nil)
	out := harness.Connect(t, srv, asExporter)
	asImporter, _ := user(t, importer, nil)
	nc := harness.Connect(t, srv, asImporter)
	in := harness.Subscribe(t, nc, "ev.>")
	harness.Publish(t, out, "ev.1", "x")
	harness.Expect(t, in, "ev.1", "x")
	harness.WaitUntil(t, "the end of the import", func() bool {
		harness.Publish(t, out, "ev.2", "x")
		harness.Publish(t, nc, "ev.own", "x")
		first := harness.Next(t, in)
		if first.Subject == "ev.own" {
			return true
		}
		harness.Expect(t, in, "ev.own", "x")
		return false
	})
}

// If an export has a token position, an account can import it only with its own public key as the subject token at that
// position.
func TestTokenPosition(t *testing.T) {
	r := newRealm(t)
	importer := newKey(t, nkeys.CreateAccount)
	exporter := r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
		c.Exports.Add(&jwt.Export{Name: "e", Subject: "ev.*.>", Type: jwt.Stream, AccountTokenPosition: 2})
	})
	srv := harness.StartEmbedded(t, r.config(t, fullResolverConfig(t.TempDir()), r.app.public, exporter, importer.public, r.account(t, importer, "IMP", nil)))
	asSystem, _ := user(t, r.system, nil)
	sys := harness.Connect(t, srv, asSystem)
	asExporter, _ := user(t, r.app, nil)
	out := harness.Connect(t, srv, asExporter)
	asImporter, _ := user(t, importer, nil)
	nc := harness.Connect(t, srv, asImporter)
	in := harness.Subscribe(t, nc, ">")
	own := "ev." + importer.public + ".a"
	foreign := "ev." + r.app.public + ".a"
	for subject, want := range map[string]bool{
		"ev." + importer.public + ".>": true, own: true, "ev.*.>": false, "ev." + r.app.public + ".>": false, foreign: false, "ev.*." + importer.public: false,
	} {
		r.pushWithImport(t, sys, importer, &jwt.Import{Name: "e", Subject: jwt.Subject(subject), Account: r.app.public, Type: jwt.Stream})
		for _, s := range []string{own, foreign, "ev.x." + importer.public} {
			harness.Publish(t, out, s, subject)
		}
		harness.Publish(t, nc, "mark", "")
		if want {
			harness.Expect(t, in, own, subject)
		}
		harness.Expect(t, in, "mark", "")
	}
}

// An account may import its own service and stream under another name.
func TestOwnExportUnderAnotherName(t *testing.T) {
	r := newRealm(t)
	srv := harness.StartEmbedded(t, r.config(t, fullResolverConfig(t.TempDir()), r.app.public, r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
		c.Exports.Add(&jwt.Export{Name: "svc", Subject: "svc", Type: jwt.Service}, &jwt.Export{Name: "ev", Subject: "ev.*", Type: jwt.Stream})
		c.Imports.Add(&jwt.Import{Name: "svc", Subject: "svc", LocalSubject: "other", Account: r.app.public, Type: jwt.Service},
			&jwt.Import{Name: "ev", Subject: "ev.*", LocalSubject: "news.$1", Account: r.app.public, Type: jwt.Stream})
	})))
	asApp, _ := user(t, r.app, nil)
	nc := harness.Connect(t, srv, asApp)
	harness.Respond(t, nc, "svc", func(*nats.Msg) []byte { return []byte("response") })
	if m := harness.Request(t, nc, "other", ""); string(m.Data) != "response" {
		t.Errorf("response %q", m.Data)
	}
	news := harness.Subscribe(t, nc, "news.*")
	harness.Publish(t, nc, "ev.1", "x")
	harness.Expect(t, news, "news.1", "x")
}

// A program cannot add an export to an account that a JWT defines, or look up an account that the resolver lacks.
// [embedded.md 2]
func TestProgramCannotAddExports(t *testing.T) {
	r := newRealm(t)
	opts, _, err := conf.Parse(r.config(t, "MEMORY"), "server.conf")
	if err != nil {
		t.Fatal(err)
	}
	opts.DontListen = true
	srv := harness.StartWithOptions(t, opts)
	if err := srv.SystemAccount().AddStreamExport("news", nil); err == nil || !strings.Contains(err.Error(), "are in its claims") {
		t.Errorf("export: %v", err)
	}
	if _, err := srv.LookupAccount(r.app.public); err == nil || err.Error() != "account missing" {
		t.Errorf("unknown account: %v", err)
	}
}
