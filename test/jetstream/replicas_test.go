package jetstream_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// leaderOf waits until a stream has the given number of current replicas, and returns the index of its leader.
func (s *jsCluster) leaderOf(name string, replicas int) (leader int) {
	s.t.Helper()
	s.await("a leader of "+name, func() error {
		for _, js := range s.clients {
			if js == nil {
				continue
			}
			st, err := js.Stream(s.t.Context(), name)
			if err != nil {
				return err
			}
			c := st.CachedInfo().Cluster
			current := 1
			for _, r := range c.Replicas {
				if r.Current || (s.isBusy && !r.Offline) {
					current++
				}
			}
			if c.Leader == "" || current != replicas {
				return fmt.Errorf("it is on %+v", c)
			}
			leader = int(c.Leader[1] - '1')
		}
		return nil
	})
	return leader
}

// stop closes a server's client and stops the server.
func (s *jsCluster) stop(i int) {
	s.t.Helper()
	s.conns[i].Close()
	s.clients[i] = nil
	s.servers[i].Stop(s.t)
}

// An R3 stream accepts messages from clients on every server, and stays available when its leader stops: every
// acknowledged message is there, also for its consumers. [JC-10] [JC-43] [JC-44]
func TestStreamWithThreeReplicas(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		ctx := t.Context()
		cfg := jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}, Replicas: 3, AllowDirect: true}
		st, err := s.clients[1].CreateStream(ctx, cfg)
		if err != nil {
			t.Fatal(err)
		}
		if c := st.CachedInfo().Cluster; c == nil || c.Leader == "" || len(c.Replicas) != 2 {
			t.Errorf("the new stream is on %+v", c)
		}
		var page struct {
			HAAssets int `json:"ha_assets"`
		}
		harness.GetJSON(t, s.servers[0], "/jsz", &page)
		if page.HAAssets != 2 {
			t.Errorf("a server has %d Raft groups, want the meta group and one stream", page.HAAssets)
		}
		publish := func(from, to int) {
			t.Helper()
			for n := from; n < to; n++ {
				js := s.clients[n%3]
				if js == nil {
					js = s.clients[(n+1)%3]
				}
				ack, err := js.Publish(ctx, fmt.Sprint("orders.", n), []byte("text"), jetstream.WithMsgID(fmt.Sprint(n)))
				if err != nil || ack.Sequence != uint64(n+1) {
					t.Fatalf("message %d: %+v, %v", n, ack, err)
				}
			}
		}
		publish(0, 30)
		if _, err := st.CreateConsumer(ctx,
			jetstream.ConsumerConfig{Durable: "PACK", AckPolicy: jetstream.AckExplicitPolicy, AckWait: time.Minute}); err != nil {
			t.Fatal(err)
		}
		for i, srv := range s.servers {
			s.await("a consumer on each server", func() error {
				var page struct{ Consumers int }
				harness.GetJSON(t, srv, "/jsz", &page)
				if page.Consumers != 1 {
					return fmt.Errorf("/jsz of N%d counts %d", i+1, page.Consumers)
				}
				return nil
			})
		}
		consume := func(js jetstream.JetStream, n int) (got []uint64) {
			t.Helper()
			c, err := js.Consumer(ctx, "ORDERS", "PACK")
			if err != nil {
				t.Fatal(err)
			}
			batch, err := c.Fetch(n, jetstream.FetchMaxWait(5*time.Second))
			if err != nil {
				t.Fatal(err)
			}
			for m := range batch.Messages() {
				meta, _ := m.Metadata()
				if err := m.DoubleAck(ctx); err != nil {
					t.Fatal(err)
				}
				got = append(got, meta.Sequence.Stream)
			}
			return got
		}
		if got := consume(s.clients[2], 3); !slices.Equal(got, []uint64{1, 2, 3}) {
			t.Errorf("the consumer gets %d", got)
		}

		first := s.leaderOf("ORDERS", 3)
		s.stop(first)
		other := s.clients[(first+1)%3]
		publish(30, 60)
		if ack, err := other.Publish(ctx, "orders.7", []byte("text"), jetstream.WithMsgID("7")); err != nil || !ack.Duplicate || ack.Sequence != 8 {
			t.Errorf("a message that was stored before gets the response %+v, %v", ack, err)
		}
		if got := consume(other, 3); !slices.Equal(got, []uint64{4, 5, 6}) {
			t.Errorf("the consumer continues with %d", got)
		}

		s.start(first)
		if now := s.leaderOf("ORDERS", 3); now == first {
			t.Errorf("N%d leads again as soon as it is back", first+1)
		}
		for i, js := range s.clients {
			st, err := js.Stream(ctx, "ORDERS")
			if err != nil || st.CachedInfo().State.Msgs != 60 {
				t.Errorf("N%d knows of %+v, %v", i+1, st.CachedInfo().State, err)
			}
		}
		cfg.MaxMsgs = 10
		if _, err := s.clients[first].UpdateStream(ctx, cfg); err != nil {
			t.Errorf("update: %v", err)
		}
		s.stop(s.leaderOf("ORDERS", 3))
		for _, js := range s.clients {
			if js == nil {
				continue
			}
			st, err := js.Stream(ctx, "ORDERS")
			if err != nil || st.CachedInfo().State.Msgs != 10 || st.CachedInfo().Config.MaxMsgs != 10 {
				t.Errorf("after an update and another leader it is %+v, %v", st.CachedInfo(), err)
			}
			if err := js.DeleteStream(ctx, "ORDERS"); err != nil {
				t.Errorf("delete: %v", err)
			}
			break
		}
	})
}

// Two servers have the same stream on disk, as after an old cluster: one serves it, and the other leaves its files
// untouched. When the stream is scaled up, that server gets an identical replica.
func TestStreamThatTwoServersHave(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := &jsCluster{
			t: t, servers: make([]harness.Server, 2), dirs: []string{t.TempDir(), t.TempDir()},
			clients: make([]jetstream.JetStream, 2), conns: make([]*nats.Conn, 2), alone: true,
		}
		ctx := t.Context()
		s.start(0)
		if _, err := s.clients[0].CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}}); err != nil {
			t.Fatal(err)
		}
		for n := range 5 {
			if n == 3 { // the first one's replica is two messages longer
				s.stop(0)
				if err := os.CopyFS(s.dirs[1], os.DirFS(s.dirs[0])); err != nil {
					t.Fatal(err)
				}
				s.servers[0] = nil
				s.start(0)
			}
			if _, err := s.clients[0].Publish(ctx, "s", []byte("text")); err != nil {
				t.Fatal(err)
			}
		}
		s.stop(0)
		s.alone, s.servers[0] = false, nil
		s.start(0)
		s.start(1)
		var st jetstream.Stream
		s.await("one server has the stream", func() (err error) {
			st, err = s.clients[1].Stream(ctx, "S")
			return err
		})
		before := st.CachedInfo().State.Msgs
		if _, err := s.clients[1].UpdateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}, Replicas: 2}); err != nil {
			t.Fatal(err)
		}
		s.leaderOf("S", 2)
		if ack, err := s.clients[1].Publish(ctx, "s", []byte("more")); err != nil || ack.Sequence != before+1 {
			t.Errorf("behind %d messages: %+v, %v", before, ack, err)
		}
		quarantined := 0
		for _, dir := range s.dirs {
			found, _ := filepath.Glob(filepath.Join(dir, "jetstream", "A", "S.aside-*"))
			quarantined += len(found)
		}
		if quarantined != 1 {
			t.Errorf("%d replicas are quarantined", quarantined)
		}
	})
}

// A message that was delivered just before a step-down and is still unacknowledged is not redelivered: the next leader
// knows of the delivery. [JC-40]
func TestDeliveriesBeforeAStepDown(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		ctx := t.Context()
		st, err := s.clients[0].CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}, Replicas: 3})
		if err != nil {
			t.Fatal(err)
		}
		c, err := st.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "C", AckPolicy: jetstream.AckExplicitPolicy, AckWait: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		for round := range uint64(5) {
			first := s.leaderOf("S", 3)
			for range 2 {
				if _, err := s.clients[0].Publish(ctx, "s", nil); err != nil {
					t.Fatal(err)
				}
			}
			if m, err := c.Next(); err != nil || s.sequenceOf(m) != 2*round+1 {
				t.Fatalf("round %d begins with %v, %v", round, m, err)
			}
			if _, err := s.conns[0].Request("$JS.API.STREAM.LEADER.STEPDOWN.S", nil, 5*time.Second); err != nil {
				t.Fatal(err)
			}
			s.await("another leader", func() error {
				if s.leaderOf("S", 3) == first {
					return errors.New("it is still the same")
				}
				return nil
			})
			// The stream info and the new leader's interest in pulls travel on different route connections.
			var m jetstream.Msg
			s.await("the consumer takes pulls", func() error {
				m, err = c.Next()
				if errors.Is(err, nats.ErrNoResponders) {
					return err
				}
				return nil
			})
			if err != nil || s.sequenceOf(m) != 2*round+2 {
				t.Fatalf("after the step-down of round %d comes %v, %v", round, m, err)
			}
		}
	})
}

// sequenceOf returns the stream sequence of a message.
func (s *jsCluster) sequenceOf(m jetstream.Msg) uint64 {
	s.t.Helper()
	meta, err := m.Metadata()
	if err != nil {
		s.t.Fatal(err)
	}
	return meta.Sequence.Stream
}

// A server is killed after bootstrapping the Raft group of a new stream but before recording that. It continues with
// its replica, and neither waits to lead it nor refuses publishes.
func TestReplicaThatDoesNotKnowItsGroup(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		ctx := t.Context()
		st, err := s.clients[0].CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}, Replicas: 3})
		if err != nil {
			t.Fatal(err)
		}
		maker := int(st.CachedInfo().Cluster.Leader[1] - '1')
		s.leaderOf("S", 3)
		s.stop(maker)
		meta := s.metaOf(maker, "S")
		if meta.Group == "" {
			t.Fatal("its directory names no group")
		}
		meta.Group = ""
		text, err := json.Marshal(&meta)
		if err != nil {
			t.Fatal(err)
		}
		if err := metafile.Write(vfs.OS{}, s.streamDir(maker, "S"), layout.StreamFile, text); err != nil {
			t.Fatal(err)
		}
		s.start(maker)
		s.leaderOf("S", 3)
		for n := range 20 {
			if ack, err := s.clients[maker].Publish(ctx, "s", []byte("text")); err != nil || ack.Sequence != uint64(n+1) {
				t.Fatalf("message %d: %+v, %v", n, ack, err)
			}
		}
	})
}

func (s *jsCluster) streamDir(server int, stream string) string {
	return filepath.Join(s.dirs[server], "jetstream", "A", stream)
}

// metaOf returns what a server has on disk about a stream.
func (s *jsCluster) metaOf(server int, stream string) (meta layout.StreamFileMeta) {
	s.t.Helper()
	m, err := metafile.Read(vfs.OS{}, s.streamDir(server, stream), layout.StreamFile)
	if err == nil {
		err = json.Unmarshal(m.Data, &meta)
	}
	if err != nil {
		s.t.Fatal(err)
	}
	return meta
}

// Streams that are scaled down to one replica keep all their messages and accept more, whichever server keeps them.
func TestScaleDownToOneReplica(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		ctx := t.Context()
		for n := range 3 {
			name := fmt.Sprint("S", n)
			cfg := jetstream.StreamConfig{Name: name, Subjects: []string{name}, Replicas: 3}
			if _, err := s.clients[0].CreateStream(ctx, cfg); err != nil {
				t.Fatal(err)
			}
			s.leaderOf(name, 3)
			for range 20 {
				if _, err := s.clients[0].Publish(ctx, name, []byte("text")); err != nil {
					t.Fatal(err)
				}
			}
			cfg.Replicas = 1
			if _, err := s.clients[0].UpdateStream(ctx, cfg); err != nil {
				t.Fatal(err)
			}
			s.await("one replica of "+name, func() error {
				leader := s.leaderOf(name, 1)
				if g := s.metaOf(leader, name).Group; g != "" {
					return fmt.Errorf("it belongs to group %s", g)
				}
				ack, err := s.clients[0].Publish(ctx, name, []byte("text"), jetstream.WithMsgID("last"))
				if err == nil && ack.Sequence != 21 {
					t.Fatalf("the next message is %d", ack.Sequence)
				}
				return err
			})
		}
	})
}
