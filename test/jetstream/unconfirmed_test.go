package jetstream_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A server is killed between writing the directories of new streams and their assignments. When it returns it
// acknowledges nothing for them before the meta leader has decided: one whose name or subject was used again is
// discarded, and another is served. [JC-30]
func TestCreateIsInterruptedByAKill(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		left := t.TempDir()
		alone := harness.StartEmbedded(t,
			fmt.Sprintf(`jetstream { store_dir: %q }, accounts { A { jetstream: enabled, users: [{user: a, password: a}] } }`, left))
		for name, subject := range map[string]string{"NAME": "NAME", "SUBJECT": "OTHER", "FREE": "FREE"} {
			requestAPI(t, harness.Connect(t, alone, nats.UserInfo("a", "a")), "STREAM.CREATE."+name, fmt.Sprintf(`{"name":%q,"subjects":[%q]}`, name, subject))
		}
		alone.Stop(t)

		s := startCluster(t, 3, 0)
		s.awaitMetaSize(3)
		s.stop(2)
		s.create(jetstream.StreamConfig{Name: "NAME", Replicas: 2}, 3)
		s.create(jetstream.StreamConfig{Name: "OTHER"}, 3)
		s.stop(0)
		s.stop(1)
		check(t, os.CopyFS(filepath.Dir(s.streamDir(2, "NAME")), os.DirFS(filepath.Join(left, "jetstream", "A"))))
		s.start(2)
		s.awaitHealth(2, "?details=true", http.StatusServiceUnavailable, "is not served until there is a meta leader")
		for _, subject := range []string{"NAME", "OTHER", "FREE"} {
			if _, err := s.conns[2].Request(subject, nil, timeout); !errors.Is(err, nats.ErrNoResponders) {
				t.Errorf("a publish to %s gets %v", subject, err)
			}
		}

		s.start(0)
		s.start(1)
		s.awaitHealth(2, "", http.StatusOK, "ok")
		s.awaitPeers("NAME", 2)
		s.expectMessages("NAME", 3)
		s.expectMessages("OTHER", 3)
		s.expectMessages("FREE", 0)
		s.awaitNoFiles("SUBJECT")
		if found := must[[]string](t)(filepath.Glob(s.streamDir(2, "NAME") + ".*")); len(found) > 0 {
			t.Errorf("left are %v", found)
		}
	})
}

// The server of one of two replicas is lost and removed. The other has every committed message, so it continues by
// itself, and gives a spare server a replica. [JC-37]
func TestServerOfOneOfTwoReplicasIsRemoved(t *testing.T) {
	for _, lost := range []string{"leader", "follower"} {
		t.Run(lost, func(t *testing.T) {
			harness.Simulate(t, func(t *testing.T) {
				s := startCluster(t, 3, 0)
				s.awaitMetaSize(3)
				s.create(jetstream.StreamConfig{Name: "S", Replicas: 2}, 5)
				gone, pair := s.leaderOf("S", 2), s.awaitPeers("S", 2)
				if lost == "follower" {
					gone = indexOf(pair[0]) + indexOf(pair[1]) - gone
				}
				s.stop(gone)
				s.await("the removal", func() error {
					if a := s.request(s.connectAsSystem((gone+1)%3), "SERVER.REMOVE", peerRequest(gone)); a.Error != nil {
						return fmt.Errorf("%+v", a.Error)
					}
					return nil
				})
				s.awaitPeers("S", 2, fmt.Sprint("N", gone+1))
				s.expectMessages("S", 5)
			})
		})
	}
}

// A server that is cut off from a stream's leader keeps a delete request waiting, while the leader executes it and
// responds. The cut-off server must not execute the request later, on a new stream of the same name. [JC-23]
func TestHeldDeleteSparesTheSuccessor(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c := startCabled(t, nil)
		c.leadMeta(outsider)
		create := func(name string, replicas int, tags ...string) {
			t.Helper()
			retry(t, name+" is created", func(ctx context.Context) error {
				_, err := c.admin.CreateStream(ctx, jetstream.StreamConfig{Name: name, Replicas: replicas, Placement: &jetstream.Placement{Tags: tags}})
				return err
			})
		}
		create("S", 3, "replica")
		create("OTHER", 2, "replica", "!N2")
		retry(t, "N2 leads the stream", func(ctx context.Context) error {
			if leader, _, _ := c.roles("S"); leader != 1 {
				_, err := c.admin.Conn().RequestWithContext(ctx, "$JS.API.STREAM.LEADER.STEPDOWN.S", []byte(`{"placement":{"preferred":"N2"}}`))
				return errors.Join(fmt.Errorf("N%d leads it", leader+1), err)
			}
			return nil
		})
		c.stallReplication(0, 1) // N1 is the first by name, and stands in for a missing leader
		c.awaitLeaderless(0, "S")
		check(t, c.admin.DeleteStream(t.Context(), "S"))
		create("S", 1, "N1")
		put(t, c.connect(0).Conn(), "S", "stored")

		// Wait until N1 has stopped holding the delete. A later request that N1 holds for the maximum time is refused
		// only after that.
		c.stallReplication(0, 2)
		c.awaitLeaderless(0, "OTHER")
		if m := must[*nats.Msg](t)(c.admin.Conn().Request("$JS.API.STREAM.PURGE.OTHER", nil, timeout)); !strings.Contains(string(m.Data), "10008") {
			t.Fatalf("a request without a leader gets %s", m.Data)
		}
		if c.lastSeqOn(0, "S") != 1 {
			t.Error("the new stream is deleted")
		}
	})
}

// awaitLeaderless waits until a server's replica of a stream knows no leader.
func (c *cabledCluster) awaitLeaderless(server int, stream string) {
	c.t.Helper()
	harness.WaitUpTo(c.t, 2*timeout, "the replica knows no leader", func() bool {
		var jsz struct {
			Accounts []struct {
				Streams []struct {
					Name    string
					Cluster struct{ Leader string }
				} `json:"stream_detail"`
			} `json:"account_details"`
		}
		harness.GetJSON(c.t, c.servers[server], "/jsz?streams=1", &jsz)
		for _, a := range jsz.Accounts {
			for _, s := range a.Streams {
				if s.Name == stream {
					return s.Cluster.Leader == ""
				}
			}
		}
		return false
	})
}
