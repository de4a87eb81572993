package jetstream_test

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// loseMetaGroup stops the servers that run, and removes the meta group's files from all.
func (s *jsCluster) loseMetaGroup() {
	s.t.Helper()
	for i := range s.servers {
		if s.clients[i] != nil {
			s.stop(i)
		}
		s.removeMeta(i)
	}
	clear(s.servers)
}

// awaitQuarantined waits until a server has quarantined a stream with what fill has published, and has logged where.
func (s *jsCluster) awaitQuarantined(server int, name string) {
	s.t.Helper()
	var files []string
	harness.WaitUpTo(s.t, 30*time.Second, name+" is quarantined, and the log says where", func() bool {
		files = must[[]string](s.t)(filepath.Glob(filepath.Join(s.streamDir(server, name+".aside-*"), "*", "*.seg")))
		return len(files) > 0 && strings.Contains(s.servers[server].Log(), filepath.Base(filepath.Dir(filepath.Dir(files[0]))))
	})
	if n := bytes.Count(must[[]byte](s.t)(os.ReadFile(files[0])), []byte("text of "+name)); n != fillCount {
		s.t.Errorf("N%d has kept %d messages of %s, want %d", server+1, n, name, fillCount)
	}
}

// awaitMessages waits until the named stream has the given number of messages.
func (s *jsCluster) awaitMessages(name string, want uint64) {
	s.t.Helper()
	_, js := s.client()
	s.await(fmt.Sprint(want, " messages in ", name), func() error {
		info, err := s.describe(js, name)
		if err == nil && info.State.Msgs != want {
			return fmt.Errorf("it has %d", info.State.Msgs)
		}
		return err
	})
}

// A stream is deleted while its server is away, another one takes its name or subject, and all servers lose
// the meta group. The newer stream is served, whichever server is back first. [JC-98]
func TestSuccessorWinsAfterTheMetaGroupIsLost(t *testing.T) {
	for name, c := range map[string]struct {
		successor  jetstream.StreamConfig
		olderFirst bool
	}{
		"older first": {jetstream.StreamConfig{Name: "S"}, true},
		"newer first": {jetstream.StreamConfig{Name: "S"}, false},
		"replicated":  {jetstream.StreamConfig{Name: "S", Replicas: 2}, true},
		"subject":     {jetstream.StreamConfig{Name: "T", Subjects: []string{"S", "T"}}, true},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Simulate(t, func(t *testing.T) {
				s := startCluster(t, 3, 0)
				older := s.fill(s.clients[0], "S", 1)
				s.stop(older)
				nc, _ := s.client()
				s.expectCode(nc, "STREAM.DELETE.S", "", 0)
				s.create(c.successor, 2)
				newer := indexOf(s.awaitPeers(c.successor.Name, max(c.successor.Replicas, 1))[0])
				s.loseMetaGroup()

				first := newer
				last := older
				served := uint64(2)
				if c.olderFirst {
					first = older
					last = newer
					served = fillCount
				}
				s.start(first)
				s.start(3 - older - newer)
				s.awaitMessages("S", served)
				s.start(last)
				s.awaitQuarantined(older, "S")
				for i := range s.servers {
					s.awaitHealth(i, "", http.StatusOK, "ok")
				}
				s.awaitMessages(c.successor.Name, 2)
				s.awaitPeers(c.successor.Name, max(c.successor.Replicas, 1), fmt.Sprint("N", older+1))
				if ack := must[*jetstream.PubAck](t)(s.clients[older].Publish(t.Context(), "S", nil)); ack.Stream != c.successor.Name || ack.Sequence != 3 {
					t.Errorf("the next message is stored as %+v", ack)
				}
			})
		})
	}
}

// Streams are scaled down while a server is away, and all servers lose the meta group. That server is back before the
// streams are assigned again, and quarantines its replicas. [JC-98]
func TestStaleReplicasAfterTheMetaGroupIsLost(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		s.fill(s.clients[0], "ONE", 3)
		s.fill(s.clients[0], "TWO", 3)
		harness.WaitUntil(t, "N3 has applied all messages", func() bool { // a current replica may have the last one only in its log
			var page struct{ Messages int }
			harness.GetJSON(t, s.servers[2], "/jsz", &page)
			return page.Messages == 2*fillCount
		})
		s.stop(2)
		for name, replicas := range map[string]int{"ONE": 1, "TWO": 2} {
			s.expectCode(s.conns[0], "STREAM.UPDATE."+name, fmt.Sprintf(`{"name":%q,"num_replicas":%d}`, name, replicas), 0)
			s.awaitPeers(name, replicas, "N3")
			must[*jetstream.PubAck](t)(s.clients[0].Publish(t.Context(), name, nil))
		}
		peer := indexOf(s.awaitPeers("ONE", 1)[0])
		s.loseMetaGroup()
		s.start(2)
		s.start(1 - peer)
		s.awaitHealth(2, "?details=true", http.StatusServiceUnavailable, "ONE' could not be recovered")
		s.start(peer)
		for _, name := range []string{"ONE", "TWO"} {
			s.awaitQuarantined(2, name)
			s.awaitMessages(name, fillCount+1)
		}
		for i := range s.servers {
			s.awaitHealth(i, "", http.StatusOK, "ok")
		}
	})
}
