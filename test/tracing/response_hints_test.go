package tracing_test

import (
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// [I-41]
func TestResponseToRequesterWithoutSubscription(t *testing.T) {
	t.Parallel()
	accounts := strings.Replace(responseAccounts, "{ user: insider, password: x }",
		`{ user: mobile, password: x, permissions: { subscribe: "_INBOX_mobile.>" } }`, 1)
	srv := startWatchServer(t, "A", accounts)
	serve(t, watchClient(t, srv, "app", "svc"), "orders.rate", "", 0)
	serve(t, watchClient(t, srv, "other", "billing"), "closed.rate", "", 0)
	mobile, w := watchClient(t, srv, "mobile", "mobile"), startWatch(t, srv, "--rate", "1000", "--response-timeout", "20s")
	for _, c := range [][3]string{
		{"orders.rate", "_INBOX.a", "may not subscribe"},
		{"orders.rate", "_INBOX.b", "may not subscribe"},
		{"orders.closed.rate", "_INBOX.c", "may not subscribe"},
		{"orders.rate", "_INBOX_mobile.d", "has no subscription"},
	} {
		harness.PublishMsg(t, mobile, &nats.Msg{Subject: c[0], Reply: c[1]})
		w.AwaitOutput(t, "dropped at A: no_interest (the requester "+c[2]+"); reply subject "+c[1]+"\n")
	}
	w.Interrupt(t)
	w.AwaitOutput(t, "the inbox prefix that its permissions expect", "the requester is connected, but has no subscription")
	w.Wait(t)
	if strings.Count(w.Stdout(), "_INBOX.a") != 1 {
		t.Errorf("the summary's paths have reply subjects:\n%s", w.Stdout())
	}
}

// [I-40]
func TestResponseDeliveredWithHints(t *testing.T) {
	t.Parallel()
	accounts := strings.Replace(responseAccounts, `{ service: "brief", allow_trace: true, response_threshold: "1ms" }`,
		`{ service: "brief", response_type: stream }`, 1)
	srv := startWatchServer(t, "A", accounts+watchStore(t))
	app, other := watchClient(t, srv, "app", "svc"), watchClient(t, srv, "other", "billing")
	addWatchStream(t, app, &nats.StreamConfig{Name: "FULL", Subjects: []string{"orders.full"}, MaxBytes: 1, Discard: nats.DiscardNew})
	addWatchStream(t, app, &nats.StreamConfig{Name: "FREE", Subjects: []string{"orders.free"}})
	app.Subscribe("orders.error", func(m *nats.Msg) { m.Respond([]byte(`{"error":{"description":"no"}}`)) })
	harness.Flush(t, app)
	for _, subject := range []string{"closed.ok", "open.ok", "brief"} {
		serve(t, other, subject, "", 0)
	}
	addWatchStream(t, app, &nats.StreamConfig{Name: "RIVAL", Subjects: []string{"orders.rival"}})
	serve(t, app, "orders.rival", "", 0)
	for _, c := range []struct {
		subject, want, unwanted string
		suggestsWatch           bool
	}{
		{"orders.closed.ok", `An import leads to the service "closed.ok" of account "OTHER"; one response can come back.`, "response_type", true},
		{"orders.closed.ok", `Egress count: receivers in account "OTHER"` + "\n", "refused", true},
		{"orders.open.ok", "Egress count: 1 client\n", "response_type", true},
		{"orders.brief", `An import leads to the service "brief" of account "OTHER".`, "one response", true},
		{"orders.full", `Stream "FULL" refused the request: "`, "Unknown:", false},
		{"orders.free", "The response was delivered.", "An import", false},
		{"orders.rival", "Narrow the stream's subjects", "An import", false},
		{"orders.error", "The response was delivered.", "refused", true},
		{"$JS.API.INFO", "The response was delivered.", "An import", true},
	} {
		run := runRequest(t, srv, c.subject)
		status, out := run.Wait(t), run.Stdout()
		suggests := func(command, flags string) bool {
			return strings.Contains(strings.ReplaceAll(out, "'", ""), command+c.subject+" --account APP"+flags+" --server "+srv.URL()+"\n")
		}
		hasStatus := status == map[string]int{"orders.full": 1}[c.subject]
		if !hasStatus || !strings.Contains(out, "Outcome: delivered\n") || !strings.Contains(out, c.want) || strings.Contains(out, c.unwanted) ||
			!suggests("midge explain ", "") || suggests("midge trace watch ", " --failed --for 10s") != c.suggestsWatch {
			t.Errorf("%s: exit status %d:\n%s", c.subject, status, out)
		}
	}
}
