package tracing_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// terminateUsers stores two messages in the stream USERS, and terminates them with reasons. Message 2 is Jane's.
func terminateUsers(t *testing.T, nc *nats.Conn, replicas int) {
	t.Helper()
	js := testutil.Must(jetstream.New(nc))
	harness.WaitUntil(t, "the stream is created", func() bool {
		_, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "USERS", Subjects: []string{"users"}, Replicas: replicas})
		return err == nil
	})
	c := testutil.Must(js.CreateConsumer(t.Context(), "USERS", jetstream.ConsumerConfig{Durable: "c"}))
	for _, name := range []string{"joe", "jane"} {
		testutil.Must(js.Publish(t.Context(), "users", nil))
		harness.Request(t, nc, testutil.Must(c.Next()).Reply(), "+TERM cannot parse "+name)
	}
}

// [I-46]
func TestErasureRemovesTermReason(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	config := fmt.Sprintf("jetstream { store_dir: %q }\n", dir) + tenantAccounts(true)
	srv := harness.StartEmbedded(t, config)
	terminateUsers(t, connectAs(t, srv, "a"), 1)
	srv.Stop(t)
	if listFilesWith(dir, "parse jane") == nil {
		t.Fatal("the reason was not saved")
	}
	eraseJane(t, connectAs(t, harness.StartEmbedded(t, config), "a"))
	awaitNoFileWith(t, dir, "parse jane")
	if listFilesWith(dir, "parse joe") == nil {
		t.Error("the reason for another message is gone")
	}
}

// [I-46]
func TestErasureRemovesTermReasonFromReplicas(t *testing.T) {
	t.Parallel()
	cluster := harness.StartJetStreamCluster(t, harness.JetStreamOptions{Config: tenantAccounts(true)})
	dir := cluster.Root
	a := connectAs(t, cluster.Servers[0], "a")
	terminateUsers(t, a, 3)
	harness.WaitUpTo(t, 20*time.Second, "the replicas have the reason", func() bool { return len(listFilesWith(dir, "parse jane")) >= 3 })
	eraseJane(t, a)
	awaitNoFileWith(t, dir, "parse jane")
}

// watchedUsers has a standing watch, and two ways into the subjects users.> of account A.
const watchedUsers = `
system_account: SYS
accounts {
	SYS { users: [{user: sys, password: sys}] }
	A { jetstream: enabled, users: [{user: a, password: a}], mappings { "old.*": "users.$1" }, exports: [{service: "users.>"}] }
	B { users: [{user: b, password: b}], imports: [{service: {account: A, subject: "users.>"}}] }
}
`

// startWatchedUsers starts a server whose stream USERS transforms subjects, and returns a connection to its account.
func startWatchedUsers(t *testing.T, dir, redact string) (harness.Server, *nats.Conn) {
	t.Helper()
	const watches = `sample: [{account: A, subject: "users.>", rate: 100}, {account: A, subject: "old.>", rate: 100}, ` +
		`{account: B, subject: "users.>", rate: 100}]`
	srv := harness.StartEmbedded(t, fmt.Sprintf("jetstream { store_dir: %q }\ntrace { redact: [%s], %s }\n", dir, redact, watches)+watchedUsers)
	a := connectAs(t, srv, "a")
	testutil.Must(testutil.Must(jetstream.New(a)).CreateStream(t.Context(), jetstream.StreamConfig{
		Name: "USERS", Subjects: []string{"users.>"}, AllowRollup: true,
		SubjectTransform: &jetstream.SubjectTransformConfig{Source: "users.>", Destination: "stored.>"},
	}))
	return srv, a
}

// listWatched returns the results of the standing watches, one on each line.
func listWatched(t *testing.T, srv harness.Server) string {
	t.Helper()
	var text strings.Builder
	for _, x := range searchDropz(t, srv, "watched=true").Items {
		fmt.Fprintf(&text, "%s\n", x.Result)
	}
	return text.String()
}

// [I-46]
func TestErasureRemovesResultsOfRenamedMessages(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ what, user, prefix string }{{"transformed", "a", "users."}, {"mapped", "a", "old."}, {"imported", "b", "users."}} {
		t.Run(c.what, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			srv, a := startWatchedUsers(t, dir, `"X-None"`)
			nc := connectAs(t, srv, c.user)
			harness.Request(t, nc, c.prefix+"joe", "")
			harness.Request(t, nc, c.prefix+"jane", "")
			harness.WaitUntil(t, "the result is on disk", func() bool {
				return strings.Contains(strings.Join(listFilesWith(dir, c.prefix+"jane"), " "), "history")
			})
			eraseJane(t, a)
			if results := listWatched(t, srv); strings.Contains(results, "jane") || !strings.Contains(results, "joe") {
				t.Errorf("the results are %s", results)
			}
			if answer := harness.Request(t, nc, "$JS.API.FLOWS.GET", "{}").Data; strings.Contains(string(answer), "jane") {
				t.Errorf("the flows are %s", answer)
			}
			awaitNoFileWith(t, dir, "jane")
		})
	}
}

// [D-12]
func TestWatchHidesHeadersInStreamErrors(t *testing.T) {
	t.Parallel()
	for redact, want := range map[string][2]string{
		`"X-None"`:                      {`mismatch: \"[redacted]\" vs \"first\"`, `invalid: \"[redacted]\"`},
		`"Nats-Msg-Id", "!Nats-Rollup"`: {`mismatch: \"[redacted]\" vs \"[redacted]\"`, `invalid: \"some\"`},
	} {
		srv, a := startWatchedUsers(t, t.TempDir(), redact)
		for _, header := range []nats.Header{{"Nats-Msg-Id": {"first"}}, {"Nats-Expected-Last-Msg-Id": {`" vs "secret`}}, {"Nats-Rollup": {"some"}}} {
			testutil.Must(a.RequestMsg(&nats.Msg{Subject: "users.x", Header: header}, 5*time.Second))
		}
		harness.WaitUntil(t, "the watch has the results", func() bool { return len(searchDropz(t, srv, "watched=true").Items) >= 3 })
		results := listWatched(t, srv)
		if !strings.Contains(results, want[0]) || !strings.Contains(results, want[1]) || strings.Contains(results, "secret") {
			t.Errorf("with redact %s the results are %s", redact, results)
		}
	}
}
