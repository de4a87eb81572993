package security_test

import (
	"fmt"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/trace"
)

// An account's tags set its view, also in an update, but cannot loosen the server's. Insiders are named by public key.
// [D-3]
func TestTraceViewFromTags(t *testing.T) {
	r := newRealm(t)
	tagged := func(tags ...string) string {
		return r.account(t, r.app, "APP", func(c *jwt.AccountClaims) { c.Tags.Add(tags...) })
	}
	asInsider, insiderKey := user(t, r.app, nil)
	asOutsider, _ := user(t, r.app, func(c *jwt.UserClaims) { c.Name = insiderKey.public; c.Tags.Add("trace-view:full") })
	asSystem, _ := user(t, r.system, nil)
	config := r.config(t, fullResolverConfig(t.TempDir()), r.app.public, tagged("trace-view:opaque")) +
		fmt.Sprintf("\ntrace { insiders: [APP, \"%s/%s\"], view: ", r.app.public, insiderKey.public)
	srv := harness.StartEmbedded(t, config+"full }")
	sys := harness.Connect(t, srv, asSystem)
	insider := harness.Connect(t, srv, asInsider)
	outsider := harness.Connect(t, srv, asOutsider)
	expect := func(want trace.View) {
		t.Helper()
		if in, out := traceViewOf(t, insider), traceViewOf(t, outsider); in != trace.ViewFull || out != want {
			t.Errorf("the insider gets %v, and the outsider %v; want full and %v", in, out, want)
		}
	}
	expect(trace.ViewOpaque)
	push(t, sys, tagged("trace-view:none"))
	expect(trace.ViewNone)
	srv.Reload(t, config+"full }")
	expect(trace.ViewNone)
	push(t, sys, tagged())
	expect(trace.ViewFull)
	push(t, sys, tagged("trace-view:opak"))
	expect(trace.ViewNone)
	srv.Reload(t, config+"opaque }")
	push(t, sys, tagged("trace-view:full"))
	expect(trace.ViewOpaque)
	harness.AwaitLog(t, srv, `tag "trace-view:opak" should be`, `the insider "APP" matches nobody`)
}

// traceViewOf returns the view that a client of a single server gets when it asks for the full one.
func traceViewOf(t *testing.T, nc *nats.Conn) trace.View {
	sub := harness.Subscribe(t, nc, nats.NewInbox())
	harness.PublishMsg(t, nc, &nats.Msg{Subject: "a", Header: nats.Header{trace.DestHeader: {sub.Subject}, trace.ViewHeader: {"full"}}})
	harness.Publish(t, nc, sub.Subject, "no trace")
	switch m, err := trace.Parse(harness.Next(t, sub).Data, ""); {
	case err != nil:
		return trace.ViewNone
	case m.IsOpaque():
		return trace.ViewOpaque
	}
	return trace.ViewFull
}
