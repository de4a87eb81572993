package security_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A deny rule under $JS.API. covers the domain that serves those subjects, and no other. [J-122]
func TestDeniedRequestHasNoNameWithDomain(t *testing.T) {
	const accounts = `system_account: SYS, accounts {
		SYS { users: [{user: system, password: pw}] }
		A { jetstream: true, users: [
			{user: admin, password: pw}
			{user: denied, password: pw, permissions: {publish: {deny: "$JS.API.INFO"}}}
			{user: named, password: pw, permissions: {publish: {allow: "$JS.hub.API.>", deny: "$JS.API.>"}}}
		] }
	}
	`
	harness.Simulate(t, func(t *testing.T) {
		hub := harness.StartEmbedded(t, accounts+fmt.Sprintf(`jetstream { domain: hub, store_dir: %q }, leafnodes { listen: "127.0.0.1:-1" }`, t.TempDir()))
		remotes := fmt.Sprintf(`leafnodes { remotes: [{url: "nats://admin:pw@%s", account: A}, {url: "nats://system:pw@%[1]s", account: SYS}] }
			`, hub.LeafAddr())
		for config, isOtherDomain := range map[string]bool{
			"default_js_domain { A: hub }":                                        false,
			"jetstream { enabled: false, domain: hub }":                           false,
			fmt.Sprintf("jetstream { domain: edge, store_dir: %q }", t.TempDir()): true,
		} {
			edge := harness.StartEmbedded(t, accounts+remotes+config)
			time.Sleep(time.Second) // simulated
			for _, c := range []struct {
				user, subject string
				want          bool
			}{
				{"denied", "$JS.API.INFO", false},
				{"denied", "$JS.hub.API.INFO", isOtherDomain},
				{"denied", "$JS.hub.API.STREAM.NAMES", true},
				{"named", "$JS.hub.API.INFO", true},
			} {
				nc := harness.Connect(t, edge, nats.UserInfo(c.user, "pw"), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
				if _, err := nc.Request(c.subject, nil, time.Second); (err == nil) != c.want {
					t.Errorf("with %s, %s asks %s: %v", config, c.user, c.subject, err)
				}
			}
		}
	})
}
