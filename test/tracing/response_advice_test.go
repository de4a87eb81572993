package tracing_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
)

// The rule that stops the response also stops the traces on an inbox. [I-40]
func TestResponseBehindDeniedInboxes(t *testing.T) {
	t.Parallel()
	accounts := strings.Replace(responseAccounts, "{ user: insider, password: x }", `{ user: narrow, password: x, permissions: { subscribe: "_INBOX.>" } }`, 1)
	hub := startWatchServer(t, "HUB", accounts+acceptsLeafnodes)
	edge, near := watchClient(t, startForeignLeaf(t, hub, "app", `deny_exports: "_INBOX.>"`), "app", "edge"), watchClient(t, hub, "app", "")
	serve(t, edge, "orders.edge", "", 0)
	awaitInterest(t, near, "orders.edge")

	r := traceRequest(t, hub, "orders.edge")
	r.expect(t, "dropped publish_denied edge", "F")
	if !strings.Contains(r.Response.LinkRule, "deny_exports") {
		t.Errorf("the rule is %q", r.Response.LinkRule)
	}

	narrow := runRequest(t, hub, "orders.edge", "--user", "narrow", "--timeout", "2s", "--response-timeout", "100ms")
	narrow.AwaitOutput(t, "Outcome: unanswered", "check deny_exports", "midge trace watch orders.edge --account APP --failed --server "+hub.URL()+"\n")
	if narrow.Wait(t) != 1 || strings.Contains(narrow.Stdout(), "timeout") {
		t.Errorf("a user without a spare inbox gets:\n%s", narrow.Stdout())
	}
}

// A requester cannot see a response in another account, so the remedy is a watch. [I-41]
func TestRemedyForSilenceIsAWatch(t *testing.T) {
	t.Parallel()
	srv := startWatchServer(t, "A", responseAccounts)
	harness.Subscribe(t, watchClient(t, srv, "app", "svc"), "orders.silent")
	c := runRequest(t, srv, "orders.silent", "--response-timeout", "100ms")
	c.AwaitOutput(t, "in another account", "midge trace watch orders.silent --account APP --failed")
}

// [I-40] [I-41]
func TestResponseNamesLimitOfAllowResponses(t *testing.T) {
	t.Parallel()
	accounts := strings.Replace(responseAccounts, "{ user: insider, password: x }", `{ user: once, password: x, permissions: { allow_responses: true } }`, 1)
	srv := startWatchServer(t, "A", accounts)
	serve(t, watchClient(t, srv, "hasty", "hasty"), "orders.late", "", 30*time.Millisecond)
	runRequest(t, srv, "orders.late").AwaitOutput(t, `user "hasty" had expired (expires: 1ms)`, "Next: Raise expires in")

	once, asker := watchClient(t, srv, "once", "once"), watchClient(t, srv, "app", "")
	requests, w := harness.Subscribe(t, once, "orders.twice"), startWatch(t, srv, "--json", "--response-timeout", "20s")
	harness.Subscribe(t, asker, "shared")
	for range 2 {
		harness.PublishMsg(t, asker, &nats.Msg{Subject: requests.Subject, Reply: "shared"})
		harness.Next(t, requests)
	}
	harness.Publish(t, once, "shared", "")
	awaitResult(t, w, requests.Subject, 0)
	once.Publish("shared", nil)
	if text := outcome.ExplainResponse(awaitResult(t, w, requests.Subject, 1).Response); !strings.Contains(text, "was used up (max: 1)") {
		t.Errorf("the second response: %s", text)
	}

	// Both remedies let both responses through: a reply subject for each request, and a higher max.
	responses := harness.Subscribe(t, asker, "back.*")
	expectResponses := func(replies ...string) {
		for _, reply := range replies {
			harness.PublishMsg(t, asker, &nats.Msg{Subject: requests.Subject, Reply: reply})
			harness.Next(t, requests)
		}
		for _, reply := range replies {
			harness.Publish(t, once, reply, "")
			harness.Expect(t, responses, reply, "")
		}
	}
	expectResponses("back.1", "back.2")
	srv.Reload(t, "server_name: A\n"+watchAccounts+"\n"+strings.Replace(accounts, "allow_responses: true", "allow_responses: { max: 2 }", 1))
	expectResponses("back.3", "back.3")
}

func TestWatchFindsAccount(t *testing.T) {
	t.Parallel()
	srv := startWatchServer(t, "A", responseAccounts+watchStore(t))
	watch := func(subject string) *harness.Command {
		return harness.StartCommand(t, "trace", "watch", subject, "--server", srv.URL(), "--user", "admin", "--password", "x")
	}
	app := watchClient(t, srv, "app", "web")
	watch("nobody.listens").AwaitOutput(t, "Only account APP has clients", `in account "APP"`)

	js := addWatchStream(t, app, &nats.StreamConfig{Name: "S", Subjects: []string{"stored.*"}})
	other := watchClient(t, srv, "other", "")
	harness.Subscribe(t, other, "bills.*")
	harness.Subscribe(t, other, "both.x")
	harness.Subscribe(t, app, "both.x")
	for subject, account := range map[string]string{"stored.1": "APP", "stored.>": "APP", "bills.1": "OTHER", "bills.>": "OTHER"} {
		watch(subject).AwaitOutput(t, "has a subscriber, stream or import", fmt.Sprintf("Watching %q in account %q", subject, account))
	}
	for _, subject := range []string{"both.x", "nobody.listens"} {
		c := watch(subject)
		c.AwaitOutput(t, "2 accounts have", subject+" --account APP --server", subject+" --account OTHER --server")
		if c.Wait(t) != 1 {
			t.Errorf("%s: the exit status is not 1", subject)
		}
	}

	acks := harness.StartCommand(t, "trace", "watch", "$JS.ACK.>", "--account", "APP", "--server", srv.URL(), "--user", "admin", "--password", "x")
	acks.AwaitOutput(t, "Watching ")
	sub, err := js.SubscribeSync("stored.*")
	if err != nil {
		t.Fatal(err)
	}
	harness.Publish(t, app, "stored.1", "")
	harness.Next(t, sub).Ack()
	acks.AwaitOutput(t, " A → JetStream\n")
}
