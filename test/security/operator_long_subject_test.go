package security_test

import (
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// An entry in an account's claims whose subject is too long is ignored and logged. The rest of the claims works.
func TestLongSubjectsInClaims(t *testing.T) {
	t.Parallel()
	r, long := newRealm(t), jwt.Subject(strings.Repeat("x", 70_000))
	token := r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
		c.AddMapping(long, jwt.WeightedMapping{Subject: "a"})
		c.AddMapping("b", jwt.WeightedMapping{Subject: long})
		c.AddMapping("from", jwt.WeightedMapping{Subject: "to"})
		c.Exports.Add(&jwt.Export{Subject: long, Type: jwt.Stream})
		c.Imports.Add(&jwt.Import{Account: r.system.public, Subject: "s", LocalSubject: jwt.RenamingSubject(long), Type: jwt.Service})
		c.Trace = &jwt.MsgTrace{Destination: long}
	})
	srv := harness.StartEmbedded(t, r.config(t, "MEMORY", r.app.public, token))
	as, _ := user(t, r.app, nil)
	nc := harness.Connect(t, srv, as)
	sub := harness.Subscribe(t, nc, "*")
	harness.Publish(t, nc, "from", "1")
	harness.Publish(t, nc, "b", "2")
	harness.Expect(t, sub, "to", "1")
	harness.Expect(t, sub, "b", "2")
	if n := strings.Count(srv.Log(), "a subject of 70000 bytes is too long"); n < 5 || harness.HasInterest(t, srv, string(long)) {
		t.Errorf("%d of 5 subjects are refused", n)
	}
}
