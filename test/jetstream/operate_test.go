package jetstream_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/jetstream/api"
)

// indexOf returns the index of a server, by its name.
func indexOf(server string) int { return int(server[1] - '1') }

// connectAsSystem connects to a server as a user of the system account.
func (s *jsCluster) connectAsSystem(i int) *nats.Conn {
	s.t.Helper()
	return harness.Connect(s.t, s.servers[i], nats.UserInfo("sys", "sys"))
}

// addServer starts one more server.
func (s *jsCluster) addServer() {
	s.t.Helper()
	s.servers = append(s.servers, nil)
	s.clients = append(s.clients, nil)
	s.conns = append(s.conns, nil)
	s.dirs = append(s.dirs, s.t.TempDir())
	s.start(len(s.dirs) - 1)
}

// expectCode sends a request, retries while there is no leader, and checks the error code, 0 for none.
func (s *jsCluster) expectCode(nc *nats.Conn, subject, body string, want int) (a *apiResponse) {
	s.t.Helper()
	s.await("a leader for "+subject, func() error {
		a = s.request(nc, subject, body)
		if a.code() == 10008 {
			return a.Error
		}
		return nil
	})
	if a.code() != want {
		s.t.Fatalf("%s %s: error %v, want %d", subject, body, a.Error, want)
	}
	return a
}

// expectMessages checks how many messages a stream has.
func (s *jsCluster) expectMessages(name string, want uint64) {
	s.t.Helper()
	_, js := s.client()
	var st jetstream.Stream
	s.await("info of "+name, func() (err error) {
		ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
		defer cancel()
		st, err = js.Stream(ctx, name)
		return err
	})
	if got := st.CachedInfo().State.Msgs; got != want {
		s.t.Errorf("%s has %d messages, want %d", name, got, want)
	}
}

// awaitHealth waits until a server's /healthz has a status and a text in its response.
func (s *jsCluster) awaitHealth(i int, query string, status int, text string) {
	s.t.Helper()
	s.await("/healthz"+query, func() error {
		if code, body := harness.Get(s.t, s.servers[i], "/healthz"+query); code != status || !strings.Contains(string(body), text) {
			return fmt.Errorf("%d %s", code, body)
		}
		return nil
	})
}

// One of three servers is lost. Streams are made meanwhile, it is removed, and the server that comes in its place gets
// its replicas. A stream that only it had stays assigned. [JC-37] [JC-49]
func TestReplaceAServer(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		s.create(jetstream.StreamConfig{Name: "S", Replicas: 3}, 2)
		lost := s.create(jetstream.StreamConfig{Name: "ONE"}, 0).CachedInfo().Cluster.Leader
		s.stop(indexOf(lost))
		nc, js := s.client()
		s.await("a stream with three replicas on two servers", func() error {
			_, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "LATE", Replicas: 3})
			return err
		})
		s.await("a message in it", func() error {
			_, err := js.Publish(t.Context(), "LATE", nil, jetstream.WithMsgID("1"))
			return err
		})

		s.expectCode(nc, "CONSUMER.INFO.ONE.C", "", 10119)
		var page struct {
			Streams []apiResponse
			Missing []string
		}
		harness.RequestJSON(t, nc, api.Prefix+"STREAM.LIST", "", &page)
		if len(page.Streams) != 3 || !slices.Equal(page.Missing, []string{"ONE"}) {
			t.Fatalf("the listing is %+v", page)
		}
		if c := page.Streams[1].Cluster; c.Leader != "" || len(c.Replicas) != 1 || c.Replicas[0].Name != lost || !c.Replicas[0].Offline {
			t.Errorf("ONE is listed on %+v", c)
		}

		s.expectCode(s.connectAsSystem((indexOf(lost)+1)%3), "SERVER.REMOVE", fmt.Sprintf(`{"peer":%q}`, lost), 0)
		s.awaitPeers("S", 2, lost)
		s.addServer()
		s.awaitPeers("S", 3, lost)
		s.awaitPeers("LATE", 3, lost)
		s.expectMessages("S", 2)
		s.expectMessages("LATE", 1)
	})
}

// Two of three servers are lost, and the third is rescued. Stream info names the lost ones as offline: the nats
// command refuses to remove a peer from a stream without replicas. One removal gives both replicas to new servers.
// The meta group lists them too, until they are removed from the cluster.
func TestReplaceServersAfterARescue(t *testing.T) {
	t.Parallel()
	binary := harness.Binary(t)
	s := startCluster(t, 3, 0)
	s.create(jetstream.StreamConfig{Name: "S", Replicas: 3}, 2)
	s.awaitPeers("S", 3)
	s.stop(1)
	s.stop(2)
	s.await("the rescue", func() error {
		out, err := exec.CommandContext(t.Context(), binary, "js", "rescue", "--yes", "--server", s.servers[0].URL(),
			"--user", "sys", "--password", "sys").CombinedOutput()
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		if c := s.request(s.conns[0], "STREAM.INFO.S", "").Cluster; c == nil || c.Leader != "N1" ||
			s.describeMeta(0).Leader != "N1" || s.describeMeta(0).Size > 1 {
			return errors.New(string(out))
		}
		return nil
	})
	s.await("the lost servers in stream info", func() error {
		var offline []string
		for _, r := range s.expectCode(s.conns[0], "STREAM.INFO.S", "", 0).Cluster.Replicas {
			if r.Offline && !r.Current {
				offline = append(offline, r.Name)
			}
		}
		slices.Sort(offline)
		if !slices.Equal(offline, []string{"N2", "N3"}) {
			return fmt.Errorf("offline are %q", offline)
		}
		return nil
	})

	s.addServer()
	s.addServer()
	s.awaitMetaSize(3)
	s.expectCode(s.conns[0], "STREAM.PEER.REMOVE.S", `{"peer":"N2"}`, 0)
	s.awaitPeers("S", 3, "N2", "N3")
	for lost := 1; lost <= 2; lost++ {
		s.await("the lost server in the meta group", func() error {
			if list := s.describeMeta(0); len(list.Replicas) != 5-lost {
				return fmt.Errorf("it is %+v", list)
			}
			return nil
		})
		s.expectCode(s.connectAsSystem(0), "SERVER.REMOVE", peerRequest(lost), 0)
	}
	s.stop(0)
	s.expectMessages("S", 2)
}

// Removing a peer does not take a stream to another cluster. [JC-35]
func TestRemovedPeerIsReplacedInItsCluster(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 4, 2)
		s.create(jetstream.StreamConfig{Name: "FAR", Replicas: 2, Placement: &jetstream.Placement{Cluster: "FAR"}}, 0)
		s.create(jetstream.StreamConfig{Name: "S", Replicas: 2}, 0)
		s.expectCode(s.conns[0], "STREAM.PEER.REMOVE.S", fmt.Sprintf(`{"peer":%q}`, s.awaitPeers("S", 2)[1]), 10075)
	})
}

// The system account moves another account's stream, empties a server, and deletes all streams of the
// account. [JC-37] [JC-39] [JC-63]
func TestSystemAccountMovesAndPurges(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		sys := s.connectAsSystem(0)
		s.create(jetstream.StreamConfig{Name: "ALL", Replicas: 3}, 0)
		from := s.create(jetstream.StreamConfig{Name: "S"}, 3).CachedInfo().Cluster.Leader
		s.expectCode(sys, "ACCOUNT.STREAM.MOVE.NOBODY.S", "", 10035)
		s.expectCode(sys, "ACCOUNT.STREAM.MOVE.A.NONE", "", 10059)
		s.expectCode(sys, "ACCOUNT.STREAM.MOVE.A.S", `{"server":"N9"}`, 10044)
		s.expectCode(sys, "ACCOUNT.STREAM.MOVE.A.ALL", "", 10005)
		s.expectCode(sys, "ACCOUNT.STREAM.MOVE.A.S", fmt.Sprintf(`{"server":"N%d"}`, (indexOf(from)+1)%3+1), 10040)
		s.expectCode(sys, "ACCOUNT.STREAM.CANCEL_MOVE.A.S", "", 10129)
		s.expectCode(sys, "ACCOUNT.STREAM.CANCEL_MOVE.A.NONE", "", 10059)
		for _, subject := range []string{"ACCOUNT.STREAM.MOVE.A.S", "SERVER.EVACUATE", "META.LEADER.STEPDOWN"} {
			s.expectCode(sys, subject, `{"server":`, 10025)
		}

		d := s.expectCode(sys, "ACCOUNT.STREAM.MOVE.A.S", "", 0).Cluster.Desired
		if d == nil || d.Name != "C" || d.Origin.Replicas != 1 || len(d.Replicas) != 1 || d.Replicas[0].Name == from {
			t.Fatalf("the stream on %s is to be on %+v", from, d)
		}
		to := s.awaitPeers("S", 1, from)[0]
		s.expectCode(sys, "SERVER.EVACUATE", fmt.Sprintf(`{"peer":%q}`, to), 0)
		s.awaitPeers("S", 1, to)
		s.expectMessages("S", 3)

		s.expectCode(sys, "ACCOUNT.PURGE.NOBODY", "", 10035)
		if !s.expectCode(sys, "ACCOUNT.PURGE.A", "", 0).Initiated {
			t.Error("the purge has not begun")
		}
		for _, srv := range s.servers {
			harness.WaitUntil(t, "no streams are left", func() bool {
				var page api.Jsz
				harness.GetJSON(t, srv, "/jsz", &page)
				return page.Streams == 0
			})
		}
	})
}

// awaitOffline waits until each of the observers reports a member of the meta group as offline.
func (s *jsCluster) awaitOffline(observers ...int) {
	s.t.Helper()
	s.await("a server is offline for all", func() error {
		for _, i := range observers {
			if g := s.describeMeta(i); !slices.Contains(g.Replicas, metaReplica{Offline: true}) {
				return fmt.Errorf("N%d has %+v", i+1, g)
			}
		}
		return nil
	})
}

// A finished move cannot be canceled, not even while the stream's replicas are changing for another reason. [JC-39]
func TestFinishedMoveIsNotCanceled(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 4, 0)
		s.create(jetstream.StreamConfig{Name: "S", Replicas: 3}, 2)
		from := s.awaitPeers("S", 3)[1]
		s.expectCode(s.conns[0], "STREAM.PEER.REMOVE.S", fmt.Sprintf(`{"peer":%q}`, from), 0)
		on := s.awaitPeers("S", 3, from)

		// A follower returns with an empty disk and without the account, so its replica cannot be rebuilt.
		nc, follower := s.conns[indexOf(on[0])], indexOf(on[1])
		s.stop(follower)
		s.dirs[follower], s.servers[follower] = t.TempDir(), nil
		s.servers[follower] = harness.StartEmbedded(t, strings.Replace(s.config(follower), "accounts { A {", "accounts { B {", 1))
		s.await("the replicas are changing", func() error {
			if a := s.request(nc, "STREAM.INFO.S", ""); a.Cluster == nil || a.Cluster.Desired == nil {
				return fmt.Errorf("the stream is on %+v", a.Cluster)
			}
			return nil
		})
		s.expectCode(nc, "STREAM.CANCEL_MOVE.S", "", 10129)
	})
}

// A move to a server that is offline cannot finish. No other move is accepted meanwhile, and canceling it restores the
// stream's servers and placement. Scaling cannot be canceled, but can be undone by an update. [JC-38] [JC-39]
func TestCancelMove(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		s.extraConfig = "server_tags: [old]"
		s.addServer()
		s.awaitMetaSize(4)
		s.awaitHealth(3, "?js-meta-only=1", http.StatusOK, "ok")
		s.stop(2)
		s.awaitOffline(0, 1, 3)
		s.create(jetstream.StreamConfig{Name: "S", Replicas: 3}, 2)

		nc := s.conns[0]
		s.expectCode(nc, "STREAM.UPDATE.S", `{"name":"S","num_replicas":3,"placement":{"tags":["!old"]}}`, 0)
		s.expectCode(nc, "STREAM.UPDATE.S", `{"name":"S","num_replicas":3,"placement":{"cluster":"C"}}`, 10124)
		s.expectCode(s.connectAsSystem(0), "ACCOUNT.STREAM.MOVE.A.S", "", 10124)
		s.expectCode(nc, "STREAM.UPDATE.S", `{"name":"S","num_replicas":3,"placement":{"tags":["!old"]},"max_msgs":10}`, 0)
		s.expectCode(nc, "STREAM.CANCEL_MOVE.S", "", 0)
		s.awaitPeers("S", 3, "N3")
		if info := must[jetstream.Stream](t)(s.clients[0].Stream(t.Context(), "S")).CachedInfo(); info.Config.Placement != nil || info.State.Msgs != 2 {
			t.Errorf("the stream has %d messages and the placement %+v", info.State.Msgs, info.Config.Placement)
		}
		s.expectCode(nc, "STREAM.CANCEL_MOVE.S", "", 10129)

		s.expectCode(nc, "STREAM.UPDATE.S", `{"name":"S","num_replicas":4}`, 0)
		s.expectCode(nc, "STREAM.CANCEL_MOVE.S", "", 10129)
		s.scale(jetstream.StreamConfig{Name: "S"}, 3)
	})
}

// The leader of a stream with two replicas loses its follower. It continues serving direct gets, and after a restart
// its /healthz is red until the other one is back. [JC-46] [JC-96] [JC-102]
func TestLeaderThatIsLeftAlone(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 5, 0)
		st := s.create(jetstream.StreamConfig{Name: "S", Replicas: 2, AllowDirect: true}, 1)
		if _, err := st.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "C"}); err != nil {
			t.Fatal(err)
		}
		on := s.awaitPeers("S", 2)
		leader, follower := indexOf(on[0]), indexOf(on[1])
		s.awaitHealth(follower, "?account=A&stream=S&consumer=C", http.StatusOK, "ok")

		s.stop(follower)
		nc, _ := s.client()
		s.await("a stream without a leader", func() error {
			if _, err := nc.Request("S", nil, 200*time.Millisecond); !errors.Is(err, nats.ErrNoResponders) {
				return fmt.Errorf("a publish gives %w", err)
			}
			return nil
		})
		s.await("a direct get", func() error {
			_, err := nc.Request(api.Prefix+"DIRECT.GET.S", []byte(`{"seq":1}`), time.Second)
			return err
		})

		s.stop(leader)
		s.start(leader)
		if code, body := harness.Get(t, s.servers[leader], "/healthz"); code != http.StatusServiceUnavailable {
			t.Errorf("right after the start /healthz says %s", body)
		}
		s.awaitHealth(leader, "", http.StatusServiceUnavailable, "is not current: group node unhealthy")
		s.awaitHealth(leader, "?js-meta-only=1", http.StatusOK, "ok")
		s.start(follower)
		s.awaitHealth(leader, "", http.StatusOK, "ok")
	})
}

// Servers with empty disks bootstrap a new meta group while the only server with a replica is away. When it returns,
// the stream is assigned again, and waits to be rescued. [JC-95]
func TestLastReplicaIsAssignedAgain(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		s.create(jetstream.StreamConfig{Name: "S", Replicas: 3}, 2)
		harness.WaitUntil(t, "the first server has the messages", func() bool {
			var page api.Jsz
			harness.GetJSON(t, s.servers[0], "/jsz", &page)
			return page.Messages == 2
		})
		for i := range 3 {
			s.stop(i)
			s.servers[i] = nil
		}
		for _, dir := range s.dirs[1:] {
			if err := os.RemoveAll(dir); err != nil {
				t.Fatal(err)
			}
		}
		s.dirs = append(s.dirs, t.TempDir(), t.TempDir()) // so that the new meta group is the larger one
		s.servers = make([]harness.Server, 5)
		s.clients = make([]jetstream.JetStream, 5)
		s.conns = make([]*nats.Conn, 5)
		for i := 1; i < 5; i++ {
			s.start(i)
		}
		s.create(jetstream.StreamConfig{Name: "NEW", Replicas: 4}, 0)

		s.start(0)
		s.await("the stream in the new list", func() error {
			var page struct{ Streams []string }
			m, err := s.conns[1].Request(api.Prefix+"STREAM.NAMES", nil, time.Second)
			if err == nil && (json.Unmarshal(m.Data, &page) != nil || !slices.Contains(page.Streams, "S")) {
				err = errors.New(string(m.Data))
			}
			return err
		})
		s.expectMessages("S", 2)
	})
}

// A server in lame duck mode leads nothing any more and is offline for the others, while it still has clients.
// Elections of the meta group and of new consumers are published. [JC-70] [JC-72] [JC-92]
func TestLameDuckTransfersLeadership(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		st := s.create(jetstream.StreamConfig{Name: "S", Replicas: 3}, 1)
		consumers := harness.Subscribe(t, s.conns[indexOf(s.awaitPeers("S", 3)[0])], "$JS.EVENT.ADVISORY.CONSUMER.LEADER_ELECTED.>")
		for _, c := range []jetstream.ConsumerConfig{{Durable: "ONE", Replicas: 1}, {Durable: "THREE"}} {
			if _, err := st.CreateConsumer(t.Context(), c); err != nil {
				t.Fatal(err)
			}
		}
		if m := harness.Next(t, consumers); !strings.HasSuffix(m.Subject, ".S.THREE") {
			t.Errorf("the first election is %s", m.Subject)
		}

		var page api.Jsz
		harness.GetJSON(t, s.servers[0], "/jsz", &page)
		duck := page.Meta.Leader
		other := (indexOf(duck) + 1) % 3
		sys := s.connectAsSystem(other)
		elections := harness.Subscribe(t, sys, "$JS.EVENT.ADVISORY.DOMAIN.LEADER_ELECTED")
		harness.AwaitDelivery(t, s.connectAsSystem((other+1)%3), sys, "probe")
		s.moveLeaderTo("S", indexOf(duck))

		s.servers[indexOf(duck)].LameDuck(t)
		var elected struct{ Leader, Cluster string }
		if err := json.Unmarshal(harness.Next(t, elections).Data, &elected); err != nil || elected.Leader == page.Meta.Peer || elected.Cluster != "C" {
			t.Errorf("after %s the meta group is led by %+v: %v", page.Meta.Peer, elected, err)
		}
		harness.WaitUntil(t, duck+" is an offline follower", func() bool {
			c := s.request(s.conns[other], "STREAM.INFO.S", "").Cluster
			return c != nil && c.Leader != "" && slices.ContainsFunc(c.Replicas, func(r *api.Replica) bool { return r.Name == duck && r.Offline })
		})
		if !s.conns[indexOf(duck)].IsConnected() {
			t.Error("that took until its clients were gone")
		}
	})
}
