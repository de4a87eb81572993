package security_test

import (
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// An open pull ends with the right to send it. Its consumer keeps the later messages for those who may have them.
// [C-18]
func TestWithdrawnRightEndsOpenPull(t *testing.T) {
	t.Parallel()
	const next = "$JS.API.CONSUMER.MSG.NEXT.ORDERS.C"
	importing := func(s *tenants) {
		s.u.Limits.JetStreamLimits = jwt.JetStreamLimits{}
		s.share(jwt.Service, "$JS.API.CONSUMER.MSG.NEXT.>")
	}
	denying := func(s *tenants) { s.u.DefaultPermissions.Pub.Deny.Add(next) }
	for _, way := range waysToChange {
		for _, c := range []struct {
			name, owner  string
			usual, after func(*tenants)
		}{
			{"permission", "admin", func(*tenants) {}, denying},
			{"permission before an import", "x", importing, denying},
			{"import removed", "x", importing, func(s *tenants) { s.u.Imports = s.u.Imports[:2] }},
			{"import narrowed", "x", importing, func(s *tenants) { s.u.Imports[2].Subject = "$JS.API.CONSUMER.MSG.NEXT.OTHER.*" }},
		} {
			t.Run(way+" "+c.name, func(t *testing.T) {
				t.Parallel()
				w := startChangeWorld(t, way, []string{"same"}, c.usual)
				owner, puller := w.connect("same", c.owner), w.connect("same", "u")
				js := testutil.Must(owner.JetStream())
				testutil.Must(js.AddStream(&nats.StreamConfig{Name: "ORDERS", Subjects: []string{"orders"}, Storage: nats.MemoryStorage}))
				testutil.Must(js.AddConsumer("ORDERS", &nats.ConsumerConfig{Durable: "C", AckPolicy: nats.AckNonePolicy}))
				inbox := harness.Subscribe(t, puller, "inbox")
				harness.PublishMsg(t, puller, &nats.Msg{Subject: next, Reply: "inbox", Data: []byte("1000")})

				w.change(func(s *tenants) {
					c.usual(s)
					s.u.DefaultPermissions.Pub.Deny.Add("unrelated")
				})
				testutil.Must(js.Publish("orders", []byte("allowed")))
				harness.Expect(t, inbox, "orders", "allowed")

				w.change(func(s *tenants) {
					c.usual(s)
					c.after(s)
				})
				testutil.Must(js.Publish("orders", []byte("withdrawn")))
				if m := harness.Request(t, owner, next, `{"batch":1,"no_wait":true}`); string(m.Data) != "withdrawn" {
					t.Errorf("the open pull has taken the message: the owner gets %v", m.Header)
				}
				harness.Flush(t, puller)
				for m, err := inbox.NextMsg(0); err == nil; m, err = inbox.NextMsg(0) {
					if len(m.Data) > 0 {
						t.Errorf("the open pull gets %q", m.Data)
					}
				}
			})
		}
	}
}

// A change of other permissions leaves a responder the right to answer its open requests.
func TestChangeKeepsPermissionToRespond(t *testing.T) {
	t.Parallel()
	responding := func(denied string) func(*tenants) {
		return func(s *tenants) {
			s.u.DefaultPermissions.Resp = &jwt.ResponsePermission{}
			s.u.DefaultPermissions.Sub.Deny.Add(denied)
		}
	}
	for _, way := range waysToChange {
		w := startChangeWorld(t, way, []string{"same"}, responding("a"))
		requester, responder := w.connect("same", "admin"), w.connect("same", "u")
		requests, responses := harness.Subscribe(t, responder, "ask"), harness.Subscribe(t, requester, "inbox.*")
		for _, reply := range []string{"inbox.1", "inbox.2"} {
			harness.PublishMsg(t, requester, &nats.Msg{Subject: "ask", Reply: reply})
			harness.Next(t, requests)
		}
		w.change(responding("b"))
		harness.Publish(t, responder, "inbox.1", "kept")
		harness.Expect(t, responses, "inbox.1", "kept")
		w.change(responding("ask"))
		harness.Publish(t, responder, "inbox.2", "withdrawn")
		harness.ExpectNothing(t, requester, responses)
	}
}
