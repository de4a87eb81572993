package security_test

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// writeCredentials creates a user of acc, and returns its credentials file and its public key.
func writeCredentials(t *testing.T, acc key, with func(*jwt.UserClaims)) (file, public string) {
	u := newKey(t, nkeys.CreateUser)
	claims := jwt.NewUserClaims(u.public)
	with(claims)
	seed, err := u.Seed()
	check(t, err)
	text, err := jwt.FormatUserConfig(encode(t, claims, acc), seed)
	check(t, err)
	file = filepath.Join(t.TempDir(), "user.creds")
	check(t, os.WriteFile(file, text, 0o600))
	return file, u.public
}

// The commands and the live page explain the permissions, limits and trace view of a user with a JWT. [D-14]
func TestExplainUserWithJWT(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	admin, _ := writeCredentials(t, r.system, func(*jwt.UserClaims) {})
	alice, aliceKey := writeCredentials(t, r.app, func(c *jwt.UserClaims) { c.Pub.Deny.Add("secret.>"); c.Limits.Payload = 900 })
	config := r.config(t, "MEMORY", r.app.public, r.account(t, r.app, "APP", nil)) +
		fmt.Sprintf("trace { view: none, insiders: [%q] }\n", r.app.public+"/"+aliceKey)
	file := filepath.Join(t.TempDir(), "midge.conf")
	check(t, os.WriteFile(file, []byte(config), 0o600))
	srv := harness.StartBinary(t, config+"ui: true"+harness.Cluster{}.String())
	other := harness.StartEmbedded(t, config+harness.Cluster{}.WithRoutesTo(srv).String())
	harness.AwaitDelivery(t, harness.Connect(t, other, nats.UserCredentials(admin)), harness.Connect(t, srv, nats.UserCredentials(admin)), "probe")

	const denied = `denied by "secret.>"`
	trace := func(flag, value string) *harness.Command {
		return harness.StartCommand(t, "trace", "secret.a", "-s", srv.URL(), "--creds", alice, "--timeout", "1m", flag, value)
	}
	trace("--explain-creds", admin).AwaitOutput(t, denied)
	trace("--explain-creds", alice).AwaitOutput(t, "as a user of its system account")
	trace("--explain", file).AwaitOutput(t, "defined by JWTs", "--explain-creds FILE")

	// The traces have ended, and the server remembers the permissions of their user.
	harness.WaitUntil(t, "the user has left", func() bool {
		c := harness.StartCommand(t, "explain", "secret.a", "-s", srv.URL(), "--creds", admin, "--as", aliceKey)
		return c.Wait(t) == 1 && strings.Contains(c.Stdout(), denied) && strings.Contains(c.Stdout(), "from its last connection")
	})

	harness.Connect(t, srv, nats.UserCredentials(alice))
	explain := func(at harness.Server, args ...string) *harness.Command {
		return harness.StartCommand(t, append([]string{"explain", "secret.a", "-s", at.URL(), "--creds", admin, "--timeout", "1m"}, args...)...)
	}
	explain(other, "--as", aliceKey).AwaitOutput(t, denied)
	explain(srv, "--as", aliceKey, "--size", "901").AwaitOutput(t, "the payload limit is 900")
	explain(srv, "--as", "alice").AwaitOutput(t, `no user with the public key "alice" is connected`)
	explain(srv, "--account", "APP").AwaitOutput(t, `no account with the public key "APP" is loaded`)

	text, err := os.ReadFile(alice)
	check(t, err)
	response, err := http.PostForm(srv.MonitorURL()+"/ui/where", url.Values{"subject": {"orders"}, "credentials": {string(text)}})
	check(t, err)
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	check(t, err)
	for _, want := range []string{"except to insiders", "is an insider"} {
		if !strings.Contains(string(page), want) {
			t.Errorf("the page does not say %q:\n%s", want, page)
		}
	}
}

// The entry that denies a message is named for publishers, subscribers and reply subjects, with the JWT that has it.
// [I-1]
func TestExplainNamesJWTOfPermission(t *testing.T) {
	t.Parallel()
	r, signer := newRealm(t), newKey(t, nkeys.CreateAccount)
	admin, _ := writeCredentials(t, r.system, func(*jwt.UserClaims) {})
	deny := func(name string) jwt.Permissions {
		return jwt.Permissions{Pub: jwt.Permission{Deny: jwt.StringList{"out.*"}}, Sub: jwt.Permission{Deny: jwt.StringList{name + ".secret"}}}
	}
	srv := harness.StartEmbedded(t, r.config(t, "MEMORY", r.app.public, r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
		scope := jwt.NewUserScope()
		scope.Key = signer.public
		scope.Template.Permissions = deny("{{name()}}")
		c.DefaultPermissions = deny("defaults")
		c.SigningKeys.AddScopedSigner(scope)
	})))
	sys := harness.Connect(t, srv, nats.UserCredentials(admin))
	for name, c := range map[string]struct {
		issuer key
		with   func(*jwt.UserClaims)
		remedy string
	}{
		"own":      {r.app, func(c *jwt.UserClaims) { c.Permissions = deny("own") }, "the user's JWT, so give the client new credentials"},
		"defaults": {r.app, func(*jwt.UserClaims) {}, "the account's default permissions, so change them in the account's JWT"},
		"scoped": {
			signer, func(c *jwt.UserClaims) {
				c.IssuerAccount, c.UserPermissionLimits = r.app.public, jwt.UserPermissionLimits{}
			},
			"the scope of the user's signing key, so change them in the account's JWT",
		},
	} {
		creds, public := writeCredentials(t, c.issuer, func(u *jwt.UserClaims) { u.Name = name; c.with(u) })
		harness.Subscribe(t, harness.Connect(t, srv, nats.UserCredentials(creds)), name+".*")
		for question, phrases := range map[string][]string{
			fmt.Sprintf(`{"subject":"out.a","user":%q}`, public):                       {`denied by \"out.*\"`, c.remedy},
			fmt.Sprintf(`{"subject":"%s.secret","account":%q}`, name, r.app.public):    {`denied by \"` + name + `.secret\"`, c.remedy},
			fmt.Sprintf(`{"subject":"a","reply":"%s.secret","user":%q}`, name, public): {"may not subscribe to the reply subject"},
		} {
			answer := string(harness.Request(t, sys, "$SYS.REQ.SERVER."+sys.ConnectedServerId()+".EXPLAIN", question).Data)
			for _, want := range phrases {
				if !strings.Contains(answer, want) {
					t.Errorf("%s: want %q in %s", name, want, answer)
				}
			}
		}
	}
}

// The limits of an account's JWT and of its tier apply to the size that is asked about.
func TestExplainWithTieredLimits(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	admin, _ := writeCredentials(t, r.system, func(*jwt.UserClaims) {})
	s := startStuckStream(t, r, func(c *jwt.AccountClaims) {
		c.Limits.Payload, c.Limits.JetStreamLimits = 8000, jwt.JetStreamLimits{}
		c.Limits.JetStreamTieredLimits = jwt.JetStreamTieredLimits{"R1": {DiskStorage: 5000, Streams: -1, Consumer: -1}}
	})
	_, err := s.js.Publish("s", make([]byte, 4000))
	check(t, err)
	_, err = s.js.PublishMsg(&nats.Msg{Subject: "s", Data: make([]byte, 2000), Header: nats.Header{"Nats-Msg-Id": {"big"}}})
	if err == nil {
		t.Fatal("the tier has room")
	}
	for size, want := range map[string]string{"100": ": delivered", "2000": "resource limits exceeded for account", "8001": "max_payload is 8000"} {
		harness.StartCommand(t, "explain", "s", "--account", r.app.public, "--size", size, "-s", s.server.URL(), "--creds", admin).AwaitOutput(t, want)
	}
	for _, args := range [][]string{{"find", "--id", "big"}, {"explain", "--stream", "S"}} {
		harness.StartCommand(t, append(args, "-s", s.server.URL(), "--creds", s.creds)...).AwaitOutput(t, "in tier R1")
	}
}

// A server's memory of a user who has left gives way to a newer JWT on another server, and to a revocation.
func TestExplainUserWhoHasLeft(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	admin, _ := writeCredentials(t, r.system, func(*jwt.UserClaims) {})
	config := func() string {
		return r.config(t, fmt.Sprintf("{ type: full, dir: %q }", t.TempDir()), r.app.public, r.account(t, r.app, "APP", nil))
	}
	first := harness.Start(t, config()+harness.Cluster{}.String())
	second := harness.Start(t, config()+harness.Cluster{}.WithRoutesTo(first).String())
	sys := harness.Connect(t, second, nats.UserCredentials(admin))
	harness.AwaitDelivery(t, harness.Connect(t, first, nats.UserCredentials(admin)), sys, "probe")

	alice := newKey(t, nkeys.CreateUser)
	connect := func(srv harness.Server, denied string) *nats.Conn {
		claims := jwt.NewUserClaims(alice.public)
		claims.Pub.Deny.Add(denied)
		token := encode(t, claims, r.app)
		return harness.Connect(t, srv, nats.UserJWT(func() (string, error) { return token, nil }, alice.Sign), nats.NoReconnect())
	}
	awaitAnswer := func(srv harness.Server, text string) {
		id := harness.Connect(t, srv, nats.UserCredentials(admin)).ConnectedServerId()
		harness.WaitUntil(t, "the answer has "+text, func() bool {
			m, err := sys.Request("$SYS.REQ.SERVER."+id+".EXPLAIN", fmt.Appendf(nil, `{"subject":"a.b","user":%q}`, alice.public), time.Minute)
			return err == nil && strings.Contains(string(m.Data), text)
		})
	}
	expectNewRule := func() {
		harness.WaitUntil(t, "the newer JWT is explained", func() bool {
			c := harness.StartCommand(t, "explain", "a.b", "-s", first.URL(), "--creds", admin, "--as", alice.public, "--timeout", "1m")
			return c.Wait(t) == 1 && strings.Contains(c.Stdout(), `denied by "*.b"`)
		})
	}
	connect(first, "a.*").Close()
	awaitAnswer(first, "from its last connection")
	nc := connect(second, "*.b")
	expectNewRule()
	nc.Close()
	awaitAnswer(second, "from its last connection")
	expectNewRule()

	connect(second, "*.b")
	push(t, sys, r.account(t, r.app, "APP", func(c *jwt.AccountClaims) { c.Revoke(alice.public) }))
	awaitAnswer(second, "no user with the public key")
}

// [I-1]
func TestExplainNamesSubscriptionLimitOfUser(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	admin, _ := writeCredentials(t, r.system, func(*jwt.UserClaims) {})
	user, _ := writeCredentials(t, r.app, func(c *jwt.UserClaims) { c.Name, c.Limits.Subs = "profiles", 1 })
	srv := harness.StartEmbedded(t, r.config(t, "MEMORY", r.app.public, r.account(t, r.app, "APP", nil)))
	nc := harness.Connect(t, srv, nats.UserCredentials(user), nats.Name("svc"))
	harness.Subscribe(t, nc, "profile.get")
	harness.Subscribe(t, nc, "profile.preferences")
	harness.StartCommand(t, "explain", "profile.preferences", "--account", r.app.public, "-s", srv.URL(), "--creds", admin).
		AwaitOutput(t, `client "svc" of user profiles`, "its user's limit on subscriptions, 1 per connection\n  remedy: Raise subs in the user's JWT")
}
