package tracing_test

import (
	"encoding/json"
	"testing"

	"github.com/midge-nats/midge/internal/pubsub/watch"
	"github.com/midge-nats/midge/test/harness"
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
