package security_test

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// leafnode connects a hand-made spoke as a user of an account.
func leafnode(t *testing.T, srv harness.Server, by key, with func(c *jwt.UserClaims)) (*harness.Wire, key) {
	t.Helper()
	u := newKey(t, nkeys.CreateUser)
	c := jwt.NewUserClaims(u.public)
	if with != nil {
		with(c)
	}
	w := harness.OpenLeaf(t, srv)
	sig, err := u.Sign([]byte(w.Info.Nonce))
	if err != nil {
		t.Fatal(err)
	}
	w.Send(t, fmt.Sprintf(`CONNECT {"jwt":%q,"sig":%q,"headers":true,"name":%q,"server_id":%q,"cluster":%q}|`,
		encode(t, c, by), base64.RawURLEncoding.EncodeToString(sig), u.public, u.public, u.public))
	w.ExpectAlive(t)
	return w, u
}

// expectLeafnodeClose expects that a leafnode's connection ends with these words, or with none.
func expectLeafnodeClose(t *testing.T, w *harness.Wire, why string) {
	t.Helper()
	lines := slices.DeleteFunc(w.ReadUntilClosed(t), func(l string) bool { return l[0] == 'L' }) // interest
	if (why == "" && len(lines) > 0) || (why != "" && !slices.Equal(lines, []string{"-ERR '" + why + "'"})) {
		t.Errorf("the leafnode heard %q, want %q", lines, why)
	}
}

// A leafnode is a user like any other: it is closed when its token, its signing key or its account becomes invalid.
// [A-22] [L-5]
func TestClaimsReachLeafnodes(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	signer := newKey(t, nkeys.CreateAccount)
	app := r.account(t, r.app, "APP", func(c *jwt.AccountClaims) { c.SigningKeys.Add(signer.public) })
	srv := harness.StartEmbedded(t, r.config(t, fullResolverConfig(t.TempDir()), r.app.public, app)+"leafnodes { listen: \"127.0.0.1:-1\" }\n")
	asSystem, _ := user(t, r.system, nil)
	sys := harness.Connect(t, srv, asSystem)

	short, _ := leafnode(t, srv, r.app, func(c *jwt.UserClaims) { c.Expires = soon() })
	expectLeafnodeClose(t, short, "User Authentication Expired")

	revoked, who := leafnode(t, srv, r.app, nil)
	signed, _ := leafnode(t, srv, signer, func(c *jwt.UserClaims) { c.IssuerAccount = r.app.public })
	stays, _ := leafnode(t, srv, r.app, nil)
	push(t, sys, r.account(t, r.app, "APP", func(c *jwt.AccountClaims) { c.Revoke(who.public) }))
	expectLeafnodeClose(t, revoked, "User Authentication Revoked")
	expectLeafnodeClose(t, signed, "")
	stays.ExpectAlive(t)

	push(t, sys, r.account(t, r.app, "APP", func(c *jwt.AccountClaims) { c.Expires = time.Now().Unix() + 1 }))
	expectLeafnodeClose(t, stays, "Account Authentication Expired")

	push(t, sys, r.account(t, r.app, "APP", nil))
	deleted, _ := leafnode(t, srv, r.app, nil)
	list := jwt.NewGenericClaims(r.operator.public)
	list.Data["accounts"] = []string{r.app.public}
	request(t, sys, "$SYS.REQ.CLAIMS.DELETE", encode(t, list, r.operator))
	expectLeafnodeClose(t, deleted, "Account Authentication Expired")
}

// The limits in the JWTs of the user and the account apply to a leafnode, also after an update. [A-26] [L-38]
func TestLimitsReachLeafnodes(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	srv := harness.StartEmbedded(t, r.config(t, fullResolverConfig(t.TempDir()), r.app.public, r.account(t, r.app, "APP", nil))+
		`leafnodes { listen: "127.0.0.1:-1" }`)
	expectPayloadLimit := func(w *harness.Wire, limit int) {
		t.Helper()
		w.Send(t, fmt.Sprintf("LMSG x %d|%0*d|", limit, limit, 0))
		w.ExpectAlive(t)
		w.Send(t, fmt.Sprintf("LMSG x %d|", limit+1))
		expectLeafnodeClose(t, w, "Maximum Payload Violation")
	}
	limited, _ := leafnode(t, srv, r.app, func(c *jwt.UserClaims) { c.Limits.Payload, c.Subs = 50, 2 })
	for i, want := range []bool{false, false, true} {
		limited.Send(t, fmt.Sprintf("LS+ s%d|", i))
		if lines := limited.ExpectAlive(t); slices.Contains(lines, "-ERR 'maximum subscriptions exceeded'") != want {
			t.Errorf("subscription %d with a limit of 2: got %q", i+1, lines)
		}
	}
	limited.Send(t, "LS+ s3|")
	limited.ExpectAlive(t)
	if log := srv.Log(); !strings.Contains(log, `interest in "s2" is refused`) || strings.Contains(log, `"s3" is refused`) {
		t.Errorf("want only the first refusal in the log:\n%s", log)
	}
	expectPayloadLimit(limited, 50)

	publisher, _ := leafnode(t, srv, r.app, nil)
	subscriber, _ := leafnode(t, srv, r.app, nil)
	subscriber.Send(t, "LS+ a|LS+ b|LS+ c|")
	subscriber.ExpectAlive(t)
	asSystem, _ := user(t, r.system, nil)
	push(t, harness.Connect(t, srv, asSystem), r.account(t, r.app, "APP", func(c *jwt.AccountClaims) { c.Limits.Payload, c.Limits.Subs = 100, 2 }))
	expectLeafnodeClose(t, subscriber, "maximum subscriptions exceeded")
	expectPayloadLimit(publisher, 100)
	later, _ := leafnode(t, srv, r.app, nil)
	expectPayloadLimit(later, 100)
}
