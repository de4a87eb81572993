package security_test

import (
	"fmt"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

func proxiedFrom(ip string) nats.Option {
	return harness.ProxyHeader("PROXY TCP4 " + ip + " 127.0.0.1 5000 4222\r\n")
}

// A user's src is compared with the address in the PROXY protocol header. [V-20]
func TestSourceBehindProxy(t *testing.T) {
	r := newRealm(t)
	srv := harness.StartEmbedded(t, r.config(t, "MEMORY", r.app.public, r.account(t, r.app, "APP", nil))+"\nproxy_protocol: true")
	remote, _ := user(t, r.app, func(c *jwt.UserClaims) { c.Src.Add("192.0.2.0/24") })
	local, _ := user(t, r.app, func(c *jwt.UserClaims) { c.Src.Add("127.0.0.0/8") })
	harness.Connect(t, srv, remote, proxiedFrom("192.0.2.1"))
	harness.Connect(t, srv, local)
	expectRefused(t, srv, remote, proxiedFrom("198.51.100.1"))
	expectRefused(t, srv, remote)
	expectRefused(t, srv, local, proxiedFrom("192.0.2.1"))
}

// An authorization service is told the address in the header. [V-20]
func TestCalloutBehindProxy(t *testing.T) {
	s := &service{issuer: newKey(t, nkeys.CreateAccount), judge: byPassword}
	srv := harness.StartEmbedded(t, fmt.Sprintf(`proxy_protocol: true
		accounts { AUTH { users: [{ user: auth, password: auth }] }, APP {} }
		authorization { timeout: 30, auth_callout { issuer: %s, auth_users: [auth], account: AUTH } }`, s.issuer.public))
	s.run(t, harness.Connect(t, srv, nats.UserInfo("auth", "auth")))
	harness.Connect(t, srv, nats.UserInfo("u", "APP"), proxiedFrom("192.0.2.1"))
	if host := harness.Receive(t, "the request", s.requests).ClientInformation.Host; host != "192.0.2.1" {
		t.Errorf("the service is told %q", host)
	}
}
