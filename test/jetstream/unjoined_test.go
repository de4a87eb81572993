package jetstream_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A new replica is removed if its assignment is withdrawn before the stream's Raft group has added it. [JC-39]
func TestReplicaThatNeverJoinedIsRemoved(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c := startCabled(t, nil)
		c.createBucket("B")
		config := must[jetstream.Stream](t)(c.admin.Stream(t.Context(), "KV_B")).CachedInfo().Config
		config.Placement = nil
		must[jetstream.Stream](t)(c.admin.UpdateStream(t.Context(), config))
		leader, follower, other := c.roles("KV_B")
		c.leadMeta(follower)
		nc := c.connect(leader).Conn()
		expect := func(subject, body string, has bool) {
			t.Helper()
			response := must[*nats.Msg](t)(nc.Request("$JS.API."+subject, []byte(body), timeout)).Data
			if strings.Contains(string(response), `"error"`) {
				t.Fatalf("%s: %s", subject, response)
			}
			harness.WaitUpTo(t, timeout, "the fourth server follows "+subject, func() bool {
				_, page := harness.Get(t, c.servers[outsider], "/jsz?streams=1")
				return strings.Contains(string(page), `"KV_B"`) == has
			})
		}

		c.stallReplication(leader, outsider)
		expect("STREAM.PEER.REMOVE.KV_B", fmt.Sprintf(`{"peer":"N%d"}`, other+1), true)
		expect("STREAM.CANCEL_MOVE.KV_B", "", false)
	})
}

// A server without its journal cannot learn from a stream's group that it was removed. It quarantines the replica once
// the stream has a leader without it. [JC-38] [JC-98]
func TestDroppedReplicaWithoutJournalIsQuarantined(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		s.fill(s.clients[0], "S", 3)
		s.awaitPeers("S", 3)
		harness.WaitUpTo(t, timeout, "N3 has the messages", func() bool { return s.readJsz(2).Messages == fillCount })
		s.stop(2)
		s.awaitOffline(0, 1)
		s.expectCode(s.conns[0], "STREAM.UPDATE.S", `{"name":"S","num_replicas":2}`, 0)
		s.awaitPeers("S", 2, "N3")
		s.removeMeta(2)
		s.start(2)
		s.awaitQuarantined(2, "S")
		s.awaitHealth(2, "", http.StatusOK, "ok")
		s.expectMessages("S", fillCount)
	})
}
