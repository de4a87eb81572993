package tracing_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/trace/record/watch"
)

// Standing watches publish their results for the live page, and follow reloads. Package otel_test checks their spans.
// [D-26]
func TestWatchFromConfiguration(t *testing.T) {
	t.Parallel()
	const a, b = `{account: APP, subject: "a"}`, `{account: APP, subject: "b"}`
	sample := func(list string) string { return `trace { sample: [ {account: APP, subject: "end"}, ` + list + " ] }" }
	srv := startWatchServer(t, "A", sample(a))
	results := harness.Subscribe(t, watchClient(t, srv, "admin", ""), watch.SampleSubject)
	pub := watchClient(t, srv, "app", "")
	expect := func(subjects ...string) {
		t.Helper()
		for _, subject := range []string{"a", "b", "end"} {
			harness.Publish(t, pub, subject, "")
		}
		for _, want := range append(subjects, "end") {
			var r watch.Result
			if err := json.Unmarshal(harness.Next(t, results).Data, &r); err != nil || r.Subject != want {
				t.Fatalf("a result on %q, want %q: %v", r.Subject, want, err)
			}
		}
	}
	expect("a")
	srv.Reload(t, "server_name: A"+watchAccounts+sample(a+","+b+","+b))
	expect("a", "b")
	srv.Reload(t, "server_name: A"+watchAccounts+sample(""))
	expect()
}

// A reload that only adjusts a standing watch keeps its open requests. [D-26] [I-43]
func TestStandingWatchReloadedWithOpenRequest(t *testing.T) {
	t.Parallel()
	sample := func(entry string) string {
		return `trace { sample: [ {account: APP, subject: end}, {account: APP, ` + entry + "} ] }"
	}
	const adjusted = `subject: svc, response_timeout: "30m", rate: 5`
	for entries, want := range map[string]string{ // one entry for each reload
		adjusted:                        "svc",
		adjusted + ";" + adjusted + "0": "svc",
		adjusted + ";" + adjusted + ";subject: other": "end",
		`subject: svc, response_timeout: "1h"`:        "svc",
		`subject: svc, response_timeout: "1m"`:        "end",
		`subject: other, response_timeout: "30m"`:     "end",
	} {
		srv := startWatchServer(t, "A", sample(`subject: svc, response_timeout: "30m"`))
		results := harness.Subscribe(t, watchClient(t, srv, "admin", ""), watch.SampleSubject)
		app := watchClient(t, srv, "app", "")
		requests := harness.Subscribe(t, app, "svc")
		harness.Subscribe(t, app, "reply")
		if err := app.PublishRequest("svc", "reply", nil); err != nil {
			t.Fatal(err)
		}
		harness.Next(t, requests)
		for entry := range strings.SplitSeq(entries, ";") {
			srv.Reload(t, "server_name: A"+watchAccounts+sample(entry))
		}
		harness.Publish(t, app, "reply", "")
		harness.Publish(t, app, "end", "")
		var r watch.Result
		if err := json.Unmarshal(harness.Next(t, results).Data, &r); err != nil || r.Subject != want {
			t.Errorf("%s: the first result is on %q, want %q: %v", entries, r.Subject, want, err)
		}
	}
}

// A watch of LAST selects the requests of FIRST by what MIDDLE makes of them, also after a reload has changed that.
// [D-20]
func TestWatchFollowsReloadInTheMiddleOfAChain(t *testing.T) {
	t.Parallel()
	// MIDDLE comes last, because applying a watched account updates all aliases.
	config := func(first, middle string) string {
		return fmt.Sprintf(`
		accounts {
			SYS { users: [{user: admin, password: x}] }
			LAST { users: [{user: service, password: x}], exports: [{service: "last.>"}] }
			FIRST { users: [{user: app, password: x}], %s }
			MIDDLE { %s }
		}
		system_account: SYS
		trace { sample: [{account: LAST, subject: "last.a.b"}, {account: FIRST, subject: end}] }`, first, middle)
	}
	const (
		first    = `imports: [{service: {account: MIDDLE, subject: "in.*.*"}}]`
		exports  = `exports: [{service: "in.*.*"}], `
		mapping  = `imports: [{service: {account: LAST, subject: "last.>"}}], mappings: {"in.*.*": "last.%s"}`
		renaming = `imports: [{service: {account: LAST, subject: "last.*.*"}, to: "in.%s"}]`
	)
	straight, swapped := fmt.Sprintf(mapping, "$1.$2"), fmt.Sprintf(mapping, "$2.$1")
	for name, before := range map[string]struct{ first, middle, after string }{
		"mapping":    {first, exports + straight, swapped},
		"import":     {first, exports + fmt.Sprintf(renaming, "$1.$2"), fmt.Sprintf(renaming, "$2.$1")},
		"new export": {"", straight, swapped},
	} {
		t.Run(name, func(t *testing.T) {
			srv := harness.StartEmbedded(t, config(before.first, before.middle))
			results := harness.Subscribe(t, watchClient(t, srv, "admin", ""), watch.SampleSubject)
			srv.Reload(t, config(first, exports+before.after))
			pub := watchClient(t, srv, "app", "")
			requests := harness.Subscribe(t, watchClient(t, srv, "service", ""), "last.a.b")
			for _, subject := range []string{"in.a.b", "in.b.a", "end"} {
				harness.Publish(t, pub, subject, subject)
			}
			if got := string(harness.Next(t, requests).Data); got != "in.b.a" {
				t.Errorf("the service got the request on %s", got)
			}
			for _, want := range []string{"in.b.a", "end"} {
				var r watch.Result
				if err := json.Unmarshal(harness.Next(t, results).Data, &r); err != nil || r.Subject != want {
					t.Fatalf("a result on %q, want %q: %v", r.Subject, want, err)
				}
			}
		})
	}
}
