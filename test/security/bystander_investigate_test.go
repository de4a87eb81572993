package security_test

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// midge explain, midge find and the history show each user what it may learn, and the bystander nothing. [I-3]
func TestInvestigations(t *testing.T) {
	runBesideBystander(t, "", func(t *testing.T, s *system) {
		_, js := s.connect(t, 0, "app")
		stream := testutil.Must(js.CreateStream(t.Context(),
			jetstream.StreamConfig{Name: "S", Subjects: []string{"secret.>"}, MaxMsgs: 1, Discard: jetstream.DiscardNew}))
		connect := func(name string) jetstream.JetStream {
			at := 0
			if c := stream.CachedInfo().Cluster; c != nil && len(s.servers) > 1 { // only the leader's own clients are always named
				at = int(c.Leader[1] - '0')
			}
			nc := harness.Connect(t, s.server(at), nats.UserInfo("app", "app"), nats.Name(name))
			return testutil.Must(jetstream.New(nc, jetstream.WithDefaultTimeout(timeout)))
		}
		sender, worker := connect("the-sender"), connect("the-worker")
		for range 2 { // the second is a duplicate
			testutil.Must(sender.Publish(t.Context(), "secret.the-key", []byte(secret(0)), jetstream.WithMsgID("the-id")))
		}
		if _, err := sender.Publish(t.Context(), "secret.the-key", nil); err == nil {
			t.Fatal("the full stream has taken a message")
		}
		for name, c := range map[string]jetstream.ConsumerConfig{
			"idle":   {FilterSubject: "secret.the-key", DeliverPolicy: jetstream.DeliverNewPolicy},
			"typo":   {FilterSubject: "secret.the-keys"},
			"absent": {DeliverSubject: "_INBOX.the-key"},
		} {
			c.Durable = name
			if c.DeliverSubject != "" {
				testutil.Must(worker.CreatePushConsumer(t.Context(), "S", c))
			} else {
				testutil.Must(worker.CreateConsumer(t.Context(), "S", c))
			}
		}
		busy := testutil.Must(worker.CreateConsumer(t.Context(), "S", jetstream.ConsumerConfig{Durable: "busy", AckWait: time.Hour}))
		testutil.Must(busy.Next())
		ask := func(user, args string) string {
			flags := []string{"-s", s.server(1).URL(), "--user", user, "--password", user, "--timeout", timeout.String(), "--json", "--stream", "S"}
			if user == "partner" {
				flags = append(flags, "--js-api-prefix", "app.API")
			}
			c := harness.StartCommand(t, append(strings.Fields(args), flags...)...)
			if c.Wait(t) == 2 { // the other statuses are verdicts
				t.Fatalf("%s as %s: %s%s", args, user, c.Stdout(), c.Stderr())
			}
			return c.Stdout()
		}

		for user, want := range map[string]string{"app": "key id worker sender", "health": "worker", "partner": "key id"} {
			said := ask(user, "explain") + ask(user, "explain --consumer busy") + ask(user, "find --seq 1")
			nc, _ := s.connect(t, 1, user)
			said += string(harness.Request(t, nc, "$JS.API.DROPS.FIND", `{"stream":"S"}`).Data)
			var learned []string
			for _, name := range []string{"key", "id", "worker", "sender"} {
				if strings.Contains(said, "the-"+name) {
					learned = append(learned, name)
				}
			}
			if got := strings.Join(learned, " "); got != want || harness.HasCanary(said) {
				t.Errorf("%s learns %q, want %q and no payload:\n%s", user, got, want, said)
			}
		}

		// Only now is an id the canary: /dropz shows the ids of drops, and a response to an importer is no secret in
		// the exporter's account.
		testutil.Must(0, stream.Purge(t.Context()))
		testutil.Must(sender.Publish(t.Context(), "secret.the-key", nil, jetstream.WithMsgID(secret(1))))
		testutil.Must(busy.Next())
		for _, args := range []string{"explain --consumer busy", "find --seq 2"} {
			if said := ask("app", args); !harness.HasCanary(said) {
				t.Errorf("%s lacks the id:\n%s", args, said)
			}
		}
		s.settle(t)
	})
}
