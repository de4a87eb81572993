package jetstream_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/jetstream/api"
)

// apiResponse has the fields of all responses that these tests read.
type apiResponse struct {
	Error     *api.Error       `json:"error"`
	Cluster   *api.ClusterInfo `json:"cluster"`
	Success   bool             `json:"success"`
	Initiated bool             `json:"initiated"`
}

// code returns the error's number, 0 for none.
func (a *apiResponse) code() int {
	if a.Error == nil {
		return 0
	}
	return int(a.Error.ErrCode)
}

// request sends an API request. It retries while there is no response, as between two leaders.
func (s *jsCluster) request(nc *nats.Conn, subject, body string) *apiResponse {
	s.t.Helper()
	a := new(apiResponse)
	s.await("a response to "+subject, func() error {
		m, err := nc.Request(api.Prefix+subject, []byte(body), clientTimeout)
		if err != nil {
			return err
		}
		return json.Unmarshal(m.Data, a)
	})
	return a
}

// client returns the connection to the first server that runs.
func (s *jsCluster) client() (*nats.Conn, jetstream.JetStream) {
	i := slices.IndexFunc(s.clients, func(js jetstream.JetStream) bool { return js != nil })
	return s.conns[i], s.clients[i]
}

// awaitPeers waits until a stream has exactly the given number of current replicas, none of them on the servers listed
// in "not". It returns their servers, the leader first.
func (s *jsCluster) awaitPeers(name string, replicas int, not ...string) (servers []string) {
	s.t.Helper()
	nc, _ := s.client()
	s.await(fmt.Sprint(replicas, " replicas of ", name), func() error {
		var a apiResponse
		m, err := nc.Request(api.Prefix+"STREAM.INFO."+name, nil, 500*time.Millisecond)
		if err == nil {
			err = json.Unmarshal(m.Data, &a)
		}
		if err != nil || a.Cluster == nil {
			return fmt.Errorf("no info: %w, %v", err, a.Error)
		}
		c := a.Cluster
		servers = []string{c.Leader}
		for _, r := range c.Replicas {
			if r.Current || (s.isBusy && !r.Offline && !r.Pending) {
				servers = append(servers, r.Name)
			}
		}
		unwanted := slices.ContainsFunc(servers, func(x string) bool { return x == "" || slices.Contains(not, x) })
		if unwanted || len(servers) != replicas || len(c.Replicas) != replicas-1 || c.Desired != nil || (replicas == 1 && c.Group != "") {
			return errors.New(string(m.Data))
		}
		return nil
	})
	return servers
}

// create makes a stream of its own name, and stores messages with the ids 1, 2 and so on in it.
func (s *jsCluster) create(config jetstream.StreamConfig, messages int) jetstream.Stream {
	s.t.Helper()
	_, js := s.client()
	var st jetstream.Stream
	s.await("stream "+config.Name, func() (err error) { // all servers have to be known
		st, err = js.CreateStream(s.t.Context(), config)
		return err
	})
	s.awaitPeers(config.Name, max(config.Replicas, 1))
	for i := 1; i <= messages; i++ {
		if _, err := js.Publish(s.t.Context(), config.Name, fmt.Append(nil, i), jetstream.WithMsgID(fmt.Sprint(i))); err != nil {
			s.t.Fatal(err)
		}
	}
	return st
}

// scale gives a stream another number of replicas, and returns their servers when that is done.
func (s *jsCluster) scale(config jetstream.StreamConfig, replicas int) []string {
	s.t.Helper()
	config.Replicas = replicas
	_, js := s.client()
	if _, err := js.UpdateStream(s.t.Context(), config); err != nil {
		s.t.Fatalf("%d replicas of %s: %v", replicas, config.Name, err)
	}
	return s.awaitPeers(config.Name, replicas)
}

// takeNext has a consumer deliver its next message, which must have a sequence, and acknowledges it.
func (s *jsCluster) takeNext(stream, consumer string, seq uint64) {
	s.t.Helper()
	_, js := s.client()
	var c jetstream.Consumer
	s.await("consumer "+consumer, func() (err error) { // a stream that goes back to one replica is closed for a moment
		c, err = js.Consumer(s.t.Context(), stream, consumer)
		return err
	})
	var m jetstream.Msg
	s.await("a delivery", func() (err error) {
		m, err = c.Next(jetstream.FetchMaxWait(time.Second))
		return err
	})
	if got := s.sequenceOf(m); got != seq {
		s.t.Fatalf("consumer %s delivered message %d, want %d", consumer, got, seq)
	}
	if err := m.DoubleAck(s.t.Context()); err != nil {
		s.t.Fatal(err)
	}
}

// A consumer with mem_storage keeps its position while its stream is scaled up, changes its leader and is scaled down
// to one replica. Another one, which asked for three replicas, has that number lowered. [JC-33] [JC-52]
func TestConsumersFollowTheirStream(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		config := jetstream.StreamConfig{Name: "S"}
		st := s.create(config, 4)
		add := func(name string) {
			if _, err := st.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: name, MemoryStorage: true}); err != nil {
				t.Fatal(err)
			}
			s.takeNext("S", name, 1)
		}
		add("BEFORE")
		leader := s.scale(config, 3)[0]
		s.takeNext("S", "BEFORE", 2)
		add("AFTER")
		if _, err := st.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "THREE", Replicas: 3}); err != nil {
			t.Fatal(err)
		}

		s.request(s.conns[0], "STREAM.LEADER.STEPDOWN.S", "")
		s.await("another leader", func() error {
			if s.awaitPeers("S", 3)[0] == leader {
				return errors.New(leader + " leads")
			}
			return nil
		})
		s.takeNext("S", "BEFORE", 3)
		s.takeNext("S", "AFTER", 2)

		s.scale(config, 1)
		s.takeNext("S", "BEFORE", 4)
		s.takeNext("S", "AFTER", 3)
		c, err := st.Consumer(t.Context(), "THREE")
		if err != nil {
			t.Fatal(err)
		}
		if n := c.CachedInfo().Config.Replicas; n != 1 {
			t.Errorf("num_replicas of the consumer is %d", n)
		}
	})
}

// An R1 memory stream is scaled up to R3. It keeps its messages, the IDs of removed ones too, and its consumer.
// [JC-32]
func TestStreamInMemoryGrows(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		ctx := t.Context()
		config := jetstream.StreamConfig{Name: "S", Storage: jetstream.MemoryStorage, Retention: jetstream.WorkQueuePolicy}
		st := s.create(config, 3)
		if _, err := st.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "C"}); err != nil {
			t.Fatal(err)
		}
		s.takeNext("S", "C", 1)

		s.stop(indexOf(s.scale(config, 3)[0]))
		s.leaderOf("S", 2)
		s.takeNext("S", "C", 2)
		_, js := s.client()
		if ack, err := js.Publish(ctx, "S", nil, jetstream.WithMsgID("1")); err != nil || !ack.Duplicate {
			t.Errorf("the first message again: %+v, %v", ack, err)
		}
		if ack, err := js.Publish(ctx, "S", nil); err != nil || ack.Sequence != 4 {
			t.Errorf("the next message: %+v, %v", ack, err)
		}
	})
}
