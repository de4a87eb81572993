package tracing_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// retryDetail is the detail of a duplicate that equals its original.
const retryDetail = "it has the subject and payload of the original"

const streamTraceID = "4bf92f3577b34da6a3ce929d0e0e4736"

// streamRecord is the record of a stream's drop.
type streamRecord struct {
	Subject, ID, Stream, Consumer, Detail string
	TraceID                               string `json:"trace_id"`
	Seq                                   uint64
	From                                  party
}

// streamScene is a stream on the subjects job.*, alone in its account, with a client on its leader's server.
type streamScene struct {
	t       *testing.T
	servers []harness.Server
	leader  int // index in servers
	account string
	js      jetstream.JetStream
	stream  jetstream.Stream
}

func (s *streamScene) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// connect replaces the client with one on the ith server.
func (s *streamScene) connect(i int, user string) {
	js, err := jetstream.New(harness.Connect(s.t, s.servers[i], nats.UserInfo(user, "p"), nats.Name("shop")))
	s.must(err)
	s.js = js
}

// tryPublish sends a message with an id and a trace id. Its flags ask for no trace.
func (s *streamScene) tryPublish(subject, id string, options ...jetstream.PublishOpt) error {
	m := &nats.Msg{Subject: subject, Header: nats.Header{"traceparent": {"00-" + streamTraceID + "-00f067aa0ba902b7-00"}}}
	_, err := s.js.PublishMsg(s.t.Context(), m, append(options, jetstream.WithMsgID(id), jetstream.WithRetryAttempts(40))...)
	return err
}

func (s *streamScene) publish(subject string, ids ...string) {
	s.t.Helper()
	for _, id := range ids {
		s.must(s.tryPublish(subject, id))
	}
}

func (s *streamScene) addConsumer(cfg jetstream.ConsumerConfig) jetstream.Consumer {
	s.t.Helper()
	c, err := s.stream.CreateConsumer(s.t.Context(), cfg)
	s.must(err)
	return c
}

func (s *streamScene) receive(c jetstream.Consumer) jetstream.Msg {
	s.t.Helper()
	m, err := c.Next()
	s.must(err)
	return m
}

// expireAll gives the stream a short max_age, and waits until it is empty.
func (s *streamScene) expireAll() {
	cfg := s.stream.CachedInfo().Config
	cfg.MaxAge, cfg.Duplicates = 100*time.Millisecond, 100*time.Millisecond
	_, err := s.js.UpdateStream(s.t.Context(), cfg)
	s.must(err)
	harness.WaitUntil(s.t, "the messages expire", func() bool {
		info, err := s.stream.Info(s.t.Context())
		return err == nil && info.State.Msgs == 0
	})
}

// readDrops returns the stream's drops on all servers.
func (s *streamScene) readDrops() (counts map[string]int64, records []streamRecord) {
	counts = map[string]int64{}
	for _, srv := range s.servers {
		var page struct {
			Accounts []struct {
				Dropped map[string]int64
				Last    map[string][]streamRecord
			}
		}
		harness.GetJSON(s.t, srv, "/dropz?acc="+s.account, &page)
		for _, a := range page.Accounts {
			for reason, n := range a.Dropped {
				if reason != "no_interest" && reason != "stream_no_leader" { // as while a cluster starts
					counts[reason], records = counts[reason]+n, append(records, a.Last[reason]...)
				}
			}
		}
	}
	return counts, records
}

var shop = party{"Client", "shop"}

// streamRecordCases each drop one message for the reason, or none if that is empty.
var streamRecordCases = map[string]struct {
	stream jetstream.StreamConfig
	run    func(s *streamScene)
	reason string
	want   streamRecord // of the message "a" on job.1
}{
	"no_consumer": {stream: jetstream.StreamConfig{MaxMsgs: 1}, run: func(s *streamScene) {
		s.publish("job.1", "a", "b")
		s.expireAll()
	}},
	"handled": {stream: jetstream.StreamConfig{MaxMsgs: 1}, run: func(s *streamScene) {
		c := s.addConsumer(jetstream.ConsumerConfig{Durable: "billing"})
		s.addConsumer(jetstream.ConsumerConfig{Durable: "returns", FilterSubject: "job.2"})
		for _, id := range []string{"a", "b"} {
			s.publish("job.1", id)
			s.must(s.receive(c).DoubleAck(s.t.Context()))
		}
		s.expireAll()
	}},
	"watched_bucket": {stream: jetstream.StreamConfig{Name: "KV_B", MaxMsgsPerSubject: 1}, run: func(s *streamScene) {
		s.addConsumer(jetstream.ConsumerConfig{Durable: "watcher", AckPolicy: jetstream.AckNonePolicy})
		s.publish("job.1", "a", "b")
	}},
	"purged": {run: func(s *streamScene) {
		s.addConsumer(jetstream.ConsumerConfig{Durable: "billing"})
		s.publish("job.1", "a", "b")
		s.must(s.stream.DeleteMsg(s.t.Context(), 1))
		s.must(s.stream.Purge(s.t.Context()))
	}},
	"evicted_waiting": {jetstream.StreamConfig{MaxMsgs: 1, Storage: jetstream.MemoryStorage}, func(s *streamScene) {
		done := s.addConsumer(jetstream.ConsumerConfig{Durable: "archive"})
		s.addConsumer(jetstream.ConsumerConfig{Durable: "billing"})
		s.publish("job.1", "a")
		s.must(s.receive(done).DoubleAck(s.t.Context()))
		s.publish("job.2", "b")
	}, "stream_limits", streamRecord{Seq: 1, Consumer: "billing", Detail: "max_msgs"}},
	"evicted_unacknowledged": {jetstream.StreamConfig{MaxBytes: 200}, func(s *streamScene) {
		c := s.addConsumer(jetstream.ConsumerConfig{Durable: "billing"})
		s.publish("job.1", "a")
		s.receive(c)
		s.publish("job.2", "b")
	}, "stream_limits", streamRecord{Seq: 1, Consumer: "billing", Detail: "max_bytes"}},
	"replaced": {jetstream.StreamConfig{MaxMsgsPerSubject: 1}, func(s *streamScene) {
		s.addConsumer(jetstream.ConsumerConfig{Durable: "billing"})
		s.publish("job.1", "a", "b")
	}, "stream_limits", streamRecord{Seq: 1, Consumer: "billing", Detail: "max_msgs_per_subject"}},
	"aged": {jetstream.StreamConfig{}, func(s *streamScene) {
		s.addConsumer(jetstream.ConsumerConfig{Durable: "billing"})
		s.publish("job.1", "a")
		s.expireAll()
	}, "expired", streamRecord{Seq: 1, Consumer: "billing", Detail: "max_age"}},
	"ttl": {jetstream.StreamConfig{AllowMsgTTL: true}, func(s *streamScene) {
		s.addConsumer(jetstream.ConsumerConfig{Durable: "billing"})
		s.must(s.tryPublish("job.1", "a", jetstream.WithMsgTTL(time.Second)))
	}, "expired", streamRecord{Seq: 1, Consumer: "billing", Detail: "ttl"}},
	"given_up": {jetstream.StreamConfig{MaxMsgs: 1}, func(s *streamScene) {
		c := s.addConsumer(jetstream.ConsumerConfig{Durable: "billing", MaxDeliver: 2, AckWait: 50 * time.Millisecond})
		s.publish("job.1", "a")
		s.receive(c)
		s.receive(c)
		harness.WaitUntil(s.t, "the message is given up", func() bool { counts, _ := s.readDrops(); return len(counts) > 0 })
		s.publish("job.1", "b") // which evicts it, but it is counted already
	}, "max_deliveries", streamRecord{Seq: 1, Consumer: "billing", Detail: "after 2 deliveries"}},
	"duplicate": {jetstream.StreamConfig{}, func(s *streamScene) {
		s.publish("job.1", "z", "a", "b", "a")
	}, "duplicate", streamRecord{Seq: 2, Detail: retryDetail, From: shop}},
	"refused": {jetstream.StreamConfig{}, func(s *streamScene) {
		s.must(requireRefusal(s.tryPublish("job.1", "a", jetstream.WithExpectLastSequence(7))))
	}, "stream_refused", streamRecord{Detail: `wrong last sequence: 0: its Nats-Expected-Last-Sequence is "7"`, From: shop}},
	"full": {jetstream.StreamConfig{MaxMsgs: 1, Discard: jetstream.DiscardNew}, func(s *streamScene) {
		s.publish("job.1", "z")
		s.must(requireRefusal(s.tryPublish("job.1", "a")))
	}, "stream_limits", streamRecord{Detail: "maximum messages exceeded: the stream's max_msgs is 1, and discard is new", From: shop}},
	"unwanted": {jetstream.StreamConfig{Retention: jetstream.InterestPolicy}, func(s *streamScene) {
		s.publish("job.1", "a")
	}, "stream_no_interest", streamRecord{Seq: 1, From: shop}},
	// The account's records do not name a client of another account. [I-3]
	"imported": {jetstream.StreamConfig{}, func(s *streamScene) {
		s.connect(s.leader, "stranger")
		s.publish("job.1", "a", "a")
	}, "duplicate", streamRecord{Seq: 1, Detail: retryDetail}},
	"routed": {jetstream.StreamConfig{}, func(s *streamScene) {
		s.connect((s.leader+1)%len(s.servers), s.account)
		s.publish("job.1", "a", "a")
	}, "duplicate", streamRecord{Seq: 1, Detail: retryDetail, From: shop}},
}

// startStreamServers starts servers N0, N1 and so on, with an account for each of streamRecordCases.
func startStreamServers(t *testing.T, size int) []harness.Server {
	var accounts strings.Builder
	for name := range streamRecordCases {
		fmt.Fprintf(&accounts, "%s { jetstream: enabled, users: [{user: %[1]s, password: p}], exports: [{service: \"job.*\"}] }\n", name)
	}
	config := fmt.Sprintf(`accounts { %s
		OTHER { users: [{user: stranger, password: p}], imports: [{service: {account: imported, subject: "job.*"}}] } }`, &accounts)
	return harness.StartJetStreamCluster(t, harness.JetStreamOptions{Size: size, Config: config}).Servers
}

// A removal counts as a drop only if a limit takes a message from a consumer, and once for the cluster. The record of a
// stream's drop identifies the message, and names its sender or the consumer. [I-30] [I-33]
func TestStreamDropRecords(t *testing.T) {
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " servers"), func(t *testing.T) {
			t.Parallel()
			servers := startStreamServers(t, size)
			for name, c := range streamRecordCases {
				t.Run(name, func(t *testing.T) {
					t.Parallel()
					s := &streamScene{t: t, servers: servers, account: name}
					s.createStream(c.stream)
					c.run(s)
					wantCounts, want := map[string]int64{}, []streamRecord(nil)
					x := c.want
					if c.reason != "" {
						x.Subject = "job.1"
						x.ID = "a"
						x.TraceID = streamTraceID
						x.Stream = "S"
						if name == "routed" && size > 1 {
							x.From = party{"Router", fmt.Sprint("N", (s.leader+1)%size)}
						}
						wantCounts[c.reason], want = 1, []streamRecord{x}
					}
					harness.WaitUntil(t, "the drop is recorded", func() bool {
						counts, got := s.readDrops()
						return len(counts) >= len(wantCounts) && len(got) >= len(want)
					})
					if counts, got := s.readDrops(); !maps.Equal(counts, wantCounts) || !slices.Equal(got, want) {
						t.Errorf("dropped %v with the records %+v, want %v with %+v", counts, got, wantCounts, want)
					}
				})
			}
		})
	}
}

// createStream creates the stream with a replica on each server, and connects to its leader. The default name is S.
func (s *streamScene) createStream(cfg jetstream.StreamConfig) {
	cfg.Subjects, cfg.Replicas = []string{"job.*"}, len(s.servers)
	if cfg.Name == "" {
		cfg.Name = "S"
	}
	s.connect(0, s.account)
	harness.WaitUntil(s.t, "all servers can take a replica", func() bool {
		ctx, cancel := context.WithTimeout(s.t.Context(), 5*time.Second)
		defer cancel()
		var err error
		s.stream, err = s.js.CreateStream(ctx, cfg)
		return err == nil
	})
	if len(s.servers) > 1 {
		_, err := fmt.Sscanf(s.stream.CachedInfo().Cluster.Leader, "N%d", &s.leader)
		s.must(err)
		s.connect(s.leader, s.account)
	}
}
