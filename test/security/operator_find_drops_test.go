package security_test

import (
	"testing"

	"github.com/nats-io/jwt/v2"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// A user with a JWT searches the drops of its account on all servers, as far as the JWT's permissions allow. A server
// that has not loaded the account answers too. [I-2] [I-3]
func TestFindDropsWithJWT(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	app := r.account(t, r.app, "APP", nil)
	servers := harness.Cluster{}.Start(t, harness.StartEmbedded, 3, func(int) string {
		return r.config(t, fullResolverConfig(t.TempDir()), r.app.public, app)
	})
	asApp, _ := user(t, r.app, nil)
	publisher := harness.Connect(t, servers[1], asApp)
	harness.Publish(t, publisher, "open", "")
	harness.Publish(t, publisher, "secret", "")
	asLimited, _ := user(t, r.app, func(c *jwt.UserClaims) { c.Sub.Deny.Add("secret") })
	asker := harness.Connect(t, servers[0], asLimited)
	var a drops.Answer
	harness.WaitUntil(t, "all servers answer", func() bool {
		a = drops.Answer{}
		harness.RequestJSON(t, asker, "$JS.API."+drops.FindRequest, "", &a)
		return len(a.Searched) == len(servers)
	})
	if len(a.Drops) != 1 || a.Drops[0].Subject != "open" || a.Drops[0].From == nil || len(a.Missing) > 0 {
		t.Errorf("the answer is %+v", a)
	}
}
