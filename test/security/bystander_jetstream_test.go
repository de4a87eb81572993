package security_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// numMessages is the number of messages that fill puts into a stream.
const numMessages = 20

// fill creates a stream with a replica on each server, and publishes to it.
func fill(t *testing.T, s *system, js jetstream.JetStream, config jetstream.StreamConfig) jetstream.Stream {
	t.Helper()
	config.Replicas = len(s.servers)
	stream := testutil.Must(js.CreateStream(t.Context(), config))
	for i := range numMessages {
		ack := testutil.Must(js.Publish(t.Context(), strings.Replace(config.Subjects[0], ">", fmt.Sprint(i), 1), []byte(secret(i))))
		expectEqual(t, "acknowledged sequence", ack.Sequence, i+1)
	}
	return stream
}

// expectFilled checks that a stream has the messages of fill, and no others.
func expectFilled(t *testing.T, s *system, stream jetstream.Stream) {
	t.Helper()
	harness.WaitUntil(t, "the stream has its messages", func() bool { return testutil.Must(stream.Info(t.Context())).State.Msgs >= numMessages })
	s.settle(t)
	expectEqual(t, "last sequence", testutil.Must(stream.Info(t.Context())).State.LastSeq, numMessages)
	for i := range numMessages {
		expectEqual(t, "stored message", string(testutil.Must(stream.GetMsg(t.Context(), uint64(i+1))).Data), secret(i))
	}
}

// A stream is filled, read directly, republished, and consumed by pull and push. In another account it uses subjects
// that the bystander is not denied.
func TestStreams(t *testing.T) {
	runBesideBystander(t, "", func(t *testing.T, s *system) {
		for user, prefix := range map[string]string{"app": "secret.", "other": "open."} {
			_, js := s.connect(t, 0, user)
			nc, reader := s.connect(t, 1, user)
			republished, pushed := harness.Subscribe(t, nc, prefix+"out.>"), harness.Subscribe(t, nc, prefix+"push")
			for i := range s.servers {
				from, _ := s.connect(t, i, user)
				harness.AwaitDelivery(t, from, nc, prefix+"ready")
			}
			stream := fill(t, s, js, jetstream.StreamConfig{
				Name: "S", Subjects: []string{prefix + "in.>"}, AllowDirect: true,
				RePublish: &jetstream.RePublish{Source: prefix + "in.>", Destination: prefix + "out.>"},
			})
			testutil.Must(reader.CreatePushConsumer(t.Context(), "S", jetstream.ConsumerConfig{Durable: "push", DeliverSubject: pushed.Subject}))
			pull := testutil.Must(reader.CreateConsumer(t.Context(), "S", jetstream.ConsumerConfig{Durable: "pull"}))
			for i := range numMessages {
				m := testutil.Must(pull.Next())
				expectEqual(t, "pulled", string(m.Data()), secret(i))
				testutil.Must(0, m.DoubleAck(t.Context()))
				expectEqual(t, "republished", string(harness.Next(t, republished).Data), secret(i))
				expectEqual(t, "pushed", string(harness.Next(t, pushed).Data), secret(i))
			}
			expectFilled(t, s, stream)
			harness.ExpectNothing(t, nc, republished)
			expectEqual(t, "unacknowledged pushes", testutil.Must(stream.PushConsumer(t.Context(), "push")).CachedInfo().NumAckPending, numMessages)
		}
	})
}

func TestMirrorsAndSources(t *testing.T) {
	runBesideBystander(t, "", func(t *testing.T, s *system) {
		_, js := s.connect(t, 0, "app")
		origin := fill(t, s, js, jetstream.StreamConfig{Name: "S", Subjects: []string{"secret.>"}})
		mirror := testutil.Must(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "M", Mirror: &jetstream.StreamSource{Name: "S"}}))
		sourced := testutil.Must(js.CreateStream(t.Context(),
			jetstream.StreamConfig{Name: "T", Sources: []*jetstream.StreamSource{{Name: "M"}}, Replicas: len(s.servers)}))
		for _, stream := range []jetstream.Stream{mirror, sourced, origin} {
			expectFilled(t, s, stream)
		}
	})
}

func TestBuckets(t *testing.T) {
	runBesideBystander(t, "", func(t *testing.T, s *system) {
		_, js := s.connect(t, 0, "app")
		kv := testutil.Must(js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "B", History: 10, Replicas: len(s.servers)}))
		revision := testutil.Must(kv.Create(t.Context(), "key", []byte(secret(1))))
		watcher := testutil.Must(kv.WatchAll(t.Context()))
		expectEqual(t, "first value", string(harness.Receive(t, "a value", watcher.Updates()).Value()), secret(1))
		harness.Receive(t, "the end of the initial values", watcher.Updates())
		s.settle(t)
		expectEqual(t, "revision", testutil.Must(kv.Update(t.Context(), "key", []byte(secret(2)), revision)), 2)
		expectEqual(t, "update", string(harness.Receive(t, "an update", watcher.Updates()).Value()), secret(2))
		expectEqual(t, "value", string(testutil.Must(kv.Get(t.Context(), "key")).Value()), secret(2))

		objects := testutil.Must(js.CreateObjectStore(t.Context(), jetstream.ObjectStoreConfig{Bucket: "O", Replicas: len(s.servers)}))
		content := strings.Repeat(secret(3), 20_000) // several chunks
		testutil.Must(objects.PutString(t.Context(), "file", content))
		s.settle(t)
		expectEqual(t, "object", testutil.Must(objects.GetString(t.Context(), "file")), content)
		expectEqual(t, "keys", testutil.Must(kv.Keys(t.Context())), "[key]")
	})
}

// A backup has the whole stream in few messages, and a restore takes it on a subject that the server chooses.
func TestBackups(t *testing.T) {
	runBesideBystander(t, "", func(t *testing.T, s *system) {
		nc, js := s.connect(t, 1, "app")
		fill(t, s, js, jetstream.StreamConfig{Name: "S", Subjects: []string{"secret.>"}})
		sub := harness.Subscribe(t, nc, nats.NewInbox())
		var about struct {
			Config json.RawMessage `json:"config"`
			State  json.RawMessage `json:"state"`
		}
		harness.RequestJSON(t, nc, "$JS.API.STREAM.SNAPSHOT.S", fmt.Sprintf(`{"deliver_subject":%q,"chunk_size":1024}`, sub.Subject), &about)
		var chunks []string
		for m := harness.Next(t, sub); len(m.Data) > 0; m = harness.Next(t, sub) {
			chunks = append(chunks, string(m.Data))
			_ = m.Respond(nil) // not every chunk asks for a response
		}
		testutil.Must(0, js.DeleteStream(t.Context(), "S"))

		var upload struct {
			Subject string `json:"deliver_subject"`
		}
		harness.RequestJSON(t, nc, "$JS.API.STREAM.RESTORE.S", string(testutil.Must(json.Marshal(about))), &upload)
		for _, chunk := range chunks {
			expectEqual(t, "response to a chunk", string(harness.Request(t, nc, upload.Subject, chunk).Data), "")
		}
		var end struct{ Error any }
		harness.RequestJSON(t, nc, upload.Subject, "", &end)
		expectEqual(t, "error of the restore", end.Error, nil)
		expectFilled(t, s, testutil.Must(js.Stream(t.Context(), "S")))
	})
}
