package security_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// key is an nkey pair, with its encoded public key.
type key struct {
	nkeys.KeyPair
	public string
}

func newKey(t testing.TB, create func() (nkeys.KeyPair, error)) key {
	t.Helper()
	kp, err := create()
	if err != nil {
		t.Fatal(err)
	}
	public, err := kp.PublicKey()
	if err != nil {
		t.Fatal(err)
	}
	return key{kp, public}
}

// realm is an operator with two accounts: the system account and an application account.
type realm struct {
	operator, system, app key
	token                 string // of the operator
}

func newRealm(t testing.TB) *realm {
	return &realm{operator: newKey(t, nkeys.CreateOperator), system: newKey(t, nkeys.CreateAccount), app: newKey(t, nkeys.CreateAccount)}
}

// operatorJWT returns the operator's own token, the same each time.
func (r *realm) operatorJWT(t testing.TB) string {
	t.Helper()
	if r.token == "" {
		c := jwt.NewOperatorClaims(r.operator.public)
		c.Name, c.SystemAccount = "OP", r.system.public
		r.token = encode(t, c, r.operator)
	}
	return r.token
}

// encode signs claims.
func encode(t testing.TB, c jwt.Claims, by key) string {
	t.Helper()
	token, err := c.Encode(by)
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// resign signs a token again after change has modified its payload, for claims that the library cannot write.
func resign(t testing.TB, token string, by key, change func(payload, nats map[string]any)) string {
	t.Helper()
	parts := strings.Split(token, ".")
	text, _ := base64.RawURLEncoding.DecodeString(parts[1])
	var payload map[string]any
	if err := json.Unmarshal(text, &payload); err != nil {
		t.Fatal(err)
	}
	change(payload, payload["nats"].(map[string]any))
	text, _ = json.Marshal(payload)
	signed := parts[0] + "." + base64.RawURLEncoding.EncodeToString(text)
	sig, err := by.Sign([]byte(signed))
	if err != nil {
		t.Fatal(err)
	}
	return signed + "." + base64.RawURLEncoding.EncodeToString(sig)
}

// issuedIn returns a change for resign that sets the time of issue to d from the time of this call.
func issuedIn(d time.Duration) func(payload, nats map[string]any) {
	at := time.Now().Add(d).Unix()
	return func(payload, _ map[string]any) { payload["iat"] = at }
}

// account signs an account's claims after with has modified them.
func (r *realm) account(t testing.TB, acc key, name string, with func(c *jwt.AccountClaims)) string {
	t.Helper()
	c := jwt.NewAccountClaims(acc.public)
	c.Name = name
	if with != nil {
		with(c)
	}
	return encode(t, c, r.operator)
}

// config returns a server with a resolver and preloaded accounts, given as pairs of
// key and token.
func (r *realm) config(t testing.TB, resolver string, preload ...string) string {
	t.Helper()
	var b strings.Builder
	fmt.Fprintf(&b, "operator: %s\nresolver: %s\nresolver_preload {\n  %s: %s\n",
		r.operatorJWT(t), resolver, r.system.public, r.account(t, r.system, "SYS", nil))
	for i := 0; i < len(preload); i += 2 {
		fmt.Fprintf(&b, "  %s: %s\n", preload[i], preload[i+1])
	}
	b.WriteString("}\n")
	return b.String()
}

// startCluster starts three servers with JetStream and full resolvers, which have the token of the account APP.
func (r *realm) startCluster(t *testing.T, appToken, jetStreamSettings string) []harness.Server {
	t.Helper()
	config := func(int) string { return r.config(t, fullResolverConfig(t.TempDir()), r.app.public, appToken) }
	return harness.StartJetStreamCluster(t, harness.JetStreamOptions{JetStream: jetStreamSettings, ConfigOf: config}).Servers
}

// user makes a user of an account and returns the option to connect as it.
func user(t testing.TB, acc key, with func(c *jwt.UserClaims)) (nats.Option, key) {
	t.Helper()
	u := newKey(t, nkeys.CreateUser)
	c := jwt.NewUserClaims(u.public)
	if with != nil {
		with(c)
	}
	return credentials(encode(t, c, acc), u), u
}

// credentials connects with a token and signs the nonce with a key.
func credentials(token string, u key) nats.Option {
	return nats.UserJWT(func() (string, error) { return token, nil }, u.Sign)
}

// expectRefused expects that a connection is not let in, and returns the error.
func expectRefused(t testing.TB, srv harness.Server, options ...nats.Option) error {
	t.Helper()
	nc, err := harness.Dial(srv, options...)
	if err == nil {
		nc.Close()
		t.Error("the connection was let in")
	}
	return err
}

// claimsResponse is the response to a request about claims.
type claimsResponse struct {
	Data struct {
		Account, Message string
		Code             int
	}
	Error struct {
		Account, Description string
		Code                 int
	}
}

// push sends a token to the servers and expects that it is taken.
func push(t testing.TB, sys *nats.Conn, token string) {
	t.Helper()
	if a := request(t, sys, "$SYS.REQ.CLAIMS.UPDATE", token); a.Data.Code != 200 || a.Data.Message != "jwt updated" {
		t.Fatalf("push: %+v", a)
	}
}

func request(t testing.TB, nc *nats.Conn, subject, payload string) (a claimsResponse) {
	t.Helper()
	m, err := nc.Request(subject, []byte(payload), 10*time.Second)
	if err != nil {
		t.Fatalf("%s: %v", subject, err)
	}
	if err := json.Unmarshal(m.Data, &a); err != nil {
		t.Fatalf("%s: %v: %s", subject, err, m.Data)
	}
	return a
}

// reportFirstError makes a connection report its first error or close, and disables reconnects.
func reportFirstError() (options []nats.Option, ch chan error) {
	ch = make(chan error, 16)
	return []nats.Option{
		nats.NoReconnect(),
		nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { ch <- err }),
		nats.ClosedHandler(func(nc *nats.Conn) { ch <- nc.LastError() }),
	}, ch
}

// expectError expects ch to deliver a server error that contains text.
func expectError(t testing.TB, ch <-chan error, text string) {
	t.Helper()
	if err := harness.Receive(t, text, ch); err == nil || !strings.Contains(strings.ToLower(err.Error()), strings.ToLower(text)) {
		t.Errorf("heard %v, want %q", err, text)
	}
}
