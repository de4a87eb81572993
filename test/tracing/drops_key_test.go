package tracing_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// numKeyedConsumers is how many consumers storeSubjects creates.
const numKeyedConsumers = 10

// storeSubjects puts "canary" into the subjects, filters and ids of a stream, of each kind of consumer, and of drops.
func storeSubjects(t *testing.T, nc *nats.Conn, replicas int) {
	t.Helper()
	js := testutil.Must(jetstream.New(nc))
	config := jetstream.StreamConfig{
		Name: "S", Subjects: []string{"canary.>"}, Replicas: replicas, RePublish: &jetstream.RePublish{Source: ">", Destination: "out.canary.>"},
	}
	harness.WaitUntil(t, "the stream is created", func() bool {
		_, err := js.CreateStream(t.Context(), config)
		return err == nil
	})
	config.Subjects = append(config.Subjects, "more.canary") // so that the file has two generations
	s := testutil.Must(js.UpdateStream(t.Context(), config))
	var creators sync.WaitGroup // those that are created together may share a file
	for i := range numKeyedConsumers {
		c := jetstream.ConsumerConfig{Durable: fmt.Sprint("c", i), FilterSubject: "canary.key"}
		if i == 0 {
			c = jetstream.ConsumerConfig{FilterSubject: "canary.key", InactiveThreshold: time.Minute}
		}
		creators.Go(func() {
			if _, err := s.CreateConsumer(t.Context(), c); err != nil {
				t.Error(err)
			}
		})
	}
	creators.Wait()
	for range 2 {
		testutil.Must(js.PublishMsg(t.Context(), newMsg("canary.key", "canary-id")))
	}
	js.Publish(t.Context(), "canary.key", nil, jetstream.WithExpectLastMsgID("other"))
}

// expectSubjectsStored checks that all of storeSubjects is there.
func expectSubjectsStored(t *testing.T, nc *nats.Conn) {
	t.Helper()
	var s jetstream.Stream
	harness.WaitUntil(t, "the stream is served", func() bool {
		s, _ = testutil.Must(jetstream.New(nc)).Stream(t.Context(), "S")
		return s != nil
	})
	if m := testutil.Must(s.GetMsg(t.Context(), 1)); m.Subject != "canary.key" || len(s.CachedInfo().Config.Subjects) != 2 {
		t.Errorf("the stream has %+v and %+v", m, s.CachedInfo().Config)
	}
	n := 0
	for c := range s.ListConsumers(t.Context()).Info() {
		if c.Config.FilterSubject == "canary.key" && c.NumPending == 1 {
			n++
		}
	}
	if n != numKeyedConsumers {
		t.Errorf("%d consumers are intact, want %d", n, numKeyedConsumers)
	}
}

// [J-127]
func TestKeyHidesSubjectsInAllFiles(t *testing.T) {
	t.Parallel()
	cluster := harness.StartJetStreamCluster(t, harness.JetStreamOptions{JetStream: "key: k"})
	servers, dir := cluster.Servers, cluster.Root
	nc := harness.Connect(t, servers[0])
	storeSubjects(t, nc, 3)
	expectSubjectsStored(t, nc)
	for _, srv := range servers {
		if files := listFilesWith(dir, "canary"); files != nil {
			t.Errorf("a subject is readable in %v", files)
		}
		srv.Stop(t)
	}
	if files := listFilesWith(dir, "canary"); files != nil {
		t.Errorf("after the stop, a subject is readable in %v", files)
	}
}

// Configurations without encryption are also what releases before 0.7.0 have written with a key. [J-127]
func TestNewKeyEncryptsWhatIsStored(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	start := func(keys string) harness.Server {
		return harness.StartEmbedded(t, fmt.Sprintf("jetstream { store_dir: %q, %s }", dir, keys))
	}
	srv := start("")
	storeSubjects(t, harness.Connect(t, srv), 1)
	srv.Stop(t)

	srv = start("key: one")
	expectSubjectsStored(t, harness.Connect(t, srv))
	awaitNoFileWith(t, dir, "canary")
	srv.Stop(t)

	srv = start("key: wrong")
	if _, err := testutil.Must(jetstream.New(harness.Connect(t, srv))).Stream(t.Context(), "S"); err == nil || !strings.Contains(err.Error(), "offline") {
		t.Errorf("with another key: %v, want that the stream is offline", err)
	}
	srv.Stop(t)
	expectSubjectsStored(t, harness.Connect(t, start("key: two, prev_key: one")))
}
