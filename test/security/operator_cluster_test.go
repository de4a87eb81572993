package security_test

import (
	"fmt"
	"testing"

	"github.com/nats-io/jwt/v2"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A server knows the other servers' interest in an account before any user of that account has connected to it. That
// also holds if the account has dedicated route connections, and after a restart.
func TestInterestComesBeforeTheAccount(t *testing.T) {
	for _, more := range []string{"", "accounts: [%s]"} {
		r := newRealm(t)
		if more != "" {
			more = fmt.Sprintf(more, r.app.public)
		}
		app := r.account(t, r.app, "APP", nil)
		member := func(name string, join ...harness.Server) harness.Server {
			return harness.StartEmbedded(t, r.config(t, fullResolverConfig(t.TempDir()), r.app.public, app)+
				"server_name: "+name+harness.Cluster{Options: more}.WithRoutesTo(join...).String())
		}
		one := member("one")
		two := member("two", one)
		asApp, _ := user(t, r.app, nil)
		news := harness.Subscribe(t, harness.Connect(t, one, asApp), "news")
		harness.WaitUntil(t, "the other server hears of it", func() bool { return harness.HasInterest(t, two, "news") })
		harness.Publish(t, harness.Connect(t, two, asApp), "news", "first")
		harness.Expect(t, news, "news", "first")
		two.Stop(t)
		two = member("two", one)
		harness.WaitUntil(t, "the server hears of it again", func() bool { return harness.HasInterest(t, two, "news") })
		harness.Publish(t, harness.Connect(t, two, asApp), "news", "second")
		harness.Expect(t, news, "news", "second")
	}
}

// A leafnode is connected for an account that has no user yet, with what the
// account's token says. [leafnode.md 5]
func TestLeafnodeBringsItsAccount(t *testing.T) {
	r := newRealm(t)
	hub := harness.StartEmbedded(t, "leafnodes { listen: \"127.0.0.1:-1\" }")
	app := r.account(t, r.app, "APP", func(c *jwt.AccountClaims) { c.AddMapping("here", jwt.WeightedMapping{Subject: "there"}) })
	spoke := harness.StartEmbedded(t, r.config(t, fullResolverConfig(t.TempDir()), r.app.public, app)+
		fmt.Sprintf("leafnodes { remotes: [{url: \"nats://%s\", account: %s}] }\n", hub.LeafAddr(), r.app.public))
	harness.WaitUntil(t, "the hub hears of the mapping", func() bool { return harness.HasInterest(t, hub, "here") })
	asApp, _ := user(t, r.app, nil)
	there := harness.Subscribe(t, harness.Connect(t, spoke, asApp), "there")
	harness.Publish(t, harness.Connect(t, hub), "here", "mapped")
	harness.Expect(t, there, "there", "mapped")
}

// Another cluster hears of an account's interest also when it has asked for that before the
// account had any user there, and after a restart of either. [G-15] [G-19]
func TestInterestOfAnAccountBehindAGateway(t *testing.T) {
	r := newRealm(t)
	app := r.account(t, r.app, "APP", nil)
	member := func(name, gateways string) harness.Server {
		return harness.StartEmbedded(t, r.config(t, fullResolverConfig(t.TempDir()), r.app.public, app)+
			fmt.Sprintf("server_name: %s\ngateway { name: %s, listen: \"127.0.0.1:-1\", gateways: [%s] }\n", name, name, gateways))
	}
	port := harness.FreePort(t)
	east := harness.StartEmbedded(t, r.config(t, fullResolverConfig(t.TempDir()), r.app.public, app)+
		fmt.Sprintf("server_name: EAST\ngateway { name: EAST, listen: \"127.0.0.1:%d\" }\n", port))
	to := fmt.Sprintf("{name: EAST, url: \"nats://127.0.0.1:%d\"}", port)
	west := member("WEST", to)
	asApp, _ := user(t, r.app, nil)
	for range 2 {
		linked := func(srv harness.Server) func() bool {
			return func() bool {
				var z struct {
					Outbound map[string]any `json:"outbound_gateways"`
				}
				harness.GetJSON(t, srv, "/gatewayz", &z)
				return len(z.Outbound) == 1
			}
		}
		harness.WaitUntil(t, "the clusters are linked", linked(west))
		harness.WaitUntil(t, "the clusters are linked", linked(east))
		sender := harness.Connect(t, west, asApp)
		harness.Publish(t, sender, "news", "too early")
		listener := harness.Connect(t, east, asApp)
		news := harness.Subscribe(t, listener, "news")
		harness.AwaitDelivery(t, sender, listener, "there")
		harness.Publish(t, sender, "news", "in time")
		harness.Expect(t, news, "news", "in time")
		west.Stop(t)
		listener.Close()
		west = member("WEST", to)
	}
}
