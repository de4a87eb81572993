package tracing_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
)

// kick has the server close the connection nc.
func kick(t *testing.T, srv harness.Server, nc *nats.Conn) {
	body := fmt.Sprintf(`{"cid":%d}`, testutil.Must(nc.GetClientID()))
	if _, err := connectAsClient(t, srv, "sys").Request("$SYS.REQ.SERVER."+nc.ConnectedServerId()+".KICK", []byte(body), time.Minute); err != nil {
		t.Fatal(err)
	}
}

// The answer says how the last client has gone, on whichever server it was. [I-10]
func TestDepartureOfClientIsExplained(t *testing.T) {
	t.Parallel()
	servers := startThree(t, harness.Start, stuckAccounts)
	for _, kind := range []string{"pull", "push", "queue"} {
		for _, isRemote := range []bool{false, true} {
			t.Run(fmt.Sprint(kind, "_", isRemote), func(t *testing.T) {
				t.Parallel()
				s := newFixture(t, connectAsClient(t, servers[0], "app"), servers[0], "")
				i := slices.IndexFunc([]string{"n0", "n1", "n2"}, func(name string) bool { return (name != s.leader) == isRemote })
				nc := harness.Connect(t, servers[i], nats.UserInfo("app", "app"), nats.Name(s.name), nats.NoReconnect())
				s.publish("new", 1, 1)
				switch kind {
				case "pull":
					s.consume(`,"ack_policy":"none"`)
					s.awaitConsumer(nc)
					harness.AwaitDelivery(t, s.admin, nc, "probe."+s.name)
					s.fetch(nc, 1)
				case "push":
					s.consume(`,"ack_policy":"none","deliver_subject":"to.STREAM"`)
					s.awaitConsumer(nc)
					harness.Next(t, harness.Subscribe(t, nc, "to."+s.name))
				case "queue":
					s.consume(`,"ack_policy":"none","deliver_subject":"to.STREAM","deliver_group":"q"`)
					s.awaitConsumer(nc)
					harness.Next(t, testutil.Must(nc.QueueSubscribeSync("to."+s.name, "q")))
				}
				kick(t, servers[i], nc)
				s.await("the client is gone", func(x *api.ConsumerExplanation) bool {
					s.publish("new", 1, 1)
					return x.Cause == api.CauseNoClient && strings.Contains(x.Text, "Its last client")
				})
				x := s.explain(api.CauseNoClient, fmt.Sprintf("%q (user app, on n%d) was disconnected by the server", s.name, i), "an operator kicked it")
				expectText(t, x.Remedy, "why it was kicked")
			})
		}
	}
}

func TestDeparturesOnOneServer(t *testing.T) {
	t.Parallel()
	config := serverConfig(t, "n0", stuckAccounts)
	srv := harness.Start(t, config)
	s := newFixture(t, connectAsClient(t, srv, "app"), srv, "")
	s.consume(`,"ack_policy":"none","deliver_subject":"to.STREAM"` + impatient)
	leave := func(user string, end func(*nats.Conn), want string) {
		t.Helper()
		nc := harness.Connect(t, srv, nats.UserInfo(user, user), nats.Name("worker"), nats.NoReconnect(), harness.CloseWithoutReset(t))
		sub := harness.Subscribe(t, nc, "to."+s.name)
		// The client reads the waiting messages too. Closing a socket with unread data resets it, which is a lost
		// connection.
		s.publish(user, 1, 1)
		harness.WaitUntil(t, "the last message arrives", func() bool { return harness.Next(t, sub).Subject == s.name+"."+user })
		end(nc)
		s.await(want, func(x *api.ConsumerExplanation) bool {
			s.publish("new", 1, 1)
			return strings.Contains(x.Text, `Its last client "worker" (user `+user+", on n0) ") && strings.Contains(x.Text, want)
		})
		c := harness.StartCommand(t, "explain", "to."+s.name, "--account", "SHOP", "-s", srv.URL(), "--user", "sys", "--password", "sys")
		c.Wait(t)
		expectText(t, c.Stdout(), `client "worker" of user "`+user+`" subscribed to it`, want)
	}

	// A client of another account is no suspect. [I-3]
	other := harness.Connect(t, srv, nats.UserInfo("sys", "sys"), nats.Name("stranger"), nats.NoReconnect())
	harness.Subscribe(t, other, "to."+s.name)
	kick(t, srv, other)
	s.publish("new", 1, 1)
	if x := s.expect(api.CauseNoClient); strings.Contains(x.Text, "stranger") {
		t.Error(x.Text)
	}
	leave("app", (*nats.Conn).Close, "closed its connection")
	leave("noack", func(*nats.Conn) {
		srv.Reload(t, strings.Replace(config, "password: noack", "password: changed", 1))
	}, "does not admit its credentials")
}

// A client that has reconnected since its last delivery is preferred to one that the server has closed after it. [I-10]
func TestDepartureAfterReconnect(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{
		"worker": `Its last client "worker" (user noack, on n0) was disconnected by the server`,
		"":       `Its last client (user noack, on n0) closed its connection`,
	} {
		srv := harness.Start(t, serverConfig(t, "n0", stuckAccounts))
		s := newFixture(t, connectAsClient(t, srv, "app"), srv, "")
		s.consume(`,"ack_policy":"none"`)
		join := func(user, name string) *nats.Conn {
			nc := harness.Connect(t, srv, nats.UserInfo(user, user), nats.Name(name), nats.NoReconnect(), harness.CloseWithoutReset(t))
			harness.Subscribe(t, nc, "_INBOX.unused")
			return nc
		}
		first := join("noack", name)
		s.publish("new", 2, 1)
		s.fetch(first, 1)
		first.Close()
		s.await("the client is gone", func(x *api.ConsumerExplanation) bool { return strings.Contains(x.Text, "closed its connection") })
		kick(t, srv, join("noack", name))
		kick(t, srv, join("app", "other"))
		s.await(want, func(x *api.ConsumerExplanation) bool {
			return strings.Contains(x.Text, want) && !strings.Contains(x.Text, `"other"`)
		})
	}
}

func TestClientClosedForLimit(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, serverConfig(t, "n0", stuckAccounts+smallBuffers+`, write_deadline: "2s"`))
	for name, c := range map[string]struct {
		exceed      func(*fixture, *harness.Wire)
		why, remedy string
	}{
		"large": {func(s *fixture, w *harness.Wire) { w.Send(s, "PUB x 99999999|") }, "larger than max_payload", "raise the limit"},
		// If deliveries were among the dropped messages, the cause would be delivery_lost.
		"slow": {func(s *fixture, w *harness.Wire) {
			w.Send(s, "SUB flood 2|")
			w.ExpectAlive(s)
			harness.WaitUntil(s, "the server has closed the client", func() bool {
				harness.Publish(s, s.admin, "flood", strings.Repeat("x", 512<<10))
				var info api.ConsumerResponse
				s.request("CONSUMER.INFO."+s.name+".c", "", &info)
				return !info.PushBound
			})
		}, "it was a slow consumer", "read faster"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newFixture(t, connectAsClient(t, srv, "app"), srv, "")
			s.consume(`,"ack_policy":"none","deliver_subject":"to.STREAM"`)
			w := harness.OpenWire(t, srv)
			// Each case has its own client name, because the latest departure of a namesake counts for the consumer.
			w.Send(t, `CONNECT {"user":"app","pass":"app","name":"`+name+`","verbose":false}|SUB to.`+s.name+" 1|")
			w.ExpectAlive(t)
			harness.Publish(t, s.admin, s.name+".new", "")
			w.ReadLine(t) // of the delivery
			c.exceed(s, w)
			s.await("the client is gone", func(x *api.ConsumerExplanation) bool {
				s.publish("new", 1, 1)
				return strings.Contains(x.Text, "Its last client")
			})
			x := s.explain(api.CauseNoClient, `"`+name+`" (user app, on n0) was disconnected by the server`, c.why)
			expectText(t, x.Remedy, c.remedy)
		})
	}
}
