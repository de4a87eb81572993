package jetstream_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// moveLeader has another server lead a stream with three replicas, and waits until all clients reach it.
func (s *jsCluster) moveLeader(name string) {
	s.t.Helper()
	old := s.awaitPeers(name, 3)[0]
	s.expectCode(s.conns[0], "STREAM.LEADER.STEPDOWN."+name, "", 0)
	s.await("another leader than "+old, func() error {
		if s.awaitPeers(name, 3)[0] == old {
			return errors.New("it still leads")
		}
		return nil
	})
	s.leaderOf(name, 3)
}

// A push consumer continues by itself under the next leader, with the next sequences. [JC-53]
func TestPushConsumerThroughAStepDown(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		st := s.create(jetstream.StreamConfig{Name: "S", Replicas: 3}, 0)
		deliveries := harness.Subscribe(t, s.conns[0], "deliver")
		config := jetstream.ConsumerConfig{Durable: "C", DeliverSubject: "deliver", AckPolicy: jetstream.AckExplicitPolicy}
		must[jetstream.PushConsumer](t)(st.CreatePushConsumer(t.Context(), config))
		for seq := uint64(1); seq <= 3; seq++ {
			if seq > 1 {
				s.moveLeader("S")
			}
			must[*jetstream.PubAck](t)(s.clients[0].Publish(t.Context(), "S", nil))
			m := harness.Next(t, deliveries)
			if got := must[*nats.MsgMetadata](t)(m.Metadata()); got.Sequence.Stream != seq || got.Sequence.Consumer != seq || got.NumDelivered != 1 {
				t.Fatalf("delivery %d is %+v", seq, got)
			}
			s.await("a confirmed acknowledgement", func() error {
				_, err := s.conns[0].Request(m.Reply, nil, time.Second)
				return err
			})
		}
	})
}

// An acknowledged message is removed from all replicas, and the next leader continues with the following one. [JC-54]
func TestAcknowledgedMessageLeavesAllReplicas(t *testing.T) {
	for _, retention := range []jetstream.RetentionPolicy{jetstream.WorkQueuePolicy, jetstream.InterestPolicy} {
		t.Run(retention.String(), func(t *testing.T) {
			harness.Simulate(t, func(t *testing.T) {
				s := startCluster(t, 3, 0)
				st := s.create(jetstream.StreamConfig{Name: "S", Replicas: 3, Retention: retention}, 0)
				must[jetstream.Consumer](t)(st.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "C", AckPolicy: jetstream.AckExplicitPolicy}))
				for range 3 {
					must[*jetstream.PubAck](t)(s.clients[0].Publish(t.Context(), "S", nil))
				}
				s.takeNext("S", "C", 1)
				s.moveLeader("S")
				s.takeNext("S", "C", 2)
				for i := range s.servers {
					harness.WaitUntil(t, fmt.Sprintf("N%d has one message left", i+1), func() bool { return s.readJsz(i).Messages == 1 })
				}
			})
		})
	}
}

// A new consumer counts all that was acknowledged, whatever server its client is on. [JC-58]
func TestNewConsumerCountsExactly(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		st := s.create(jetstream.StreamConfig{Name: "S", Replicas: 3}, 0)
		for round := range 6 {
			check(t, st.Purge(t.Context()))
			for range round + 1 {
				must[*jetstream.PubAck](t)(s.clients[0].Publish(t.Context(), "S", nil))
			}
			c := must[jetstream.Consumer](t)(s.clients[round%3].CreateConsumer(t.Context(), "S", jetstream.ConsumerConfig{}))
			if got := c.CachedInfo().NumPending; got != uint64(round+1) {
				t.Errorf("%d messages are pending of %d", got, round+1)
			}
		}
	})
}

// Clients on all servers change a key in turn. Only an update with the last revision succeeds, and a watcher sees
// every value in order. [JC-84]
func TestBucketWithThreeReplicas(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		const revisions = 9
		s := startCluster(t, 3, 0)
		s.create(jetstream.StreamConfig{Name: "S", Replicas: 3}, 0) // all servers are known then
		ctx := t.Context()
		first := must[jetstream.KeyValue](t)(s.clients[0].CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "B", Replicas: 3, History: revisions}))
		s.leaderOf("KV_B", 3)
		watcher := must[jetstream.KeyWatcher](t)(first.WatchAll(ctx, jetstream.UpdatesOnly()))
		for last := range uint64(revisions) {
			kv := must[jetstream.KeyValue](t)(s.clients[last%3].KeyValue(ctx, "B"))
			if last > 0 {
				if _, err := kv.Update(ctx, "key", nil, last-1); !isError(err, 10071) {
					t.Errorf("an update of revision %d after %d: %v", last-1, last, err)
				}
			}
			must[uint64](t)(kv.Update(ctx, "key", nil, last))
		}
		for want := uint64(1); want <= revisions; want++ {
			if got := harness.Receive(t, "the next value", watcher.Updates()).Revision(); got != want {
				t.Fatalf("the watcher sees revision %d, want %d", got, want)
			}
		}
	})
}

// The tags of a server count as soon as it has joined. [JC-9] [JC-30]
func TestTagsOfANewServer(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 2, 0)
		s.expectCode(s.conns[0], "STREAM.CREATE.S", `{"name":"S","placement":{"tags":["ssd"]}}`, 10005)
		s.extraConfig = `server_tags: ["SSD"]`
		s.addServer()
		s.create(jetstream.StreamConfig{Name: "S", Placement: &jetstream.Placement{Tags: []string{"ssd"}}}, 1)
		if on := s.awaitPeers("S", 1); on[0] != "N3" {
			t.Errorf("the stream is on %s", on[0])
		}
	})
}
