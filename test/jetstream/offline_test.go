package jetstream_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/testkit/harness"
)

// spoilMessages puts a file in the place of a stream's messages. The stream then cannot be opened, but its metadata can
// be read.
func spoilMessages(t *testing.T, dir string) {
	msgs := filepath.Join(dir, layout.MsgsDir)
	check(t, os.RemoveAll(msgs))
	check(t, os.WriteFile(msgs, nil, 0o600))
}

// spoilMetadata overwrites both generations of a stream's metadata.
func spoilMetadata(t *testing.T, dir string) {
	for _, file := range must[[]string](t)(filepath.Glob(filepath.Join(dir, layout.StreamFile+".meta*"))) {
		check(t, os.WriteFile(file, []byte("nothing that tells the subjects of the stream"), 0o600))
	}
}

// isRefusedAsOffline publishes a message to a stream.
func isRefusedAsOffline(nc *nats.Conn, stream string) bool {
	m, err := nc.Request(stream, nil, time.Second)
	return err == nil && strings.Contains(string(m.Data), `"err_code":10194`)
}

// createSentinel creates an unreplicated stream on a server that has its name as a tag. The returned function starts
// that server, once it is stopped, with the stream offline. It returns when the server refuses the stream's publishers.
// From then on, the absence of other refusals is not due to the startup.
func (s *jsCluster) createSentinel(i int) (start func()) {
	const name = "SENTINEL"
	s.create(jetstream.StreamConfig{Name: name, Placement: &jetstream.Placement{Tags: []string{fmt.Sprint("N", i+1)}}}, 1)
	return func() {
		spoilMessages(s.t, s.streamDir(i, name))
		s.start(i)
		for _, nc := range s.conns {
			harness.WaitUntil(s.t, "the sentinel refuses a publish", func() bool { return isRefusedAsOffline(nc, name) })
		}
	}
}

// startWithOfflineStream starts two servers with an unreplicated stream S, and restarts its server, home, after spoil
// has damaged it.
func startWithOfflineStream(t *testing.T, spoil func(t *testing.T, dir string)) (s *jsCluster, home int) {
	s = startCluster(t, 2, 0)
	s.create(jetstream.StreamConfig{Name: "S"}, 1)
	home = s.findReplicas(s.clients[0], "S")[0]
	s.stop(home)
	spoil(t, s.streamDir(home, "S"))
	s.start(home)
	return s, home
}

// An offline stream refuses the publishers on all servers, and counts their messages as dropped. [J-68] [I-30]
func TestOfflineStreamAnswersOverRoutes(t *testing.T) {
	for name, spoil := range map[string]func(*testing.T, string){"messages": spoilMessages, "metadata": spoilMetadata} {
		t.Run(name, func(t *testing.T) {
			harness.Simulate(t, func(t *testing.T) {
				s, home := startWithOfflineStream(t, spoil)
				for _, nc := range s.conns {
					harness.WaitUntil(t, "the publish is refused", func() bool { return isRefusedAsOffline(nc, "S") })
				}
				var page json.RawMessage
				harness.GetJSON(t, s.servers[home], "/dropz", &page)
				if !strings.Contains(string(page), `"stream_refused"`) || !strings.Contains(string(page), "stream is offline") {
					t.Errorf("/dropz has %s", page)
				}
			})
		})
	}
}

// The refusals end with the stream, even if some of its files cannot be removed. [J-68]
func TestDeletedOfflineStreamRefusesNothing(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s, home := startWithOfflineStream(t, spoilMessages)
		harness.WaitUntil(t, "the publish is refused", func() bool { return isRefusedAsOffline(s.conns[home], "S") })
		retry(t, "the stream is deleted", func(ctx context.Context) error { return deleteIfExists(ctx, s.clients[1-home], "S") })
		harness.WaitUntil(t, "nobody responds", func() bool {
			_, err := s.conns[home].Request("S", nil, time.Second)
			return errors.Is(err, nats.ErrNoResponders)
		})
	})
}

// A server still has the files of a deleted stream when the name is taken again. It does not refuse the publishers of
// the new stream, whose other replicas store their messages. [J-68]
func TestOfflineReplicaRefusesNoStoredPublish(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0, "server_tags: [$server_name]")
		startWithSentinel := s.createSentinel(2)
		config := jetstream.StreamConfig{Name: "S", Replicas: 3}
		s.create(config, 1)
		s.awaitPeers("S", 3)
		s.stop(2)
		obstructRemoval(t, s.streamDir(2, "S"))
		retry(t, "the stream is deleted", func(ctx context.Context) error { return deleteIfExists(ctx, s.clients[0], "S") })
		s.start(2)
		s.awaitLog(2, "rename metadata")
		s.await("the stream is created", func() error { _, err := s.clients[0].CreateStream(t.Context(), config); return err })
		s.stop(2)
		startWithSentinel() // the subjects of an offline stream are subscribed at startup
		s.awaitLog(2, "is offline: rename metadata")
		s.await("a publish is stored", func() error { _, err := s.clients[2].Publish(t.Context(), "S", nil); return err })
		for range 20 {
			if _, err := s.clients[2].Publish(t.Context(), "S", nil); errors.As(err, new(*jetstream.APIError)) && strings.Contains(err.Error(), "offline") {
				t.Fatal(err)
			}
		}
	})
}

// A server that waits for the meta group cannot tell whether another stream has taken the subject, so it refuses
// nothing until the wait has ended. [J-68] [JC-49]
func TestStartingServerRefusesNoPublish(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		const metaGroupWait = 5 * time.Second
		s, home := startWithOfflineStream(t, spoilMessages)
		s.stop(1 - home)
		s.stop(home)
		began := time.Now()
		s.start(home)
		harness.WaitUntil(t, "the publish is refused", func() bool { return isRefusedAsOffline(s.conns[home], "S") })
		if d := time.Since(began); d < metaGroupWait {
			t.Errorf("the publish is refused after %v", d)
		}
	})
}

// An offline replica does not make publishers wait for a stream that has no leader. [J-68]
func TestOfflineReplicaLeavesNoPublisherWaiting(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 2, 0, "server_tags: [$server_name]")
		startWithSentinel := s.createSentinel(0)
		s.create(jetstream.StreamConfig{Name: "S", Replicas: 2}, 1)
		s.awaitPeers("S", 2)
		s.stop(0)
		spoilMessages(t, s.streamDir(0, "S"))
		startWithSentinel()
		for _, nc := range s.conns {
			harness.WaitUntil(t, "nobody responds", func() bool {
				_, err := nc.Request("S", nil, time.Second)
				return errors.Is(err, nats.ErrNoResponders)
			})
		}
	})
}

// A leader does not try to hand over to a server whose replica is offline, because it would store nothing meanwhile.
// [JC-41]
func TestStepDownPassesOverAnOfflineReplica(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		s.create(jetstream.StreamConfig{Name: "S", Replicas: 3}, 1)
		leader := s.leaderOf("S", 3)
		broken := (leader + 1) % 3
		s.stop(broken)
		spoilMessages(t, s.streamDir(broken, "S"))
		s.start(broken)
		s.awaitLog(broken, "is the meta leader")
		s.expectCode(s.conns[leader], "STREAM.LEADER.STEPDOWN.S", fmt.Sprintf(`{"placement":{"preferred":"N%d"}}`, broken+1), 10005)
		s.expectCode(s.conns[leader], "STREAM.LEADER.STEPDOWN.S", "", 0)
		harness.WaitUntil(t, "the third server leads", func() bool { return s.findReplicas(s.clients[leader], "S")[0] == (leader+2)%3 })
	})
}

// Scaling down and up again replaces a replica whose messages cannot be opened. [JC-33]
func TestScalingReplacesAnOfflineReplica(t *testing.T) {
	for replicas := 1; replicas <= 2; replicas++ {
		t.Run(fmt.Sprint("R", replicas), func(t *testing.T) {
			harness.Simulate(t, func(t *testing.T) {
				s := startCluster(t, 3, 0)
				s.create(jetstream.StreamConfig{Name: "S", Replicas: 3}, 1)
				leader := s.leaderOf("S", 3)
				broken := (leader + 1) % 3
				s.stop(broken)
				spoilMessages(t, s.streamDir(broken, "S"))
				s.start(broken)
				s.awaitLog(broken, "is offline")
				for _, n := range []int{replicas, 3} {
					s.expectCode(s.conns[leader], "STREAM.UPDATE.S", fmt.Sprintf(`{"name":"S","subjects":["S"],"num_replicas":%d}`, n), 0)
					s.awaitPeers("S", n)
					s.awaitHealth(broken, "", http.StatusOK, "ok")
				}
				s.moveLeaderTo("S", broken)
				s.expectMessages("S", 1)
			})
		})
	}
}
