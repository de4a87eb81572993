package security_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// midge find works for a user with a JWT, within its permissions. [I-2] [I-3]
func TestFindAsUserWithJWT(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	app := r.account(t, r.app, "APP", func(c *jwt.AccountClaims) { c.Limits.DiskStorage = -1 })
	srv := harness.StartEmbedded(t, r.config(t, "MEMORY", r.app.public, app)+fmt.Sprintf("jetstream { store_dir: %q }\n", t.TempDir()))
	alice, _ := writeCredentials(t, r.app, func(*jwt.UserClaims) {})
	bob, _ := writeCredentials(t, r.app, func(c *jwt.UserClaims) { c.Pub.Deny.Add("$JS.API.STREAM.MSG.GET.*") })
	js, err := harness.Connect(t, srv, nats.UserCredentials(alice)).JetStream()
	check(t, err)
	_, err = js.AddStream(&nats.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}})
	check(t, err)
	_, err = js.Publish("orders.new", nil, nats.MsgId("o-1"))
	check(t, err)
	for _, c := range []struct {
		creds, flag  string
		status       int
		showsSubject bool
	}{{alice, "--id=o-1", 0, true}, {bob, "--id=o-1", 2, false}, {bob, "--seq=1", 3, false}} { // drops may be hidden from bob
		find := harness.StartCommand(t, "find", "--stream", "ORDERS", c.flag, "-s", srv.URL(), "--creds", c.creds, "--timeout", "1m")
		if status := find.Wait(t); status != c.status || strings.Contains(find.Stdout(), "orders.new") != c.showsSubject {
			t.Errorf("%s: exit status %d, want %d", c.flag, status, c.status)
		}
	}
}
