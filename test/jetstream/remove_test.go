package jetstream_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// askToRemove sends a request that names a server, and returns its error code, 0 for none.
func askToRemove(t *testing.T, nc *nats.Conn, subject string, server int) jetstream.ErrorCode {
	t.Helper()
	var response struct{ Error jetstream.APIError }
	harness.RequestJSON(t, nc, subject, fmt.Sprintf(`{"peer":"N%d"}`, server+1), &response)
	return response.Error.ErrorCode
}

// Each original peer of a stream is removed in turn, also the only one of an R1 stream. The stream has all its
// messages after each removal. [JC-35] [JC-36]
func TestRemovedReplicasLeaveTheStreamWhole(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 4, 0)
		s.awaitMetaSize(4)
		js := s.clients[0]
		for _, replicas := range []int{1, 3} {
			name := fmt.Sprint("S", replicas)
			s.fill(js, name, replicas)
			for _, server := range s.findReplicas(js, name) {
				if code := askToRemove(t, s.conns[0], "$JS.API.STREAM.PEER.REMOVE."+name, server); code != 0 {
					t.Fatalf("taking %s off N%d is refused with %d", name, server+1, code)
				}
				s.await(name+" has moved", func() error {
					if now := s.findReplicas(js, name); len(now) != replicas || slices.Contains(now, server) {
						return fmt.Errorf("it is on %d", now)
					}
					return nil
				})
				s.awaitFilled(js, name)
			}
			check(t, js.DeleteStream(t.Context(), name)) // else the last server waits for another to transfer leadership to
		}
	})
}

// A replica that no other server can take is not removed. [JC-35] [JC-36]
func TestLastReplicaIsNotRemoved(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 1, 0)
		s.fill(s.clients[0], "S", 1)
		if code := askToRemove(t, s.conns[0], "$JS.API.STREAM.PEER.REMOVE.S", 0); code != 10075 {
			t.Fatalf("removing the last replica gets the error code %d", code)
		}
		s.awaitFilled(s.clients[0], "S")
	})
}

// A server with the only replica of a stream is removed. No other server recreates that stream: it is offline, and is
// back with all its messages when its server is. [JC-37]
func TestStreamOfARemovedServerComesBackWhole(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		s.awaitMetaSize(3)
		away := s.fill(s.clients[0], "S", 1)
		here := (away + 1) % 3
		s.stop(away)
		awaitOffline := func() {
			s.await("the stream is offline", func() error {
				_, err := s.describe(s.clients[here], "S")
				if isError(err, 10194) {
					t.Fatalf("the stream was given to a server that does not have it: %v", err)
				}
				if !isError(err, 10118) {
					return fmt.Errorf("its info says %w", err)
				}
				return nil
			})
		}
		awaitOffline()
		system := harness.Connect(t, s.servers[here], nats.UserInfo("sys", "sys"))
		if code := askToRemove(t, system, "$JS.API.SERVER.REMOVE", away); code != 0 {
			t.Fatalf("removing the server is refused with %d", code)
		}
		s.await("two servers are in the meta group", func() error {
			if list := s.describeMeta(here); list.Size != 2 {
				return fmt.Errorf("%d do", list.Size)
			}
			return nil
		})
		awaitOffline()
		s.start(away)
		s.awaitFilled(s.clients[here], "S")
	})
}

// Both servers of a stream are down, and one is removed. The stream is offline, not empty, and continues when the
// other one returns. [JC-36] [JC-37]
func TestRemovalWhileAllReplicasAreDown(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 5, 0)
		s.fill(s.clients[0], "S", 2)
		peers := s.awaitPeers("S", 2)
		removed, away := indexOf(peers[0]), indexOf(peers[1])
		s.stop(away)
		s.stop(removed)
		nc, js := s.client()
		s.expectCode(s.connectAsSystem(slices.Index(s.conns, nc)), "SERVER.REMOVE", peerRequest(removed), 0)
		s.expectCode(nc, "STREAM.INFO.S", "", 10118)
		s.servers[removed] = nil
		s.start(away)
		s.awaitFilled(js, "S")
		if now := s.awaitPeers("S", 2, peers[0]); !slices.Contains(now, peers[1]) {
			t.Errorf("it is on %v, and %s was not removed", now, peers[1])
		}
	})
}
