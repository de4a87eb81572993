package tracing_test

// This file tests that flows keep no more than the system does.

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
)

func isSaved(dir, text string) bool {
	saved, _ := os.ReadFile(stepsFile(dir))
	return strings.Contains(string(saved), text)
}

// [J-76]
func TestOnlyDeclaredPatternsAreSaved(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		dir := t.TempDir()
		srv := harness.StartEmbedded(t, storeConfig(dir)+onDisk)
		admin, shop := connectWithName(t, srv, "", "admin"), connectWithName(t, srv, "", "shop")
		declareStream(t, admin, jetstream.StreamConfig{Name: "M", Subjects: []string{"carts.*"}, Storage: jetstream.MemoryStorage})
		declareStream(t, admin, jetstream.StreamConfig{Name: "F", Subjects: []string{"orders.>", "audit"}})
		subscribeAndWait(t, connectWithName(t, srv, "", "page"), "chat.*", "inbox.alice")
		for _, subject := range []string{"carts.alice", "orders.alice", "audit", "chat.alice", "inbox.alice", "nobody.alice"} {
			send(t, shop, subject, 1)
		}
		time.Sleep(time.Minute)
		if got := describe(askFlows(t, admin, flows.Query{}), flows.Send); strings.Count(got, "alice 1") != 5 {
			t.Errorf("before the stop, the flows are %q", got)
		}
		if !isSaved(dir, "chat.*") || isSaved(dir, "alice") {
			t.Errorf("the file has %q", readFile(t, stepsFile(dir)))
		}
		srv.Stop(t)

		nc := harness.Connect(t, harness.StartEmbedded(t, storeConfig(dir)+onDisk))
		expectCounts(t, nc, "$G shop send carts.* 1/0/0", "$G shop send orders.> 1/0/0", "$G shop send audit 1/0/0", "$G shop send chat.* 1/0/0",
			"$G shop send (all other) 2/1/0", "$G page receive chat.* 1/0/0", "$G page receive (all other) 1/0/0")
		expectLines(t, nc, "$G shop orders.> → $G F 1", "$G shop audit → $G F 1", "$G shop chat.* → $G page chat.* 1")
	})
}

// [I-46]
func TestErasureAndPurgeReachTheFlowsOfAllServers(t *testing.T) {
	for _, c := range []struct{ user, request, body, want string }{
		{"a", "STREAM.MSG.DELETE.S", `{"seq": 1}`, "A shop users.* 3"},
		{"sys", "ACCOUNT.PURGE.A", "", ""},
	} {
		t.Run(c.request, func(t *testing.T) {
			harness.Simulate(t, func(t *testing.T) {
				cluster := harness.StartJetStreamCluster(t, harness.JetStreamOptions{Config: flowsAccounts + onDisk})
				admin := connectWithName(t, cluster.Servers[0], "a", "admin")
				declareStream(t, admin, jetstream.StreamConfig{Name: "S", Subjects: []string{"users.*"}})
				for _, srv := range cluster.Servers {
					send(t, connectWithName(t, srv, "a", "shop"), "users.alice", 1)
				}
				expectFlows(t, admin, flows.Send, "A shop users.alice 3")
				harness.Request(t, connectWithName(t, cluster.Servers[0], c.user, ""), api.Prefix+c.request, c.body)
				expectNoMention(t, expectFlows(t, admin, flows.Send, c.want), "alice")
			})
		})
	}
}

func TestFlowsEndWithTheAgeOfTheHistory(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		dir := t.TempDir()
		srv := harness.StartEmbedded(t, storeConfig(dir)+`trace { history { max_age: "10m" } }`)
		send(t, connectWithName(t, srv, "", "shop"), "news", 1)
		nc, q := harness.Connect(t, srv), flows.Query{Since: time.Now().Add(-time.Minute)}
		time.Sleep(8 * time.Minute)
		if got := describe(askFlows(t, nc, q), flows.Send); got != "$G shop news 1" || !isSaved(dir, "shop") {
			t.Errorf("after 8 minutes, the flows are %q", got)
		}
		time.Sleep(2*time.Minute + 2*time.Second)
		if isSaved(dir, "shop") {
			t.Error("after 10 minutes, the file has the flow")
		}
		expectNoMention(t, askFlows(t, nc, q), "news")
	})
}

func TestWordsThatTheLastReleaseHasSavedAreFolded(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	last := harness.StartLastRelease(t, storeConfig(dir))
	page, shop := connectWithName(t, last, "", "page"), connectWithName(t, last, "", "shop")
	harness.Subscribe(t, page, "chat.*")
	testutil.Must(testutil.Must(jetstream.New(page)).CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Subjects: []string{"orders.>"}}))
	for i, subject := range []string{"chat.alice", "orders.alice", "nobody.alice"} {
		send(t, shop, subject, i+1)
	}
	last.Stop(t)
	if !isSaved(dir, "alice") {
		t.Skip("the last release saves no words")
	}
	nc := harness.Connect(t, harness.StartEmbedded(t, storeConfig(dir)))
	expectFlows(t, nc, flows.Send, "$G page (all other) 1; $G shop (all other) 5; $G shop chat.* 1")
	harness.WaitUntil(t, "the file has no words", func() bool { return !isSaved(dir, "alice") && isSaved(dir, "chat.*") })
}

// [I-35] [I-56]
func TestSubscribersThatHaveGoneLeaveNoNameOnDisk(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		dir := t.TempDir()
		config := storeConfig(dir) + onDisk + "\naccounts { A { users: [{user: a, password: a}] }, %s }"
		srv := harness.StartEmbedded(t, fmt.Sprintf(config, "B { users: [{user: b, password: b}] }"))
		page := connectWithName(t, srv, "a", "page")
		subscribeAndWait(t, page, "inbox.alice", "chat.*")
		subscribeAndWait(t, connectWithName(t, srv, "b", "tenant"), "removed.*")
		page.Close()
		srv.Reload(t, fmt.Sprintf(config, ""))
		time.Sleep(time.Minute)
		srv.Stop(t)
		var saved []byte
		filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
			data, _ := os.ReadFile(path)
			saved = append(saved, data...)
			return nil
		})
		for text, want := range map[string]bool{"chat.*": true, "alice": false, "removed.*": false} {
			if strings.Contains(string(saved), text) != want {
				t.Errorf("%s is on disk: %v", text, !want)
			}
		}
	})
}
