package security_test

import (
	"encoding/base64"
	"fmt"
	"slices"
	"testing"

	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/server"
)

// A user that has to come by a proxy is let in on either port if a trusted proxy has
// signed for it, and not with the signature of another one. [accounts.md 3]
func TestProxyRequired(t *testing.T) {
	proxy := func() (nkeys.KeyPair, string) {
		keys, err := nkeys.CreateUser()
		if err != nil {
			t.Fatal(err)
		}
		public, err := keys.PublicKey()
		if err != nil {
			t.Fatal(err)
		}
		return keys, public
	}
	known, public := proxy()
	other, _ := proxy()
	const users = `authorization { users: [{user: far, password: pw, proxy_required: true}, {user: any, password: pw}] }
		leafnodes { listen: "127.0.0.1:-1" }
		`
	strict := harness.StartEmbedded(t, users+fmt.Sprintf("proxies { trusted: [{key: %s}] }", public))
	without := harness.StartEmbedded(t, users)
	var page server.Varz
	harness.GetJSON(t, strict, "/varz", &page)
	if p := page.Proxies; p == nil || len(p.Trusted) != 1 || p.Trusted[0].Key != public {
		t.Errorf("/varz shows the proxies %+v", p)
	}
	for _, c := range []struct {
		srv  harness.Server
		user string
		by   nkeys.KeyPair
		in   bool
	}{
		{strict, "far", known, true},
		{strict, "far", other, false},
		{strict, "far", nil, false},
		{strict, "any", known, true},
		{strict, "any", other, false},
		{strict, "any", nil, true},
		{without, "far", known, false},
		{without, "far", nil, false},
		{without, "any", other, true},
	} {
		for port, open := range map[string]func(testing.TB, harness.Server) *harness.Wire{"client": harness.OpenWire, "leafnode": harness.OpenLeaf} {
			w := open(t, c.srv)
			signed := ""
			if c.by != nil {
				sig, err := c.by.Sign([]byte(w.Info.Nonce))
				if err != nil {
					t.Fatal(err)
				}
				signed = base64.RawURLEncoding.EncodeToString(sig)
			}
			w.Send(t, fmt.Sprintf(`CONNECT {"user":%q,"pass":"pw","name":"x","verbose":false,"proxy_sig":%q}|`, c.user, signed))
			if c.in {
				w.ExpectAlive(t)
			} else if got := w.ReadUntilClosed(t); !slices.Contains(got, "-ERR 'Authorization Violation'") {
				t.Errorf("%s port, user %s: %q", port, c.user, got)
			}
		}
	}
}

// The log names the user who has come without the proxy that it needs.
func TestMissingProxyIsLoggedWithUser(t *testing.T) {
	for _, open := range []func(testing.TB, harness.Server) *harness.Wire{harness.OpenWire, harness.OpenLeaf} {
		srv := harness.StartEmbedded(t, leafListener+"\nauthorization { users: [{user: far, password: pw, proxy_required: true}] }")
		open(t, srv).Send(t, `CONNECT {"user":"far","pass":"pw","name":"x","verbose":false}|`)
		harness.AwaitLog(t, srv, `User "far" (Proxy Required)`)
	}
}
