package server_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// The server that dials may be the hub of the connection: the interest of its own hub reaches the server that it
// dialed, and its cluster does not learn of that server's routes. [L-31]
func TestDialingHub(t *testing.T) {
	t.Parallel()
	top := harness.Start(t, hubConfig("TOP", "", ""))
	below := harness.Start(t, hubConfig("BELOW", "", ""))
	middle := harness.Start(t, fmt.Sprintf(`server_name: MIDDLE
		leafnodes { reconnect: 1, remotes: [ { url: %q }, { url: %q, hub: true } ] }`, leafURL(top, ""), leafURL(below, "")))
	ct := harness.Connect(t, top)
	cm := harness.Connect(t, middle)
	cb := harness.Connect(t, below)
	harness.AwaitDelivery(t, cb, cm, "up.one")
	harness.AwaitDelivery(t, cb, ct, "up.two")
	harness.AwaitDelivery(t, ct, cb, "down.two")
	harness.AwaitDelivery(t, cm, cb, "down.one")
	var z struct {
		Leafs []struct {
			Name    string
			IsSpoke bool `json:"is_spoke"`
		}
	}
	harness.GetJSON(t, below, "/leafz", &z)
	if len(z.Leafs) != 1 || z.Leafs[0].Name != "MIDDLE" || !z.Leafs[0].IsSpoke {
		t.Errorf("leafnodes of the dialed server: %+v, want one of which it is the spoke", z.Leafs)
	}
}

// A user's permissions also apply in reverse, when the dialing server is the hub.
func TestDialingHubIsHeldToItsUser(t *testing.T) {
	t.Parallel()
	below := harness.Start(t, hubConfig("BELOW", "", `authorization { users: [
		{user: hub, password: pw, permissions: {publish: ["to.below", "ok.>"], subscribe: ["from.below", "ok.>"]}}, {user: c, password: pw} ] }`))
	above := harness.Start(t, spokeConfig("ABOVE", leafURL(below, "hub:pw"), "hub: true", ""))
	cb := harness.ConnectTo(t, "nats://c:pw@"+below.Addr())
	ca := harness.Connect(t, above)
	harness.AwaitDelivery(t, ca, cb, "to.below")
	harness.AwaitDelivery(t, cb, ca, "from.below")
	expectNotDelivered(t, ca, cb, "from.below", "ok.a")
	expectNotDelivered(t, cb, ca, "to.below", "ok.a")
}

// TLS begins before INFO, after it, or after waiting a moment for it.
// [leafnode.md 4]
func TestHandshakeFirst(t *testing.T) {
	ca := harness.NewAuthority(t)
	cert, key := ca.Issue(t, "server", "")
	for _, tc := range []struct {
		hub, spoke string
		works      bool
	}{
		{"false", "false", true}, {"true", "true", true}, {"auto", "true", true}, {"auto", "false", true},
		{`"100ms"`, "false", true}, {"false", "true", false}, {"true", "false", false},
	} {
		t.Run(tc.hub+" and "+tc.spoke, func(t *testing.T) {
			t.Parallel()
			hub := harness.Start(t, hubConfig("HUB", fmt.Sprintf("tls { cert_file: %q, key_file: %q, handshake_first: %s }", cert, key, tc.hub), ""))
			spoke := harness.Start(t, spokeConfig("SPOKE", leafURL(hub, ""), fmt.Sprintf("tls { ca_file: %q, handshake_first: %s }", ca.File, tc.spoke), ""))
			if tc.works {
				harness.AwaitDelivery(t, harness.Connect(t, hub), harness.Connect(t, spoke), "a")
				return
			}
			harness.AwaitLog(t, spoke, "Error trying to connect as leafnode to remote server")
			if n := leafs(t, hub); n != 0 {
				t.Errorf("%d leafnodes, want none", n)
			}
		})
	}
}

// A certificate names the user, and with it the account. [leafnode.md 4]
func TestVerifyAndMap(t *testing.T) {
	ca := harness.NewAuthority(t)
	cert, key := ca.Issue(t, "server", "")
	t.Parallel()
	hub := harness.Start(t, hubConfig("HUB", fmt.Sprintf(`tls { cert_file: %q, key_file: %q, ca_file: %q, verify_and_map: true }
		authorization { users: [ {user: "one@example.com", password: "", account: ONE}, {user: "two@example.com", password: "", account: TWO} ] }`, cert, key, ca.File),
		`accounts { ONE { users: [{user: one, password: pw}] }, TWO { users: [{user: two, password: pw}] } }`))
	dial := func(name, email string) harness.Server {
		cert, key := ca.Issue(t, name, email)
		return harness.Start(t, spokeConfig(name, leafURL(hub, ""), fmt.Sprintf("tls { cert_file: %q, key_file: %q, ca_file: %q }", cert, key, ca.File), ""))
	}
	two, other := dial("TWO", "two@example.com"), dial("OTHER", "other@example.com")
	harness.AwaitDelivery(t, harness.ConnectTo(t, "nats://two:pw@"+hub.Addr()), harness.Connect(t, two), "a")
	harness.AwaitLog(t, other, "Authorization Violation")
}

// Passwords, keys and tokens signed by an operator let a spoke in, each into its
// account; without any there is no connection. [L-5] [leafnode.md 5]
func TestCredentials(t *testing.T) {
	user, err := nkeys.CreateUser()
	if err != nil {
		t.Fatal(err)
	}
	public, seed := keys(t, user)
	for _, tc := range []struct {
		name, listener, more string // of the hub
		user, remote         string
		client               string // of the hub, in the spoke's account
	}{
		{"user", `authorization { user: leaf, password: pw, account: A }`, account("A"), "leaf:pw", "", "a:pw"},
		{
			"one of several", `authorization { users: [ {user: x, password: pw, account: B}, {user: leaf, password: pw, account: A} ] }`,
			"accounts { A { users: [ {user: a, password: pw} ] }, B {} }", "leaf:pw", "", "a:pw",
		},
		{"nkey", fmt.Sprintf(`authorization { nkey: %s, account: A }`, public), account("A"), "", fmt.Sprintf("nkey: %q", seed), "a:pw"},
		{"a client's user", "", account("A"), "a:pw", "", "a:pw"},
		{
			"a client's nkey", "", fmt.Sprintf("accounts { A { users: [ {nkey: %s}, {user: a, password: pw} ] } }", public),
			"", fmt.Sprintf("nkey: %q", seed), "a:pw",
		},
		{"a token", "", "authorization { token: sesame }", "sesame", "", "sesame"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			hub := harness.Start(t, hubConfig("HUB", tc.listener, tc.more))
			spoke := harness.Start(t, spokeConfig("SPOKE", leafURL(hub, tc.user), tc.remote, ""))
			harness.AwaitDelivery(t, harness.ConnectTo(t, "nats://"+tc.client+"@"+hub.Addr()), harness.Connect(t, spoke), "a")
			stranger := harness.Start(t, spokeConfig("STRANGER", leafURL(hub, "who:what"), "", ""))
			harness.AwaitLog(t, stranger, "Authorization Violation")
			nameless := harness.Start(t, spokeConfig("NAMELESS", leafURL(hub, ""), "", ""))
			harness.AwaitLog(t, nameless, "Authorization Violation")
		})
	}
}

// account configures an account with a user of the same name in small letters.
func account(name string) string {
	return fmt.Sprintf("accounts { %s { users: [ {user: %s, password: pw} ] } }\n", name, string(name[0]+'a'-'A'))
}

func keys(t *testing.T, pair nkeys.KeyPair) (public, seed string) {
	t.Helper()
	public, err := pair.PublicKey()
	if err != nil {
		t.Fatal(err)
	}
	raw, err := pair.Seed()
	if err != nil {
		t.Fatal(err)
	}
	return public, string(raw)
}

// In operator mode, a spoke logs in to its account with a credentials file. [L-5]
func TestCredentialsFile(t *testing.T) {
	operator := pairOf(t, nkeys.CreateOperator)
	signer := pairOf(t, nkeys.CreateAccount)
	person := pairOf(t, nkeys.CreateUser)
	operatorKey, _ := keys(t, operator)
	accountKey, _ := keys(t, signer)
	userKey, userSeed := keys(t, person)
	token := func(c jwt.Claims, by nkeys.KeyPair) string {
		text, err := c.Encode(by)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	userToken := token(jwt.NewUserClaims(userKey), signer)
	creds, err := jwt.FormatUserConfig(userToken, []byte(userSeed))
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "leaf.creds")
	if err := os.WriteFile(file, creds, 0o600); err != nil {
		t.Fatal(err)
	}
	config := fmt.Sprintf("operator: %s\nresolver: MEMORY\nresolver_preload { %s: %s }", token(jwt.NewOperatorClaims(operatorKey), operator),
		accountKey, token(jwt.NewAccountClaims(accountKey), operator))
	t.Parallel()
	hub := harness.Start(t, hubConfig("HUB", "", config))
	spoke := harness.Start(t, spokeConfig("SPOKE", leafURL(hub, ""), fmt.Sprintf("credentials: %q", file), ""))
	harness.AwaitDelivery(t, harness.ConnectTo(t, hub.URL(), credentials(file)), harness.Connect(t, spoke), "a")
	nameless := harness.Start(t, spokeConfig("NAMELESS", leafURL(hub, ""), "", ""))
	harness.AwaitLog(t, nameless, "Authorization Violation")
}

func pairOf(t *testing.T, make func() (nkeys.KeyPair, error)) nkeys.KeyPair {
	t.Helper()
	pair, err := make()
	if err != nil {
		t.Fatal(err)
	}
	return pair
}

// A hub can require a minimum version of its spokes. [L-19]
func TestMinimumVersion(t *testing.T) {
	t.Parallel()
	low := harness.Start(t, hubConfig("LOW", "min_version: \"2.9.0\"", ""))
	high := harness.Start(t, hubConfig("HIGH", "min_version: \"99.0.0\"", ""))
	good := harness.Start(t, spokeConfig("GOOD", leafURL(low, ""), "", ""))
	harness.AwaitDelivery(t, harness.Connect(t, low), harness.Connect(t, good), "a")
	bad := harness.Start(t, spokeConfig("BAD", leafURL(high, ""), "", ""))
	harness.AwaitLog(t, bad, `connection rejected since minimum version required is "99.0.0"`)
	harness.WaitUntil(t, "the hub forgets it", func() bool { return leafs(t, high) == 0 })
}
