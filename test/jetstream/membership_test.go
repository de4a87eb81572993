package jetstream_test

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// peerRequest returns the body of a request that names a server.
func peerRequest(server int) string { return fmt.Sprintf(`{"peer":"N%d"}`, server+1) }

// A cluster shrinks from five servers to three. The two are removed while they run, the meta leader among
// them, and do not come back: the three survive the loss of one. [JC-37]
func TestServersRemovedBeforeTheyStop(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 5, 0)
		s.create(jetstream.StreamConfig{Name: "S", Replicas: 3}, 3)
		first := indexOf(s.readJsz(0).Meta.Leader)
		peers := s.awaitPeers("S", 3)
		second := indexOf(peers[slices.IndexFunc(peers, func(name string) bool { return indexOf(name) != first })])
		var names []string
		for _, i := range []int{first, second} {
			s.expectCode(s.connectAsSystem(i), "SERVER.REMOVE", peerRequest(i), 0)
			s.awaitHealth(i, "", http.StatusServiceUnavailable, "SERVER.ADMIT")
			names = append(names, fmt.Sprint("N", i+1))
		}
		s.awaitMetaSize(3)
		rest := s.awaitPeers("S", 3, names...)
		s.stop(second)
		s.start(second)
		s.awaitHealth(second, "", http.StatusServiceUnavailable, "SERVER.ADMIT")
		s.expectCode(s.connectAsSystem(second), "SERVER.REMOVE", peerRequest(second), 10044)
		s.expectCode(s.conns[second], "STREAM.CREATE.FOUR", `{"name":"FOUR","num_replicas":4}`, 10005)
		s.awaitMetaSize(3)

		s.stop(first)
		s.stop(second)
		s.stop(indexOf(rest[0]))
		nc, _ := s.client()
		s.expectCode(nc, "STREAM.CREATE.NEW", `{"name":"NEW"}`, 0)
		s.expectMessages("S", 3)
	})
}

// A removed server is a member again when the system account admits it, or when its store is new. [JC-37]
func TestRemovedServerIsAdmitted(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		s.create(jetstream.StreamConfig{Name: "S", Replicas: 3}, 3)
		system := s.connectAsSystem(0)
		for _, subject := range []string{"SERVER.REMOVE", "SERVER.ADMIT"} {
			for _, nobody := range []string{`{"peer":"N9"}`, `{"peer_id":"nobody"}`, `{"peer":""}`} {
				s.expectCode(system, subject, nobody, 10044)
			}
			s.expectCode(system, subject, "{}", 10003)
		}
		for _, admit := range []func(){
			func() { s.expectCode(system, "SERVER.ADMIT", peerRequest(2), 0) },
			func() { s.stop(2); s.dirs[2] = t.TempDir(); s.start(2) },
		} {
			s.expectCode(system, "SERVER.REMOVE", peerRequest(2), 0)
			s.awaitMetaSize(2)
			s.awaitPeers("S", 2, "N3")
			admit()
			s.awaitMetaSize(3)
			s.awaitPeers("S", 3)
			s.awaitHealth(2, "", http.StatusOK, "ok")
			s.expectMessages("S", 3)
		}
	})
}

// All servers get new names, one after the other, and keep their stores. Each takes the place of its former
// name, with its streams. [JC-37]
func TestRenamedServers(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		for replicas := 1; replicas <= 3; replicas++ {
			s.create(jetstream.StreamConfig{Name: fmt.Sprint("R", replicas), Replicas: replicas}, 3)
		}
		var former []string
		for i := range s.servers {
			name := fmt.Sprint("N", i+1)
			former = append(former, name)
			s.stop(i)
			s.servers[i] = nil
			s.servers[i] = harness.StartEmbedded(t, strings.Replace(s.config(i), name+"\n", "east-"+name+"\n", 1))
			s.conns[i] = harness.Connect(t, s.servers[i], nats.UserInfo("a", "a"))
			s.clients[i] = must[jetstream.JetStream](t)(jetstream.New(s.conns[i]))
			s.awaitHealth(i, "", http.StatusOK, "ok")
			for replicas := 1; replicas <= 3; replicas++ {
				s.awaitPeers(fmt.Sprint("R", replicas), replicas, former...)
				s.expectMessages(fmt.Sprint("R", replicas), 3)
			}
			s.awaitMetaSize(3)
		}
		s.expectCode(s.connectAsSystem(0), "SERVER.REMOVE", peerRequest(0), 0)
		s.awaitMetaSize(3)
		must[*jetstream.PubAck](t)(s.clients[0].Publish(t.Context(), "R3", nil))
	})
}

// fillAccount publishes so much to a stream that its replicas use more than three quarters of a limit.
func (s *jsCluster) fillAccount(name string, replicas, limit int) {
	s.t.Helper()
	_, js := s.client()
	for range 8 {
		must[*jetstream.PubAck](s.t)(js.Publish(s.t.Context(), name, make([]byte, limit/10/replicas)))
	}
}

// awaitLimit waits until a stream refuses a message that fits only if other servers are not counted.
func (s *jsCluster) awaitLimit(name string, size int) {
	s.t.Helper()
	_, js := s.client()
	s.await("the account's limit", func() error {
		ack, err := js.Publish(s.t.Context(), name, make([]byte, size))
		if err == nil {
			s.expectCode(s.conns[slices.Index(s.clients, js)], "STREAM.MSG.DELETE."+name, fmt.Sprintf(`{"seq":%d,"no_erase":true}`, ack.Sequence), 0)
		}
		if !isError(err, 10002) {
			return errors.Join(errors.New("the message is not refused"), err)
		}
		return nil
	})
}

// What a server had stored does not count for an account once others have replaced its replicas. [JC-60]
func TestUsageOfARemovedServer(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 4, 0)
		s.create(jetstream.StreamConfig{Name: "S", Replicas: 3}, 0)
		s.fillAccount("S", 3, 2<<20)
		s.awaitLimit("S", 600<<10)
		gone := s.awaitPeers("S", 3)[1]
		s.stop(indexOf(gone))
		s.expectCode(s.connectAsSystem((indexOf(gone)+1)%4), "SERVER.REMOVE", peerRequest(indexOf(gone)), 0)
		s.awaitPeers("S", 3, gone)
		s.awaitLimit("S", 600<<10) // the new replica is counted
		_, js := s.client()
		s.await("space for a small message", func() error {
			_, err := js.Publish(t.Context(), "S", nil)
			return err
		})
	})
}

// What a server had in memory before it restarted no longer counts towards an account's usage. [JC-60]
func TestUsageOfARestartedServer(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		s.create(jetstream.StreamConfig{Name: "FULL", Storage: jetstream.MemoryStorage}, 0)
		s.create(jetstream.StreamConfig{Name: "S", Storage: jetstream.MemoryStorage}, 0)
		full := s.awaitPeers("FULL", 1)[0]
		s.awaitPeers("S", 1, full)
		s.fillAccount("FULL", 1, 1<<20)
		s.awaitLimit("S", 500<<10)
		s.stop(indexOf(full))
		s.start(indexOf(full))
		s.awaitPeers("FULL", 1)
		s.await("space for the message", func() error {
			_, err := s.clients[0].Publish(t.Context(), "S", make([]byte, 500<<10))
			return err
		})
	})
}

// All servers lose the meta group's files. Streams continue from their most advanced replicas, with their
// consumers, also if one server was behind and another has lost everything. [JC-98]
func TestStreamsOutliveTheMetaGroup(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		s.create(jetstream.StreamConfig{Name: "EMPTY", Replicas: 3}, 0)
		st := s.create(jetstream.StreamConfig{Name: "S", Replicas: 3}, 2)
		must[jetstream.Consumer](t)(st.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "C"}))
		s.takeNext("S", "C", 1)
		s.stop(0)
		s.await("a message that N1 lacks", func() error {
			_, err := s.clients[1].Publish(t.Context(), "S", nil, jetstream.WithMsgID("3"))
			return err
		})
		s.await("N3 has it", func() error {
			if n := s.readJsz(2).Messages; n != 3 {
				return fmt.Errorf("it has %d messages", n)
			}
			return nil
		})
		s.stop(1)
		s.stop(2)
		s.removeMeta(0)
		s.dirs[1] = t.TempDir()
		s.removeMeta(2)
		clear(s.servers)
		for i := range s.servers {
			s.start(i)
		}
		s.awaitPeers("EMPTY", 3)
		s.awaitPeers("S", 3)
		s.expectMessages("S", 3)
		s.takeNext("S", "C", 2)
		must[*jetstream.PubAck](t)(s.clients[0].Publish(t.Context(), "EMPTY", nil))
		for i := range s.servers {
			s.awaitHealth(i, "", http.StatusOK, "ok")
		}
	})
}

// A server of the last release stores the records of removed servers without taking them for streams, and
// can itself be removed and admitted. [JC-37]
func TestRemovalBesideTheLastRelease(t *testing.T) {
	t.Parallel()
	s := startCluster(t, 3, 0)
	s.create(jetstream.StreamConfig{Name: "S", Replicas: 3}, 3)
	s.servers = append(s.servers, nil)
	s.clients = append(s.clients, nil)
	s.conns = append(s.conns, nil)
	s.dirs = append(s.dirs, t.TempDir())
	s.servers[3] = harness.StartLastRelease(t, s.config(3))
	s.awaitMetaSize(4)
	s.awaitHealth(3, "", http.StatusOK, "ok")
	system := s.connectAsSystem(0)
	s.expectCode(system, "SERVER.REMOVE", peerRequest(3), 0)
	s.awaitMetaSize(3)
	s.expectCode(system, "SERVER.ADMIT", peerRequest(3), 0)
	s.awaitMetaSize(4)

	follower := (indexOf(s.readJsz(0).Meta.Leader) + 1) % 3
	s.expectCode(system, "SERVER.REMOVE", peerRequest(follower), 0)
	s.stop(follower)
	s.awaitPeers("S", 3, fmt.Sprint("N", follower+1))
	s.servers[3].Stop(t)
	s.servers[3], s.servers[follower] = nil, nil
	s.servers[3] = harness.StartLastRelease(t, s.config(3))
	s.awaitHealth(3, "", http.StatusOK, "ok")
	s.expectMessages("S", 3)
	if n := s.readJsz(3).Streams; n != 1 {
		t.Errorf("the earlier version has %d streams", n)
	}
}

// Two of three servers return with empty disks while the third is away, and a stream's name is used again. The third
// quarantines its replica of the earlier stream, is healthy, and can have one of the new stream. [JC-95]
func TestNameUsedAgainAfterTwoDisksWereLost(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		s.fill(s.clients[0], "S", 3)
		for i := range s.servers {
			s.stop(i)
		}
		clear(s.servers)
		for i := range 2 {
			s.dirs[i] = t.TempDir()
			s.start(i)
		}
		s.expectCode(s.conns[0], "STREAM.CREATE.S", `{"name":"S"}`, 0)
		s.start(2)
		s.awaitMetaSize(3)
		var quarantined []string
		harness.WaitUpTo(t, 30*time.Second, "the former replica is quarantined", func() bool {
			quarantined = must[[]string](t)(filepath.Glob(filepath.Join(s.streamDir(2, "S.aside-*"), "*", "*.seg")))
			return len(quarantined) > 0
		})
		if n := bytes.Count(must[[]byte](t)(os.ReadFile(quarantined[0])), []byte("text of S")); n != fillCount {
			t.Errorf("N3 has kept %d messages of the former stream, want %d", n, fillCount)
		}
		for i := range s.servers {
			s.awaitHealth(i, "", http.StatusOK, "ok")
		}
		s.scale(jetstream.StreamConfig{Name: "S"}, 3)
		s.expectMessages("S", 0)
	})
}
