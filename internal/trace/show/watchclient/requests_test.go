package watchclient

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/internal/trace/record/watch"
)

// The user "muted" may not respond, and "minimal" may not search the histories of drops.
const requestAccounts = `
	system_account: SYS
	accounts {
		SYS { users: [ { user: admin, password: x }, { user: minimal, password: x, permissions: { publish: "$SYS.REQ.SERVER.*.WATCH" } } ] }
		APP {
			jetstream: enabled
			users: [ { user: app, password: x }, { user: muted, password: x, permissions: { publish: { deny: "_INBOX.>" } } } ]
		}
		OTHER { users: [ { user: other, password: x } ] }
	}
`

func connectAs(t *testing.T, srv harness.Server, user, name string) *nats.Conn {
	t.Helper()
	return harness.Connect(t, srv, nats.UserInfo(user, "x"), nats.Name(name))
}

// startWatch watches the account APP as the command does. stop ends the watch, and returns its lines and its summary by
// subject.
func startWatch(t *testing.T, srv harness.Server, user string, spec watch.Spec) (stop func() string) {
	t.Helper()
	spec.Account = "APP"
	lease := testutil.Must(Connect(watch.Request{ID: nats.NewInbox()[len(nats.InboxPrefix):], Spec: spec}, Options{
		Connect: func(options ...nats.Option) (*nats.Conn, error) {
			return harness.Dial(srv, append(options, nats.UserInfo(user, "x"))...)
		},
		Timeout: time.Second, StopTimeout: 5 * time.Second, Log: new(testutil.Log),
	}))
	t.Cleanup(lease.Close)
	testutil.Check(t, lease.Start(t.Context()))
	var text strings.Builder
	out := NewOutput(OutputOptions{Stdout: &text, Stderr: &text, Spec: spec, BySubject: true})
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	ended := make(chan error, 1)
	go func() { ended <- lease.Receive(ctx, out) }()
	return func() string {
		cancel()
		testutil.Check(t, <-ended)
		testutil.Check(t, out.Finish(lease))
		return text.String()
	}
}

func expectTexts(t *testing.T, got string, texts ...string) {
	t.Helper()
	for _, want := range texts {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in\n%s", want, got)
		}
	}
}

// [I-41]
func TestWatchOfRequests(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		const good, threshold = 2000, 250 * time.Millisecond
		srv := harness.StartEmbedded(t, fmt.Sprintf("server_name: A, jetstream { store_dir: %q }", t.TempDir())+requestAccounts)
		app, nc := connectAs(t, srv, "app", "svc"), connectAs(t, srv, "app", "web")
		respondAfter := func(d time.Duration) func(*nats.Msg) []byte {
			return func(*nats.Msg) []byte {
				time.Sleep(d)
				return []byte("pong")
			}
		}
		harness.Respond(t, app, "orders.good", respondAfter(0))
		harness.Respond(t, app, "orders.timely", respondAfter(threshold-time.Millisecond))
		harness.Respond(t, app, "orders.slow", respondAfter(threshold+time.Millisecond))
		harness.Respond(t, connectAs(t, srv, "muted", "muted"), "orders.denied", respondAfter(0))
		harness.Subscribe(t, app, "orders.silent")
		js := testutil.Must(app.JetStream())
		testutil.Must(js.AddStream(&nats.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.stored"}}))
		testutil.Must(js.AddConsumer("ORDERS", &nats.ConsumerConfig{Durable: "idle", AckPolicy: nats.AckExplicitPolicy}))
		stopFailed := startWatch(t, srv, "admin", watch.Spec{Subject: "orders.>", Rate: 1, Failed: true, ResponseTimeout: time.Minute})
		stopSlower := startWatch(t, srv, "admin", watch.Spec{Subject: "orders.>", Rate: 10, Slower: threshold, ResponseTimeout: 2 * time.Second})
		stopPulls := startWatch(t, srv, "admin", watch.Spec{Subject: "$JS.>", Rate: 10, ResponseTimeout: time.Millisecond})

		// All requests share one reply subject, so their responses could form bursts.
		responses := harness.Subscribe(t, nc, "_INBOX.shared")
		for range good / 100 {
			for range 100 {
				testutil.Check(t, nc.PublishRequest("orders.good", responses.Subject, nil))
			}
			for range 100 {
				harness.Next(t, responses)
			}
		}
		harness.Request(t, nc, "orders.timely", "")
		harness.Request(t, nc, "orders.slow", "12345")
		for _, subject := range []string{"orders.silent", "orders.denied", "$JS.API.CONSUMER.MSG.NEXT.ORDERS.idle"} {
			inbox := harness.Subscribe(t, nc, nats.NewInbox())
			harness.PublishMsg(t, nc, &nats.Msg{Subject: subject, Reply: inbox.Subject})
		}
		synctest.Wait()

		slower := stopSlower() // waits for the open request
		expectTexts(t, slower, "A → svc  NO RESPONSE: unanswered after 2s\n", "orders.slow", "MESSAGES      BYTES  FAILED      P50",
			"       1          5       0  ")
		if strings.Contains(slower, "orders.timely") || strings.Contains(slower, "orders.good") {
			t.Errorf("a request below the threshold is shown:\n%s", slower)
		}
		expectTexts(t, stopFailed(), "A → muted  NO RESPONSE: dropped at A: publish_denied\n",
			fmt.Sprintf("1 message shown, 1 failed; 0 left out; %d discarded by --failed; 1 still on their way", good+2))
		expectTexts(t, stopPulls(), "1 message shown, 0 failed")
	})
}

// [I-41]
func TestWatchFindsResponseInAnotherAccount(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		servers := harness.Cluster{}.Start(t, harness.StartEmbedded, 2, func(i int) string { return fmt.Sprintf("server_name: %c", 'A'+i) + requestAccounts })
		time.Sleep(5 * time.Second) // the servers know each other by then
		service, wrong := connectAs(t, servers[0], "app", "svc"), connectAs(t, servers[1], "other", "reports")
		testutil.Must(service.Subscribe("orders.stray", func(m *nats.Msg) { testutil.Check(t, wrong.Publish(m.Reply, nil)) }))
		harness.Subscribe(t, service, "orders.silent")
		spec := watch.Spec{Subject: "orders.>", Rate: 10, ResponseTimeout: time.Second}
		stop, stopMinimal := startWatch(t, servers[0], "admin", spec), startWatch(t, servers[0], "minimal", spec)

		nc := connectAs(t, servers[0], "app", "web")
		for _, subject := range []string{"orders.silent", "orders.stray"} {
			inbox := harness.Subscribe(t, nc, nats.NewInbox())
			harness.PublishMsg(t, nc, &nats.Msg{Subject: subject, Reply: inbox.Subject})
		}
		time.Sleep(2 * spec.ResponseTimeout)
		expectTexts(t, stop(), "unanswered after 1s\n",
			"unanswered after 1s; a message on the reply subject was dropped in account OTHER at B (no_interest), from client reports (user other)\n")
		if got := stopMinimal(); strings.Count(got, "unanswered after 1s\n") < 2 || strings.Contains(got, "OTHER") {
			t.Errorf("a user who may not search the histories gets:\n%s", got)
		}
	})
}
