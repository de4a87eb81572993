package security_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A web page of an allowed origin connects as the user whose JWT is in its cookie. That must be a bearer JWT, since a
// page has no key to sign with. [config.md 2.8]
func TestCookieOfAPage(t *testing.T) {
	r, ca := newRealm(t), harness.NewAuthority(t)
	cert, key := ca.Issue(t, "server", "")
	web := fmt.Sprintf("websocket { listen: \"127.0.0.1:-1\", jwt_cookie: pass, allowed_origins: [\"https://app.example\"], "+
		"tls { cert_file: %q, key_file: %q } }\n", cert, key)
	token := func(bearer bool) string {
		u := newKey(t, nkeys.CreateUser)
		c := jwt.NewUserClaims(u.public)
		c.BearerToken = bearer
		return encode(t, c, r.app)
	}
	page := func(origin, cookie string) []nats.Option {
		return []nats.Option{
			nats.Secure(ca.ClientTLSConfig()), nats.WebSocketConnectionHeaders(http.Header{"Origin": {origin}, "Cookie": {"other=1; pass=" + cookie}}),
		}
	}
	t.Parallel()
	srv := harness.Start(t, web+r.config(t, "MEMORY", r.app.public, r.account(t, r.app, "APP", nil)))
	nc := harness.ConnectTo(t, srv.WebSocketURL(), page("https://app.example", token(true))...)
	sub := harness.Subscribe(t, nc, "a")
	harness.Publish(t, nc, "a", "b")
	harness.Expect(t, sub, "a", "b")
	for name, options := range map[string][]nats.Option{
		"another origin":  page("https://evil.example", token(true)),
		"no bearer":       page("https://app.example", token(false)),
		"no JWT":          page("https://app.example", "x"),
		"another account": page("https://app.example", encode(t, jwt.NewUserClaims(newKey(t, nkeys.CreateUser).public), newKey(t, nkeys.CreateAccount))),
	} {
		if _, err := harness.DialTo(srv.WebSocketURL(), options...); err == nil {
			t.Errorf("%s: let in", name)
		}
	}
}
