package security_test

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A service whose import shares client information learns the requesting user's JWT, issuer, name and tags. /connz
// shows them too. [A-10] [M-3]
func TestUserIsKnownByItsToken(t *testing.T) {
	r := newRealm(t)
	importer, signer := newKey(t, nkeys.CreateAccount), newKey(t, nkeys.CreateAccount)
	srv := harness.StartEmbedded(t, r.config(t, "MEMORY", r.app.public, r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
		c.Exports.Add(&jwt.Export{Name: "s", Subject: "svc", Type: jwt.Service})
	}), importer.public, r.account(t, importer, "IMP", func(c *jwt.AccountClaims) {
		c.SigningKeys.Add(signer.public)
		c.Imports.Add(&jwt.Import{Name: "s", Subject: "svc", Account: r.app.public, Type: jwt.Service, Share: true})
	})))
	asApp, _ := user(t, r.app, nil)
	served := harness.Subscribe(t, harness.Connect(t, srv, asApp), "svc")
	asImporter, u := user(t, signer, func(c *jwt.UserClaims) {
		c.IssuerAccount, c.Name = importer.public, "ann"
		c.Tags.Add("red")
	})
	harness.Publish(t, harness.Connect(t, srv, asImporter), "svc", "")
	type known struct {
		JWT    string
		Issuer string `json:"issuer_key"`
		Name   string `json:"name_tag"`
		Tags   []string
	}
	check := func(where string, k known, name string) {
		t.Helper()
		claims, err := jwt.DecodeUserClaims(k.JWT)
		if err != nil || claims.Subject != u.public || k.Issuer != signer.public || k.Name != name || !slices.Equal(k.Tags, []string{"red"}) {
			t.Errorf("%s: %+v, %v", where, k, err)
		}
	}
	var told known
	if err := json.Unmarshal([]byte(harness.Next(t, served).Header.Get("Nats-Request-Info")), &told); err != nil {
		t.Fatal(err)
	}
	check("the service", told, "ann")
	var page struct{ Connections []known }
	harness.GetJSON(t, srv, "/connz?auth=1&user="+u.public, &page)
	if len(page.Connections) != 1 {
		t.Fatalf("%d connections", len(page.Connections))
	}
	check("/connz", page.Connections[0], "IMP") // the account's name, as with nats-server
}

// /accountz shows the token that an account comes from, and what it says. [M-1]
func TestAccountPage(t *testing.T) {
	r := newRealm(t)
	gone := newKey(t, nkeys.CreateUser)
	token := r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
		c.Tags.Add("red")
		c.Revoke(gone.public)
	})
	t.Parallel()
	srv := harness.Start(t, r.config(t, "MEMORY", r.app.public, token))
	u, _ := user(t, r.app, nil)
	harness.Connect(t, srv, u)
	var page struct {
		Account struct {
			JWT    string
			Issuer string `json:"issuer_key"`
			Tags   []string
			Claims struct{ Name string } `json:"decoded_jwt"`
			Gone   map[string]time.Time  `json:"revoked_user"`
		} `json:"account_detail"`
	}
	harness.GetJSON(t, srv, "/accountz?acc="+r.app.public, &page)
	a := page.Account
	if a.JWT != token || a.Issuer != r.operator.public || !slices.Equal(a.Tags, []string{"red"}) || a.Claims.Name != "APP" {
		t.Errorf("the account's page: %+v", a)
	}
	if len(a.Gone) != 1 || a.Gone[gone.public].IsZero() {
		t.Errorf("revoked users: %v", a.Gone)
	}
}
