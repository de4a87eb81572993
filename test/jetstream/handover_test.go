package jetstream_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// responseTimeout is how long the tests of this file wait for what must arrive.
const responseTimeout = 20 * time.Second

// plannedChange is an operation that gives the stream S another leader, or reopens it.
type plannedChange struct {
	size, far int // the arguments of startCluster
	config    jetstream.StreamConfig
	run       func(s *jsCluster, config jetstream.StreamConfig)
}

func removeLeaderReplica(s *jsCluster, config jetstream.StreamConfig) {
	leader := s.awaitPeers("S", config.Replicas)[0]
	s.expectCode(s.conns[0], "STREAM.PEER.REMOVE.S", fmt.Sprintf(`{"peer":%q}`, leader), 0)
	s.awaitPeers("S", config.Replicas, leader)
}

func scaleUpAndDown(s *jsCluster, config jetstream.StreamConfig) {
	s.scale(config, 3)
	s.scale(config, 1)
}

var plannedChanges = map[string]plannedChange{
	"step-downs": {size: 3, config: jetstream.StreamConfig{Replicas: 3}, run: func(s *jsCluster, _ jetstream.StreamConfig) {
		s.moveLeader("S")
		s.expectCode(s.conns[0], "CONSUMER.LEADER.STEPDOWN.S.IDLE", "", 0)
		s.expectCode(s.connectAsSystem(0), "META.LEADER.STEPDOWN", "", 0)
	}},
	"scaling":                {size: 3, config: jetstream.StreamConfig{Replicas: 1}, run: scaleUpAndDown},
	"scaling in memory":      {size: 3, config: jetstream.StreamConfig{Replicas: 1, Storage: jetstream.MemoryStorage}, run: scaleUpAndDown},
	"peer removal":           {size: 4, config: jetstream.StreamConfig{Replicas: 3}, run: removeLeaderReplica},
	"move of a sole replica": {size: 3, config: jetstream.StreamConfig{Replicas: 1}, run: removeLeaderReplica},
	"move to another cluster": {
		size: 4, far: 2, config: jetstream.StreamConfig{Replicas: 2, Placement: &jetstream.Placement{Cluster: "NEAR"}},
		run: func(s *jsCluster, config jetstream.StreamConfig) {
			config.Placement = &jetstream.Placement{Cluster: "FAR"}
			s.scale(config, 2)
			s.awaitPeers("S", 2, "N1", "N2")
		},
	},
}

// Through a planned change, a waiting pull stays open and a mirror keeps its consumer. Meanwhile each publish, pull,
// acknowledgement, direct get and API request gets its response, at the first attempt. [JC-122] [JC-124] [JC-125]
func TestPlannedChangesGoUnnoticed(t *testing.T) {
	for name, change := range plannedChanges {
		t.Run(name, func(t *testing.T) {
			harness.Simulate(t, func(t *testing.T) {
				s, config := startCluster(t, change.size, change.far), change.config
				config.Name = "S"
				config.Subjects = []string{"S", "work.*"}
				config.AllowDirect = true
				config.MaxMsgsPerSubject = 10
				s.create(config, 1)
				waits := s.openPull("IDLE", 3)
				s.expectDelivery(waits, "1")
				mirror := s.openDirectConsumer()
				s.expectDelivery(mirror, "1")

				ctx, stop := context.WithCancel(t.Context())
				var workers sync.WaitGroup
				defer workers.Wait()
				defer stop()
				s.isBusy = true
				for i, nc := range s.conns {
					name := fmt.Sprint("W", i)
					s.expectCode(nc, "CONSUMER.CREATE.S."+name, consumerRequest(name, "work."+name), 0)
					workers.Go(func() {
						if err := work(ctx, nc, name); err != nil {
							t.Errorf("the worker on N%d: %v", i+1, err)
						}
					})
				}
				change.run(s, config)
				for _, text := range []string{"2", "3"} {
					if _, err := s.conns[0].Request("S", []byte(text), responseTimeout); err != nil {
						t.Fatal(err)
					}
					s.expectDelivery(waits, text)
					s.expectDelivery(mirror, text)
				}
			})
		})
	}
}

func consumerRequest(name, filter string) string {
	return fmt.Sprintf(`{"stream_name":"S","config":{"durable_name":%q,"filter_subject":%q,"ack_policy":"explicit","ack_wait":600000000000}}`, name, filter)
}

// openPull creates a consumer for the subject S, and sends it a pull request through the first server.
func (s *jsCluster) openPull(consumer string, batch int) *nats.Subscription {
	s.t.Helper()
	nc := s.conns[0]
	s.expectCode(nc, "CONSUMER.CREATE.S."+consumer, consumerRequest(consumer, "S"), 0)
	sub, err := nc.SubscribeSync(nats.NewInbox())
	if err == nil {
		err = nc.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.S."+consumer, sub.Subject, fmt.Append(nil, batch))
	}
	if err != nil {
		s.t.Fatal(err)
	}
	return sub
}

// openDirectConsumer creates a consumer for the subject S as a mirror does, but never creates it again.
func (s *jsCluster) openDirectConsumer() *nats.Subscription {
	s.t.Helper()
	sub, err := s.conns[0].SubscribeSync("mirror")
	if err != nil {
		s.t.Fatal(err)
	}
	s.expectCode(s.conns[0], "CONSUMER.CREATE.S",
		`{"stream_name":"S","config":{"direct":true,"deliver_subject":"mirror","filter_subject":"S","ack_policy":"none"}}`, 0)
	return sub
}

// expectDelivery checks the payload of the next message or, if it has none, the description of its status.
func (s *jsCluster) expectDelivery(sub *nats.Subscription, want string) {
	s.t.Helper()
	m, err := sub.NextMsg(responseTimeout)
	if err != nil || string(m.Data)+m.Header.Get("Description") != want {
		s.t.Fatalf("the pull gets the response %+v, %v, want %q", m, err, want)
	}
}

// work passes one message after the other through the named consumer, and returns the first failure. It retries
// nothing.
func work(ctx context.Context, nc *nats.Conn, name string) error {
	// Conn.Request would miss a delivery, which has the subject of its message. Here a second response is noticed too.
	inbox, err := nc.SubscribeSync(nats.NewInbox())
	if err != nil {
		return err
	}
	ask := func(subject, body string) (*nats.Msg, error) {
		if err := nc.PublishRequest(subject, inbox.Subject, []byte(body)); err != nil {
			return nil, err
		}
		m, err := inbox.NextMsg(responseTimeout)
		if err == nil && (m.Header.Get("Status") != "" || slices.Contains(jsonKeys(m.Data), "error")) {
			err = fmt.Errorf("%v %s", m.Header, m.Data)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", subject, err)
		}
		return m, nil
	}
	for n := 0; ctx.Err() == nil; n++ {
		time.Sleep(requestPause)
		text := fmt.Sprint("job ", n)
		if _, err := ask("work."+name, text); err != nil {
			return err
		}
		got, getErr := ask("$JS.API.DIRECT.GET.S.work."+name, "")
		pulled, pullErr := ask("$JS.API.CONSUMER.MSG.NEXT.S."+name, "")
		if err := errors.Join(getErr, pullErr); err != nil {
			return err
		}
		if string(got.Data) != text || string(pulled.Data) != text {
			return fmt.Errorf("after %q, the get has %q, and the pull %q", text, got.Data, pulled.Data)
		}
		_, ackErr := ask(pulled.Reply, "+ACK")
		_, createErr := ask("$JS.API.CONSUMER.CREATE.S."+name, consumerRequest(name, "work."+name))
		if err := errors.Join(ackErr, createErr); err != nil {
			return err
		}
	}
	return nil
}

func jsonKeys(text []byte) []string {
	var object map[string]any
	_ = json.Unmarshal(text, &object) // other text has no keys
	return slices.Collect(maps.Keys(object))
}

// A mirror of a work queue goes on while it is scaled, and keeps the consumer that holds its messages at the origin.
// [JC-124]
func TestScaledMirrorKeepsItsConsumer(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		origin := s.create(jetstream.StreamConfig{Name: "S", Retention: jetstream.WorkQueuePolicy}, 1)
		config := jetstream.StreamConfig{Name: "M", Mirror: &jetstream.StreamSource{Name: "S"}}
		s.create(config, 0)
		s.awaitMessages("M", 1)
		listCreationTimes := func() (times []time.Time) {
			for info := range origin.ListConsumers(t.Context()).Info() {
				times = append(times, info.Created)
			}
			return times
		}
		before := listCreationTimes()
		for i, replicas := range []int{3, 1} {
			s.scale(config, replicas)
			if _, err := s.clients[0].Publish(t.Context(), "S", nil); err != nil {
				t.Fatal(err)
			}
			s.awaitMessages("M", uint64(2+i))
		}
		if after := listCreationTimes(); len(before) != 1 || !slices.EqualFunc(before, after, time.Time.Equal) {
			t.Errorf("the origin had consumers of %v, and now has those of %v", before, after)
		}
	})
}

// A waiting pull stays open when its leader steps down, and when the next one stops. [JC-40] [JC-122]
func TestPullThroughAStepDown(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		s.create(jetstream.StreamConfig{Name: "S", Replicas: 3}, 1)
		s.moveLeaderTo("S", 1)
		waits := s.openPull("C", 2)
		s.expectDelivery(waits, "1")
		s.moveLeaderTo("S", 2)
		s.stop(2)
		if _, err := s.clients[0].Publish(t.Context(), "S", []byte("2")); err != nil {
			t.Fatal(err)
		}
		s.expectDelivery(waits, "2")
	})
}

// A pull stays open on its way to a successor of the last release, and back. [JC-115] [JC-122]
func TestPullThroughAStepDownToTheLastRelease(t *testing.T) {
	t.Parallel()
	s := startLastReleaseCluster(t)
	for i := range 2 {
		s.stop(i)
		s.start(i)
		s.awaitAllHealthy()
	}
	s.create(jetstream.StreamConfig{Name: "S", Replicas: 3}, 1)
	s.moveLeaderTo("S", 1)
	waits := s.openPull("C", 3)
	s.expectDelivery(waits, "1")
	for i, leader := range []int{2, 1} {
		s.moveLeaderTo("S", leader)
		text := fmt.Sprint(i + 2)
		check(t, errOf(s.clients[0].Publish(t.Context(), "S", []byte(text))))
		s.expectDelivery(waits, text)
	}
}

// While the only server of a stream is stopped, a request to
// create a consumer gets an error after which watchers try again. [JC-126]
func TestStatusesOfAStreamThatIsOffline(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		s.create(jetstream.StreamConfig{Name: "S", Replicas: 3}, 1)
		s.moveLeaderTo("S", 1)
		s.scale(jetstream.StreamConfig{Name: "S"}, 1)
		waits := s.openPull("C", 2)
		s.expectDelivery(waits, "1")
		s.stop(1)
		s.expectCode(s.conns[0], "STREAM.INFO.S", "", 10118)
		if a := s.request(s.conns[0], "CONSUMER.CREATE.S.W", consumerRequest("W", "S")); a.code() != 10008 {
			t.Errorf("a new consumer gets %v", a.Error)
		}
	})
}
