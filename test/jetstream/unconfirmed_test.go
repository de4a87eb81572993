package jetstream_test

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/test/harness"
)

// A server is killed between writing the directories of new streams and their assignments. When it returns it
// acknowledges nothing for them before the meta leader has decided: one whose name or subject was used again is
// discarded, and another is served. [JC-30]
func TestCreateIsInterruptedByAKill(t *testing.T) {
	t.Parallel()
	left := t.TempDir()
	alone := harness.StartEmbedded(t, fmt.Sprintf(`jetstream { store_dir: %q }, accounts { A { jetstream: enabled, users: [{user: a, password: a}] } }`, left))
	for name, subject := range map[string]string{"NAME": "NAME", "SUBJECT": "OTHER", "FREE": "FREE"} {
		callAPI(t, harness.Connect(t, alone, nats.UserInfo("a", "a")), "STREAM.CREATE."+name, fmt.Sprintf(`{"name":%q,"subjects":[%q]}`, name, subject))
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
}

// The server of one of two replicas is lost and removed. The other has every committed message, so it continues by
// itself, and gives a spare server a replica. [JC-37]
func TestServerOfOneOfTwoReplicasIsRemoved(t *testing.T) {
	t.Parallel()
	for _, lost := range []string{"leader", "follower"} {
		t.Run(lost, func(t *testing.T) {
			t.Parallel()
			s := startCluster(t, 3, 0)
			s.awaitMetaSize(3)
			s.create(jetstream.StreamConfig{Name: "S", Replicas: 2}, 5)
			gone, pair := s.leaderOf("S", 2), s.awaitPeers("S", 2)
			if lost == "follower" {
				gone = indexOf(pair[0]) + indexOf(pair[1]) - gone
			}
			s.stop(gone)
			s.await("the removal", func() error {
				if a := s.call(s.system((gone+1)%3), "SERVER.REMOVE", peerRequest(gone)); a.Error != nil {
					return fmt.Errorf("%+v", a.Error)
				}
				return nil
			})
			s.awaitPeers("S", 2, fmt.Sprint("N", gone+1))
			s.expectMessages("S", 5)
		})
	}
}

// A server that has just started knows no leader, and holds a delete which the leader answers. It does not
// carry that out later, on a new stream of the same name. [JC-23]
func TestHeldDeleteSparesTheSuccessor(t *testing.T) {
	t.Parallel()
	s := startCluster(t, 3, 0)
	s.awaitMetaSize(3)
	s.create(jetstream.StreamConfig{Name: "S", Replicas: 3}, 1)
	for round := range 3 {
		s.stop(0) // the first of the servers answers for a stream without a leader
		s.create(jetstream.StreamConfig{Name: fmt.Sprint("SYNC", round)}, 0)
		s.start(0)
		harness.Reaches(t, s.conns[1], s.conns[0], fmt.Sprint("sync.", round))
		s.await("the delete", func() error {
			if a := s.call(s.conns[1], "STREAM.DELETE.S", ""); a.Error != nil && a.code() != 10059 {
				return fmt.Errorf("%+v", a.Error)
			}
			return nil
		})
		s.create(jetstream.StreamConfig{Name: "S", Replicas: 3}, 2)
		s.awaitHealth(0, "", http.StatusOK, "ok")
		s.expectMessages("S", 2)
	}
}
