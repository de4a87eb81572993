package tracing_test

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// listFilesWith returns the files under dir that have a text. Their servers may be running.
func listFilesWith(dir, text string) (files []string) {
	filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
		if b, _ := os.ReadFile(path); bytes.Contains(b, []byte(text)) {
			files = append(files, strings.TrimPrefix(path, dir))
		}
		return nil
	})
	return files
}

// awaitNoFileWith waits until no file under dir has a text.
func awaitNoFileWith(t *testing.T, dir, text string) {
	t.Helper()
	var files []string
	defer func() {
		if files != nil {
			t.Logf("%s is still in %v", text, files)
		}
	}()
	harness.WaitUpTo(t, 20*time.Second, "no file has "+text, func() bool {
		files = listFilesWith(dir, text)
		return files == nil
	})
}

const janeSubject, janeID = "users.jane.signup", "signup-jane@example.com"

// storeJane creates the stream USERS, whose message 2 is Jane's. Each message leaves records, and hers leaves her id in
// the error of another.
func storeJane(t *testing.T, nc *nats.Conn, replicas int) {
	t.Helper()
	js := testutil.Must(jetstream.New(nc))
	harness.WaitUntil(t, "the stream is created", func() bool {
		_, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "USERS", Subjects: []string{"users.>"}, Replicas: replicas})
		return err == nil
	})
	joe := newMsg("users.joe.signup", "joe")
	joe.Data = make([]byte, 8<<10) // so that no compaction is worth it, which would write a checkpoint anyway
	for _, m := range []*nats.Msg{joe, newMsg(janeSubject, janeID)} {
		testutil.Must(js.PublishMsg(t.Context(), m))
		testutil.Must(js.PublishMsg(t.Context(), m))
	}
	js.Publish(t.Context(), janeSubject, nil, jetstream.WithExpectLastSequence(9))
	js.Publish(t.Context(), "users.other", nil, jetstream.WithExpectLastMsgID("other"))
}

func eraseJane(t *testing.T, nc *nats.Conn) {
	t.Helper()
	harness.WaitUntil(t, "the message is erased", func() bool {
		response, err := nc.Request("$JS.API.STREAM.MSG.DELETE.USERS", []byte(`{"seq":2}`), 5*time.Second)
		return err == nil && bytes.Contains(response.Data, []byte(`"success":true`))
	})
}

// expectJaneForgotten checks that no search finds Jane, and that Joe's record is still there.
func expectJaneForgotten(t *testing.T, nc *nats.Conn) {
	t.Helper()
	var answer string
	harness.WaitUntil(t, "no search finds the erased message", func() bool {
		answer = string(harness.Request(t, nc, findSubject, "{}").Data)
		return !strings.Contains(answer, "jane")
	})
	if !strings.Contains(answer, "users.joe.signup") {
		t.Errorf("the record of another message is gone: %s", answer)
	}
	if response, err := nc.Request("$JS.API.STREAM.EXPLAIN.USERS", nil, 5*time.Second); err == nil && bytes.Contains(response.Data, []byte("jane")) {
		t.Errorf("explain shows the erased message: %s", response.Data)
	}
}

// The first restart puts the message into the checkpoint, and into the files of ids and outcomes. [I-46] [J-14]
func TestErasureLeavesNoTrace(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	config := fmt.Sprintf("jetstream { store_dir: %q }\ntrace { sample: [{account: A, subject: \"users.>\", rate: 100}] }\n", dir) + tenantAccounts(true)
	srv := harness.StartEmbedded(t, config)
	storeJane(t, connectAs(t, srv, "a"), 1)
	harness.WaitUntil(t, "the watch has a result", func() bool { return len(searchDropz(t, srv, "watched=true&subject="+janeSubject).Items) > 0 })
	srv.Stop(t)
	srv = harness.StartEmbedded(t, config)
	a := connectAs(t, srv, "a")
	eraseJane(t, a)
	expectJaneForgotten(t, a)
	awaitNoFileWith(t, dir, "jane")

	srv.Stop(t)
	srv = harness.StartEmbedded(t, config)
	a = connectAs(t, srv, "a")
	expectJaneForgotten(t, a)
	js := testutil.Must(jetstream.New(a))
	if _, err := js.Publish(t.Context(), "users.next", nil, jetstream.WithExpectLastMsgID(janeID)); err != nil {
		t.Errorf("the erased message is not the last one: %v", err)
	}
	if ack := testutil.Must(js.PublishMsg(t.Context(), newMsg(janeSubject, janeID))); !ack.Duplicate {
		t.Error("a retry has stored the erased message again")
	}
	if got := find(t, a, drops.Query{ID: janeID}); len(got.Drops) != 1 {
		t.Errorf("a drop after the erasure has the records %v", got.Drops)
	}
}

// [I-46]
func TestErasureOutlastsKill(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	config := fmt.Sprintf("jetstream { store_dir: %q }\n", dir) + tenantAccounts(true)
	srv := harness.Start(t, config)
	storeJane(t, connectAs(t, srv, "a"), 1)
	srv.Stop(t)
	srv = harness.StartBinary(t, config)
	eraseJane(t, connectAs(t, srv, "a"))
	harness.Kill(t, srv)
	expectJaneForgotten(t, connectAs(t, harness.Start(t, config), "a"))
	awaitNoFileWith(t, dir, "jane")
}

// Three servers have a replica, of which one is away. Another cluster has records too. [I-46]
func TestErasureReachesAllServers(t *testing.T) {
	t.Parallel()
	east, west := harness.FreeAddr(t), harness.FreeAddr(t)
	gateway := func(name, listen string) string {
		return fmt.Sprintf("gateway { name: %s, listen: %q, gateways: [{name: C, url: \"nats://%s\"}, {name: WEST, url: \"nats://%s\"}] }\n",
			name, listen, east, west)
	}
	listens := []string{east, "127.0.0.1:-1", "127.0.0.1:-1"}
	cluster := harness.NewJetStreamCluster(t, harness.JetStreamOptions{
		Config: tenantAccounts(true), ConfigOf: func(i int) string { return gateway("C", listens[i]) },
	})
	servers, dir := cluster.Servers, cluster.Root
	for i := range servers {
		cluster.Start(i)
	}
	far := harness.StartEmbedded(t, fmt.Sprintf("server_name: FAR\nstore_dir: %q\n", filepath.Join(dir, "far"))+tenantAccounts(true)+gateway("WEST", west))
	harness.AwaitHealthy(t, servers...)
	for _, srv := range append(servers, far) {
		nc := connectAs(t, srv, "a")
		harness.PublishMsg(t, nc, newMsg("typo.jane", janeID))
		harness.Flush(t, nc)
	}
	a := connectAs(t, servers[0], "a")
	storeJane(t, a, 3)
	harness.WaitUntil(t, "the far server is searched", func() bool { return strings.Contains(summarize(find(t, a, drops.Query{ID: janeID})), "FAR:typo.jane") })
	servers[2].Stop(t)
	eraseJane(t, a)
	cluster.Start(2)
	harness.AwaitHealthy(t, servers[2])
	awaitNoFileWith(t, dir, "jane")
	expectJaneForgotten(t, a)
}

// The replica that is away has saved why the message was terminated. The others compact their logs, so it catches up
// from a snapshot. [I-46]
func TestErasureReachesReplicaBySnapshot(t *testing.T) {
	t.Parallel()
	cluster := harness.NewJetStreamCluster(t, harness.JetStreamOptions{Config: tenantAccounts(true)})
	for i := range cluster.Servers {
		cluster.Start(i)
	}
	harness.AwaitHealthy(t, cluster.Servers...)
	a := connectAs(t, cluster.Servers[0], "a")
	storeJane(t, a, 3)
	js := testutil.Must(jetstream.New(a))
	c := testutil.Must(js.CreateConsumer(t.Context(), "USERS", jetstream.ConsumerConfig{Durable: "C", DeliverPolicy: jetstream.DeliverLastPolicy}))
	harness.Request(t, a, testutil.Must(c.Next()).Reply(), "+TERM jane is too young")
	awayDir := string(filepath.Separator) + "2"
	harness.WaitUntil(t, "the log has the reason", func() bool { return listFilesWith(cluster.Root+awayDir, "too young") != nil })
	harness.Request(t, a, "$JS.API.STREAM.MSG.DELETE.USERS", `{"seq":1}`) // an erasure makes each replica save
	harness.WaitUpTo(t, 20*time.Second, "the replica has saved the reason", func() bool {
		return slices.ContainsFunc(listFilesWith(cluster.Root+awayDir, "too young"), func(path string) bool { return strings.Contains(path, "outcomes") })
	})
	cluster.Servers[2].Stop(t)
	eraseJane(t, a)
	harness.WaitUpTo(t, 20*time.Second, "only the stopped server has the message", func() bool {
		return !slices.ContainsFunc(listFilesWith(cluster.Root, "jane"), func(path string) bool { return !strings.HasPrefix(path, awayDir) })
	})
	cluster.Start(2)
	awaitNoFileWith(t, cluster.Root, "jane")
}

// A server without JetStream learns of a purge too, also if it was away, and no file keeps the records. [I-35]
func TestPurgeErasesHistoryWithoutJetStream(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	first := harness.StartEmbedded(t, fmt.Sprintf("server_name: JS\njetstream { store_dir: %q, cluster_size: 1 }\n", filepath.Join(dir, "js"))+
		tenantAccounts(true)+harness.Cluster{}.String())
	start := func(name string) harness.Server {
		config := fmt.Sprintf("server_name: %s\nstore_dir: %q\n", name, filepath.Join(dir, name))
		return harness.StartEmbedded(t, config+tenantAccounts(true)+harness.Cluster{}.WithRoutesTo(first).String())
	}
	present, away := start("PRESENT"), start("AWAY")
	for _, srv := range []harness.Server{first, present, away} {
		dropAs(t, srv, "a", "former.tenant")
		dropAs(t, srv, "b", "other")
		nc := connectAs(t, srv, "a")
		harness.Subscribe(t, nc, "former.subscriber.*")
		nc.Close()
	}
	harness.WaitUntil(t, "each disk has the subscriber", func() bool { return len(listFilesWith(dir, "former.subscriber")) >= 3 })
	away.Stop(t)
	sys := connectAs(t, first, "sys")
	harness.WaitUntil(t, "the purge is accepted", func() bool {
		var resp struct{ Initiated bool }
		harness.RequestJSON(t, sys, "$JS.API.ACCOUNT.PURGE.A", "", &resp)
		return resp.Initiated
	})
	start("AWAY")
	awaitNoFileWith(t, dir, "former.")
	awaitAnswer(t, connectAs(t, first, "a"), drops.Query{ID: "x"}, "[] [AWAY JS PRESENT] []")
	awaitAnswer(t, connectAs(t, first, "b"), drops.Query{ID: "x"}, "[AWAY:other JS:other PRESENT:other] [AWAY JS PRESENT] []")
}
