package jetstream_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/jetstream/api"
)

// expectResponses sends a request, and compares the err_codes of all responses within a second of simulated time.
func expectResponses(t *testing.T, nc *nats.Conn, subject string, want ...int) {
	t.Helper()
	inbox := must[*nats.Subscription](t)(nc.SubscribeSync(nats.NewInbox()))
	defer inbox.Unsubscribe()
	check(t, nc.PublishRequest(subject, inbox.Subject, nil))
	var got []int
	for {
		m, err := inbox.NextMsg(time.Second)
		if err != nil {
			break
		}
		var resp api.Response
		check(t, json.Unmarshal(m.Data, &resp))
		if resp.Error == nil {
			resp.Error = new(api.Error)
		}
		got = append(got, int(resp.Error.ErrCode))
	}
	if !slices.Equal(got, want) {
		t.Errorf("%s gets the codes %v, want %v", subject, got, want)
	}
}

var unknownSubjects = []string{"BOGUS", "INFO.X", "STREAM.INFO", "STREAM.BOGUS.S", "CONSUMER.BOGUS.S.C", "CONSUMER.INFO.S", "META.BOGUS"}

// A known request that is not served gets exactly one error, also while others observe the API. An unknown one gets
// none. [J-1] [JC-62]
func TestUnservedRequestGetsOneError(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 1)
		for _, nc := range s.conns {
			must[*nats.Subscription](t)(nc.SubscribeSync("$JS.API.>"))
		}
		system := s.connectAsSystem(0)
		for _, name := range unknownSubjects {
			expectResponses(t, s.conns[0], api.Prefix+name)
			expectResponses(t, system, api.Prefix+name)
		}
		for _, name := range []string{"SERVER.REMOVE", "ACCOUNT.PURGE.A", "META.LEADER.STEPDOWN", "META.RESCUE"} {
			expectResponses(t, s.conns[0], api.Prefix+name, 10003)
		}
		expectResponses(t, system, api.Prefix+"META.RESCUE", 10224)
		expectResponses(t, s.conns[0], api.Prefix+"INFO", 0)
		for _, name := range []string{"CONSUMER.MSG.NEXT.S.C", "DIRECT.GET.S"} {
			if _, err := system.Request(api.Prefix+name, nil, time.Second); !errors.Is(err, nats.ErrNoResponders) {
				t.Errorf("%s in the system account: %v", name, err)
			}
		}
		expectResponses(t, s.conns[0], api.Prefix+"CONSUMER.RESET.S.C", 10059)
		s.create(jetstream.StreamConfig{Name: "S"}, 0)
		expectResponses(t, s.conns[0], api.Prefix+"CONSUMER.RESET.S.C", 10014)
	})
}

// The server leaves a subject under $JS.API to an application that serves it, wherever that is connected. [J-1]
func TestUnservedRequestIsLeftToApplication(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 1)
		for i, nc := range s.conns {
			for _, subject := range []string{fmt.Sprint("$JS.API.OWN.", i), fmt.Sprint("$JS.API.ACCOUNT.PURGE.", i)} {
				must[*nats.Subscription](t)(nc.Subscribe(subject, func(m *nats.Msg) { check(t, m.Respond([]byte("{}"))) }))
				time.Sleep(time.Second) // simulated time, in which the interest spreads
				expectResponses(t, s.conns[0], subject, 0)
			}
		}
	})
}

// A put into an imported bucket matches the import of the API too, and gets nothing but its acknowledgement. [J-1]
func TestPutIntoImportedBucket(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := harness.StartEmbedded(t, fmt.Sprintf(`
			jetstream { store_dir: %q }
			no_auth_user: guest
			accounts {
				OWNER { jetstream: enabled, exports: [{service: "$JS.API.>"}, {service: "$KV.>"}] }
				GUEST { users: [{user: guest, password: guest}], imports: [
					{service: {account: OWNER, subject: "$JS.API.>"}, to: "owner.>"}
					{service: {account: OWNER, subject: "$KV.>"}, to: "owner.$KV.>"}
				] }
			}`, t.TempDir()))
		guest := harness.Connect(t, s)
		js := must[jetstream.JetStream](t)(jetstream.NewWithAPIPrefix(guest, "owner"))
		bucket := must[jetstream.KeyValue](t)(js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "prices"}))
		must[uint64](t)(bucket.PutString(t.Context(), "tea", "7"))
		expectResponses(t, guest, "owner.$KV.prices.tea", 0)
		expectResponses(t, guest, "owner.SERVER.REMOVE")
	})
}

// A standalone server responds too, also through its domain and to a leafnode. [J-1] [JC-62]
func TestUnservedRequestOnStandaloneServer(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		hub := harness.StartEmbedded(t, fmt.Sprintf(`
			jetstream { store_dir: %q, domain: hub }
			leafnodes { listen: "127.0.0.1:-1" }
			accounts { A { jetstream: enabled, users: [{user: a, password: a}] }, SYS { users: [{user: sys, password: sys}] } }
			system_account: SYS`, t.TempDir()))
		leaf := harness.StartEmbedded(t, fmt.Sprintf(`
			jetstream { store_dir: %q, domain: leaf }
			leafnodes { remotes: [{ url: "nats://a:a@%s" }] }`, t.TempDir(), hub.LeafAddr()))
		user, system := harness.Connect(t, hub, nats.UserInfo("a", "a")), harness.Connect(t, hub, nats.UserInfo("sys", "sys"))
		far := harness.Connect(t, leaf)
		harness.WaitUntil(t, "the leafnode reaches the hub", func() bool {
			_, err := far.Request("$JS.hub.API.INFO", nil, time.Second)
			return err == nil
		})
		for _, name := range unknownSubjects {
			for _, nc := range []*nats.Conn{user, system, far} {
				expectResponses(t, nc, api.Prefix+name)
			}
		}
		for _, nc := range []*nats.Conn{user, far} {
			expectResponses(t, nc, "$JS.hub.API.STREAM.BOGUS.S")
			expectResponses(t, nc, "$JS.hub.API.SERVER.REMOVE", 10003)
		}
		expectResponses(t, system, api.Prefix+"SERVER.REMOVE", 10010)
		expectResponses(t, user, api.Prefix+"CONSUMER.PEER.EVACUATE.S.C", 10010)
		expectResponses(t, user, api.Prefix+"CONSUMER.PEER.REMOVE.S.C", 10010)
	})
}

// A consumer with one replica leaves its server, and keeps its position. Others say that they stay with their stream.
// [JC-35]
func TestEvacuateConsumer(t *testing.T) { testConsumerLeavesPeer(t, "CONSUMER.PEER.EVACUATE") }

// [JC-35]
func TestRemovePeerOfConsumer(t *testing.T) { testConsumerLeavesPeer(t, "CONSUMER.PEER.REMOVE") }

func testConsumerLeavesPeer(t *testing.T, endpoint string) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		st := s.create(jetstream.StreamConfig{Name: "S", Replicas: 3}, 3)
		one := must[jetstream.Consumer](t)(st.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "ONE", Replicas: 1}))
		must[jetstream.Consumer](t)(st.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "ALL"}))
		check(t, fetch(t, one, 1)[0].DoubleAck(t.Context()))
		peers := s.awaitPeers("S", 3)
		evacuate := func(consumer, peer string, want int) {
			t.Helper()
			s.expectCode(s.conns[0], endpoint+".S."+consumer, fmt.Sprintf(`{"peer":%q}`, peer), want)
		}
		evacuate("NONE", peers[0], 10014)
		evacuate("ONE", "", 10003)
		evacuate("ONE", peers[1], 10040)
		evacuate("ALL", peers[1], 10075)
		evacuate("ONE", peers[0], 0)
		s.await("the consumer on another server", func() error {
			info, err := one.Info(t.Context())
			if err == nil && (info.Cluster.Leader == peers[0] || info.NumPending != 2) {
				return fmt.Errorf("it is on %s, with %d pending", info.Cluster.Leader, info.NumPending)
			}
			return err
		})
	})
}

// Each request of a flood gets one response, also where the queues overflow. [J-128]
func TestFloodOfRequestsIsAnswered(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := newUnstartedCluster(t)
		for i := range s.servers {
			// The first server overflows as the executor, and the others as proxies.
			limit := fmt.Sprintf("request_queue_limit: %d, cluster_size", 4+16*i)
			s.attach(i, harness.StartEmbedded(t, strings.Replace(s.config(i), "cluster_size", limit, 1)))
		}
		s.awaitAllHealthy()
		s.create(jetstream.StreamConfig{Name: "S", Replicas: 3}, 0)
		s.moveLeaderTo("S", 0)
		for _, nc := range s.conns {
			for _, subject := range []string{"STREAM.INFO.S", "STREAM.PURGE.S"} {
				const n = 200
				inbox := must[*nats.Subscription](t)(nc.SubscribeSync(nats.NewInbox()))
				for range n {
					check(t, nc.PublishRequest(api.Prefix+subject, inbox.Subject, nil))
				}
				time.Sleep(2 * time.Second) // simulated time
				if got, _, err := inbox.Pending(); got != n {
					t.Errorf("%d requests to %s have %d responses: %v", n, subject, got, err)
				}
			}
		}
	})
}
