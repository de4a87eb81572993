package tracing_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// expectVerdict runs midge trace --request. Each text must be in the output, or must not if it begins with "!".
func expectVerdict(t *testing.T, srv harness.Server, args string, texts ...string) {
	t.Helper()
	words := strings.Fields(args)
	run := runRequest(t, srv, words[0], words[1:]...)
	run.Wait(t)
	for _, text := range texts {
		out := run.Stdout() + run.Stderr()
		if text, isUnwanted := strings.CutPrefix(text, "!"); strings.Contains(out, text) == isUnwanted {
			t.Errorf("%s: has %q: %v\n%s", args, text, isUnwanted, out)
		}
	}
}

const briefly = " --response-timeout 100ms"

// [I-40] [I-41]
func TestRequestAcrossStreamImport(t *testing.T) {
	t.Parallel()
	srv := startWatchServer(t, "A", `
		accounts {
			SYS { users: [ { user: admin, password: x } ] }
			APP {
				users: [ { user: app, password: x } ]
				exports: [ { stream: "orders.>" } ]
				imports: [ { stream: { account: OTHER, subject: "back.>" } } ]
			}
			OTHER {
				users: [ { user: other, password: x } ]
				exports: [ { stream: "back.>" } ]
				imports: [
					{ stream: { account: APP, subject: "orders.closed.*" } }
					{ stream: { account: APP, subject: "orders.open" }, allow_trace: true }
				]
			}
		}`)
	other, app := watchClient(t, srv, "other", "billing"), watchClient(t, srv, "app", "own")
	serve(t, other, "orders.>", "", 0)
	harness.Subscribe(t, app, "orders.closed.shared")
	w := startWatch(t, srv, "--json", "--rate", "1000", "--response-timeout", "20s")
	const cause, remedy = `account "OTHER" through a stream import`, `let account "OTHER" export the subject as a service`
	for _, subject := range []string{"orders.closed.only", "orders.open"} {
		expectVerdict(t, srv, subject+briefly, cause, remedy, "!Possible causes", "!not midge", "!sent no response")
	}
	// The importer may only listen to a service of the requester's account.
	expectVerdict(t, srv, "orders.closed.shared"+briefly, `"own" got the request`, cause, "!"+remedy)
	expectVerdict(t, srv, "orders.open --reply back.1", "Outcome: delivered", "!"+cause)

	inbox := harness.Subscribe(t, app, "_INBOX.own")
	harness.PublishMsg(t, app, &nats.Msg{Subject: "orders.closed.watched", Reply: inbox.Subject})
	expectWatched(t, w, "orders.closed.watched", "dropped no_interest stream_import billing", true)
}

// [I-1] [I-40]
func TestRequestToSilentReceivers(t *testing.T) {
	t.Parallel()
	srv := startWatchServer(t, "A", responseAccounts+watchStore(t)+`max_payload: 16384, write_deadline: "1h"`)
	app := watchClient(t, srv, "app", "svc")
	refused := make(chan error, 1)
	app.Subscribe("orders.big", func(m *nats.Msg) { refused <- m.Respond(make([]byte, 20000)) })
	app.QueueSubscribe("orders.queue.*", "work", func(*nats.Msg) {})
	addWatchStream(t, app, &nats.StreamConfig{Name: "QUIET", Subjects: []string{"orders.quiet"}, NoAck: true})
	harness.Subscribe(t, watchClient(t, srv, "app", "logger"), "orders.log.>")
	harness.Subscribe(t, watchClient(t, srv, "other", "billing"), "open.silent")

	expectVerdict(t, srv, "orders.big"+briefly, "It sent no response to its server", "max_payload of 16384 bytes", "--response-timeout 30s",
		"!only listens", "!queue group", "!reads too slowly")
	if err := <-refused; !errors.Is(err, nats.ErrMaxPayload) {
		t.Errorf("the library's error is %v", err)
	}
	expectVerdict(t, srv, "orders.log.x"+briefly, `"logger" only listens to "orders.log.>"`)
	expectVerdict(t, srv, "orders.queue.x"+briefly, `this member of queue group "work"`, "!only listens")
	expectVerdict(t, srv, "orders.quiet"+briefly, `Stream "QUIET" has no_ack`, "!max_payload", "!log of the service")
	expectVerdict(t, srv, "orders.open.silent"+briefly, "larger than its max_payload, so")
	expectVerdict(t, srv, "orders.open.silent --json"+briefly, `"possible_causes"`, "!16384")

	deaf := harness.OpenWire(t, srv)
	deaf.Send(t, `CONNECT {"user":"app","pass":"x","name":"deaf","verbose":false}|SUB orders.deaf 1|`)
	deaf.ExpectAlive(t)
	for range 1500 { // more than the sockets hold
		app.Publish("orders.deaf", make([]byte, 16000))
	}
	harness.Flush(t, app)
	expectVerdict(t, srv, "orders.deaf"+briefly, `"deaf" reads too slowly`)
}

// [I-40]
func TestRequestWithWrongResponse(t *testing.T) {
	t.Parallel()
	srv := startWatchServer(t, "A", responseAccounts+watchStore(t))
	app := watchClient(t, srv, "app", "svc")
	addWatchStream(t, app, &nats.StreamConfig{Name: "AUDIT", Subjects: []string{"orders.audited"}})
	harness.Subscribe(t, app, "orders.audited")
	app.Subscribe("orders.error", func(m *nats.Msg) {
		m.RespondMsg(&nats.Msg{Header: nats.Header{"Nats-Service-Error": {"db down"}, "Nats-Service-Error-Code": {"500"}}})
	})
	serve(t, app, "orders.slow", "", time.Second+time.Millisecond)
	serve(t, app, "orders.two", "", 0)
	serve(t, watchClient(t, srv, "app", "old"), "orders.two", "", 0)

	expectVerdict(t, srv, "orders.audited", "It is the acknowledgement of a stream", `Both stream "AUDIT" and "svc"`)
	expectVerdict(t, srv, "orders.error", `error of the service: "db down", code "500"`, "!subscribers got", "!acknowledgement", "!mapping")
	expectVerdict(t, srv, "orders.two", "2 subscribers got the request", `"old"`)
	expectVerdict(t, srv, "orders.slow", "Outcome: delivered", "The response is slow")
}

// The command and a watch agree on a request that a mapping has sent to nobody, or has dropped. [I-1]
func TestRequestToDeadEnd(t *testing.T) {
	t.Parallel()
	srv := startWatchServer(t, "A", strings.Replace(responseAccounts, "imports: [", `
		mappings { "orders.old": "orders.v2", "orders.alias": "orders.lost.not", "orders.lost": [ { destination: "orders.lost", weight: 0 } ] }
		imports: [`, 1))
	serve(t, watchClient(t, srv, "app", "svc"), "orders.lost", "", 0)
	serve(t, watchClient(t, srv, "app", "svc"), "orders.lost.not", "", 0)
	w := startWatch(t, srv, "--rate", "1000")
	expectVerdict(t, srv, "orders.old", `A mapping changed its subject to "orders.v2"`)
	expectVerdict(t, srv, "orders.lost", "Dropped by the weights", "Outcome: mapping for the request", "!nobody subscribes")
	expectVerdict(t, srv, "orders.alias", `A mapping sent the request to "orders.lost.not"`)
	expectVerdict(t, srv, "orders.closed.none", `An import took it to account "OTHER", as "closed.none"`)
	w.AwaitOutput(t, "NOT DELIVERED: no_interest; mapped to orders.v2\n", "NOT DELIVERED: mapping\n")
}

// The second command names the subscriber that a request was meant for. [I-1]
func TestExplainFindsSubscriberElsewhere(t *testing.T) {
	t.Parallel()
	srv := startWatchServer(t, "A", `
		accounts {
			SYS { users: [ { user: admin, password: x } ] }
			APP {
				users: [ { user: app, password: x }, { user: limited, password: x, permissions: { subscribe: { deny: "secret" } } } ]
				imports: [ { stream: { account: OTHER, subject: "oneway" } }, { service: { account: OTHER, subject: "renamed" }, to: "new.name" } ]
			}
			OTHER { users: [ { user: other, password: x } ], exports: [ { stream: "oneway" }, { service: "renamed" } ] }
		}`)
	other, limited := watchClient(t, srv, "other", "billing"), watchClient(t, srv, "limited", "svc")
	for _, subject := range []string{"oneway", "renamed", "private.*", ">"} {
		harness.Subscribe(t, other, subject)
	}
	limited.SubscribeSync("secret")
	harness.Flush(t, limited)
	for subject, want := range map[string]string{
		"oneway":    "in account OTHER; the stream import carries messages only from OTHER to APP",
		"renamed":   `in account OTHER; account APP imports that service as "new.name"`,
		"private.x": `"billing" subscribes to "private.*", but in account OTHER`,
		"secret":    `client "svc" of user limited tried to subscribe to it`,
		"nobody":    "nobody subscribes to it",
	} {
		run := harness.StartCommand(t, "explain", subject, "--account", "APP", "--server", srv.URL(), "--user", "admin", "--password", "x")
		if status := run.Wait(t); status != 1 || !strings.Contains(run.Stdout(), want) ||
			strings.Contains(run.Stdout(), "OTHER") != strings.Contains(want, "OTHER") {
			t.Errorf("%s: exit status %d:\n%s", subject, status, run.Stdout())
		}
	}
}

// A watch that has seen nothing says what it cannot see. [D-20]
func TestWatchWithoutMessages(t *testing.T) {
	t.Parallel()
	w := startWatch(t, startWatchServer(t, "A", responseAccounts+watchStore(t)))
	w.Interrupt(t)
	w.AwaitOutput(t, "0 messages shown", "For what a consumer delivers")
}

// A watch shows that requesters share a reply subject, and says nothing of the kind about an inbox. [I-41]
func TestWatchOfSharedReplySubject(t *testing.T) {
	t.Parallel()
	srv := startWatchServer(t, "A", responseAccounts)
	one, two := watchClient(t, srv, "app", "one"), watchClient(t, srv, "app", "two")
	serve(t, watchClient(t, srv, "app", "service"), "orders.new", "", 0)
	harness.Subscribe(t, one, "replies")
	harness.Subscribe(t, two, "replies")
	w := startWatch(t, srv)
	if _, err := one.Request("orders.new", nil, time.Minute); err != nil {
		t.Fatal(err)
	}
	w.AwaitOutput(t, "A → service\n")
	harness.PublishMsg(t, two, &nats.Msg{Subject: "orders.new", Reply: "replies"})
	w.AwaitOutput(t, "A → service  response to 2 clients")
}

// A watch shows that a stream has answered in place of a service, but not that it has acknowledged a plain publish.
// [I-41]
func TestWatchOfCapturedRequest(t *testing.T) {
	t.Parallel()
	srv := startWatchServer(t, "A", responseAccounts+watchStore(t))
	app := watchClient(t, srv, "app", "svc")
	addWatchStream(t, app, &nats.StreamConfig{Name: "AUDIT", Subjects: []string{"orders.>"}})
	harness.Subscribe(t, app, "orders.lookup")
	w := startWatch(t, srv)
	for _, subject := range []string{"orders.new", "orders.lookup"} {
		if _, err := app.Request(subject, nil, time.Minute); err != nil {
			t.Fatal(err)
		}
	}
	w.AwaitOutput(t, "A → stream AUDIT\n", "(stream AUDIT, svc)  first response: the stream's acknowledgement")
}
