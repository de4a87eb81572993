package jetstream_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A stream is backed up and restored as the command line tool does it: its inboxes are all below a wildcard that it
// listens to already, and it subscribes to the chunks only after the response. [J-120]
func TestBackupAndRestore(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	ctx, js := open(t, srv)
	s := must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s.>"}}))
	const n = 500
	for i := range n {
		must[*jetstream.PubAck](t)(js.Publish(ctx, fmt.Sprint("s.", i), []byte(strings.Repeat("x", i))))
	}
	check(t, s.DeleteMsg(ctx, 7))
	must[jetstream.Consumer](t)(s.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "C", AckPolicy: jetstream.AckExplicitPolicy}))

	nc := js.Conn()
	to := nc.NewRespInbox()
	about := requestBackup(t, nc, "S", to)
	chunks := receiveChunks(t, harness.Subscribe(t, nc, to))
	check(t, js.DeleteStream(ctx, "S"))
	restore(t, nc, "S", about, chunks)

	s = must[jetstream.Stream](t)(js.Stream(ctx, "S"))
	if st := s.CachedInfo().State; st.Msgs != n-1 || st.LastSeq != n || st.Consumers != 1 || st.NumDeleted != 1 {
		t.Errorf("restored: %+v", st)
	}
	if m := must[*jetstream.RawStreamMsg](t)(s.GetMsg(ctx, n)); m.Subject != fmt.Sprint("s.", n-1) || len(m.Data) != n-1 {
		t.Errorf("the last message is %q, %d bytes", m.Subject, len(m.Data))
	}
}

// restoreRequest is the body of a restore request.
type restoreRequest struct {
	Config json.RawMessage `json:"config"`
	State  json.RawMessage `json:"state"`
}

// backup backs up a stream. It subscribes to the chunks before it sends the request, because a server waits only
// briefly for a subscriber and then sends the chunks anyway.
func backup(t *testing.T, nc *nats.Conn, stream string) (about restoreRequest, chunks [][]byte) {
	t.Helper()
	sub := harness.Subscribe(t, nc, nc.NewRespInbox())
	return requestBackup(t, nc, stream, sub.Subject), receiveChunks(t, sub)
}

func requestBackup(t *testing.T, nc *nats.Conn, stream, to string) (about restoreRequest) {
	t.Helper()
	harness.RequestJSON(t, nc, "$JS.API.STREAM.SNAPSHOT."+stream, fmt.Sprintf(`{"deliver_subject":%q,"chunk_size":1024}`, to), &about)
	return about
}

func receiveChunks(t *testing.T, sub *nats.Subscription) (chunks [][]byte) {
	t.Helper()
	for {
		chunk := harness.Next(t, sub)
		if len(chunk.Data) == 0 {
			if status := chunk.Header.Get("Status"); status != "" && status != "204" {
				t.Fatalf("the backup ended with %q", status)
			}
			return chunks
		}
		chunks = append(chunks, chunk.Data)
		if chunk.Reply != "" {
			if err := chunk.Respond(nil); err != nil {
				t.Fatalf("acknowledge on %q: %v", chunk.Reply, err)
			}
		}
	}
}

func restore(t *testing.T, nc *nats.Conn, stream string, about restoreRequest, chunks [][]byte) {
	t.Helper()
	var to struct {
		Subject string `json:"deliver_subject"`
		Error   *struct{ Description string }
	}
	harness.RequestJSON(t, nc, "$JS.API.STREAM.RESTORE."+stream, string(must[[]byte](t)(json.Marshal(about))), &to)
	if to.Error != nil {
		t.Fatal(to.Error.Description)
	}
	for _, chunk := range chunks {
		if m := must[*nats.Msg](t)(nc.Request(to.Subject, chunk, timeout)); len(m.Data) != 0 {
			t.Fatalf("a chunk gets the response %s", m.Data)
		}
	}
	var end struct {
		Error *struct{ Description string }
	}
	harness.RequestJSON(t, nc, to.Subject, "", &end)
	if end.Error != nil {
		t.Fatal(end.Error.Description)
	}
}

// A stream with three replicas that is restored gets them again, and outlives its leader. [J-120] [JC-43]
func TestRestoredStreamGetsItsReplicas(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		s.create(jetstream.StreamConfig{Name: "S", Replicas: 3}, 100)
		leader := s.leaderOf("S", 3)
		about, chunks := backup(t, s.conns[leader], "S")
		check(t, s.clients[leader].DeleteStream(t.Context(), "S"))
		restore(t, s.conns[leader], "S", about, chunks)
		s.awaitPeers("S", 3)
		s.stop(s.leaderOf("S", 3))
		s.expectMessages("S", 100)
	})
}

// A stream may be restored with fewer replicas than one of its consumers had. The consumer then inherits the stream's
// number. [J-121] [JC-33]
func TestRestoreWithFewerReplicasKeepsConsumers(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		s.create(jetstream.StreamConfig{Name: "S", Replicas: 3}, 2)
		s.expectCode(s.conns[0], "CONSUMER.CREATE.S.C", `{"stream_name":"S","config":{"durable_name":"C","num_replicas":3}}`, 0)
		about, chunks := backup(t, s.conns[s.leaderOf("S", 3)], "S")

		ctx, js := open(t, harness.StartEmbedded(t, withStreams(t)))
		about.Config = json.RawMessage(`{"name":"S","num_replicas":1}`)
		restore(t, js.Conn(), "S", about, chunks)
		if info := must[jetstream.Consumer](t)(js.Consumer(ctx, "S", "C")).CachedInfo(); info.Config.Replicas != 0 || info.NumPending != 2 {
			t.Errorf("the consumer has %d replicas and %d pending messages", info.Config.Replicas, info.NumPending)
		}
	})
}
