package server_test

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/test"
)

// Accounts created in Go share messages through exports and imports, which can be added before the server is created or
// while it runs. The global account can share messages too.
func TestAccountsShare(t *testing.T) {
	shop, audit := server.NewAccount("SHOP"), server.NewAccount("AUDIT")
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	check(shop.AddStreamExport("orders.>", []*server.Account{audit}))
	check(audit.AddStreamImport(shop, "orders.>", "shop"))
	opts := test.DefaultTestOptions
	opts.Port = -1
	opts.Accounts = []*server.Account{shop, audit}
	opts.NoAuthUser = "guest"
	opts.Users = []*server.User{{Username: "ann", Account: shop}, {Username: "bob", Account: audit}, {Username: "guest"}}
	s := test.RunServer(&opts)
	defer s.Shutdown()
	ann := connectTo(t, s, nats.UserInfo("ann", ""))
	bob := connectTo(t, s, nats.UserInfo("bob", ""))
	guest := connectTo(t, s)

	seen, err := bob.SubscribeSync("shop.orders.>")
	check(err)
	news, err := bob.SubscribeSync("news")
	check(err)
	check(bob.Flush())
	check(ann.Publish("orders.new", []byte("hat")))
	if m, err := seen.NextMsg(10 * time.Second); err != nil || m.Subject != "shop.orders.new" {
		t.Errorf("a stream that was imported before the start: %+v, %v", m, err)
	}

	running := func(name string) *server.Account {
		t.Helper()
		a, err := s.LookupAccount(name)
		check(err)
		return a
	}
	if err := running("AUDIT").AddServiceImport(running("SHOP"), "shop.price", "price"); err == nil {
		t.Error("a service that nobody exports was imported")
	}
	check(running("SHOP").AddServiceExport("price", nil))
	check(running("AUDIT").AddServiceImport(running("SHOP"), "shop.price", "price"))
	check(running("$G").AddServiceImport(running("SHOP"), "price", ""))
	check(running("$G").AddStreamExport("news", nil))
	check(running("AUDIT").AddStreamImport(running("$G"), "news", ""))
	if err := running("AUDIT").AddStreamImport(server.NewAccount("NOBODY"), "news", ""); err == nil {
		t.Error("a stream of an account that the server does not have was imported")
	}

	_, err = ann.Subscribe("price", func(m *nats.Msg) { check(m.Respond([]byte("20"))) })
	check(err)
	check(ann.Flush())
	for subject, nc := range map[string]*nats.Conn{"shop.price": bob, "price": guest} {
		harness.WaitUntil(t, subject+" gets a response", func() bool {
			m, err := nc.Request(subject, nil, time.Second)
			return err == nil && string(m.Data) == "20"
		})
	}
	check(guest.Publish("news", nil))
	if m, err := news.NextMsg(10 * time.Second); err != nil || m.Subject != "news" {
		t.Errorf("a stream of the global account: %+v, %v", m, err)
	}
}
