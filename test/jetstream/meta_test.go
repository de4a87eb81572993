package jetstream_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// fillCount is how many messages fill publishes.
const fillCount = 5

// fill makes a stream with messages, and returns the server that leads it when all replicas have them.
func (s *jsCluster) fill(js jetstream.JetStream, name string, replicas int) (leader int) {
	s.t.Helper()
	_, err := js.CreateStream(s.t.Context(), jetstream.StreamConfig{Name: name, Subjects: []string{name}, Replicas: replicas})
	check(s.t, err)
	for range fillCount {
		_, err := js.Publish(s.t.Context(), name, []byte("text of "+name))
		check(s.t, err)
	}
	return s.leaderOf(name, replicas)
}

// describe asks for a stream, and does not wait long for a server that has just ended.
func (s *jsCluster) describe(js jetstream.JetStream, name string) (*jetstream.StreamInfo, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
	defer cancel()
	st, err := js.Stream(ctx, name)
	if err != nil {
		return nil, err
	}
	return st.CachedInfo(), nil
}

// awaitFilled waits until a stream is served. From that moment it must have all that fill has published.
func (s *jsCluster) awaitFilled(js jetstream.JetStream, name string) {
	s.t.Helper()
	s.await(name+" is served again", func() error {
		info, err := s.describe(js, name)
		if err == nil && info.Cluster.Leader == "" {
			return errors.New("nobody leads it")
		}
		if err == nil && info.State.Msgs != fillCount {
			s.t.Fatalf("%s is back with %d messages of %d", name, info.State.Msgs, fillCount)
		}
		return err
	})
}

// countOnDisk returns how many of the messages that fill has published are in the files of a server.
func (s *jsCluster) countOnDisk(server int, name string) (n int) {
	s.t.Helper()
	for _, file := range must[[]string](s.t)(filepath.Glob(filepath.Join(s.streamDir(server, name), "*", "*.seg"))) {
		n += bytes.Count(must[[]byte](s.t)(os.ReadFile(file)), []byte("text of "+name))
	}
	return n
}

// metaDir returns the directory in which a server keeps the meta group's state and the journal.
func (s *jsCluster) metaDir(server int) string {
	return filepath.Join(s.dirs[server], "jetstream", "midge.state", "cluster")
}

// removeMeta removes the meta group's files from a server that is down.
func (s *jsCluster) removeMeta(server int) {
	s.t.Helper()
	_, err := os.Stat(s.metaDir(server))
	check(s.t, errors.Join(err, os.RemoveAll(s.metaDir(server))))
}

// damageMeta flips a bit in each of a stream's assignments in the meta group's files of a server that is down.
func (s *jsCluster) damageMeta(server int) {
	s.t.Helper()
	damaged := 0
	for _, file := range must[[]string](s.t)(filepath.Glob(filepath.Join(s.metaDir(server), "list-*", "*.seg"))) {
		data := must[[]byte](s.t)(os.ReadFile(file))
		damaged += bytes.Count(data, []byte(`"members"`))
		check(s.t, os.WriteFile(file, bytes.ReplaceAll(data, []byte(`"members"`), []byte(`"lembers"`)), 0o600))
	}
	if damaged == 0 {
		s.t.Fatalf("the meta group on N%d has no streams", server+1)
	}
}

// The meta group's files are damaged on one server of three, and later removed there: it recovers from the others, and
// has all its streams. Then they are damaged or removed on all. An R1 stream is assigned again; an R3 stream is
// offline, says why, and keeps its files until all servers are up. Then it is back. [JC-98]
func TestLostMetaGroupDeletesNothing(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		s.fill(s.clients[0], "THREE", 3)
		at := s.fill(s.clients[0], "ONE", 1)
		mishaps := []func(server int){s.damageMeta, s.removeMeta}
		for _, lose := range mishaps {
			s.stop(at)
			lose(at)
			s.start(at)
			s.awaitFilled(s.clients[at], "ONE")
			s.awaitFilled(s.clients[at], "THREE")
			s.leaderOf("THREE", 3)
		}

		for i := range s.servers {
			s.stop(i)
			mishaps[i%2](i)
		}
		clear(s.servers)
		first, last := []int{at, (at + 1) % 3}, (at+2)%3
		for _, i := range first {
			s.start(i)
		}
		s.awaitFilled(s.clients[at], "ONE")
		for _, i := range first {
			srv := s.servers[i]
			harness.WaitUntil(t, "the stream that is not listed is named, or gone", func() bool {
				_, err := os.Stat(s.streamDir(i, "THREE"))
				return err != nil || strings.Contains(srv.Log(), "'A > THREE' is offline: it has no assignment in the meta group")
			})
			if n := s.countOnDisk(i, "THREE"); n != fillCount {
				t.Fatalf("N%d has kept %d messages of %d", i+1, n, fillCount)
			}
		}
		if _, err := s.describe(s.clients[at], "THREE"); !isError(err, 10194) {
			t.Errorf("clients are told %v", err)
		}
		s.start(last)
		s.awaitFilled(s.clients[at], "THREE")
		s.awaitPeers("THREE", 3)
	})
}

// While the server of a stream is away the other two lose the meta group. They bootstrap a new one, in which another
// stream of that name is made and deleted. That deletion is not for the first stream, which is served again when its
// server returns.
func TestDeletionIsForOneStreamOnly(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		away := s.fill(s.clients[0], "S", 1)
		for i := range s.servers {
			s.stop(i)
		}
		clear(s.servers)
		for _, i := range []int{(away + 1) % 3, (away + 2) % 3} {
			s.removeMeta(i)
			s.start(i)
		}
		js := s.clients[(away+1)%3]
		s.await("another stream of that name", func() error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "S"})
			return err
		})
		check(t, js.DeleteStream(t.Context(), "S"))
		s.start(away)
		s.await("the first stream is listed", func() error {
			if _, err := os.Stat(s.streamDir(away, "S")); err != nil {
				t.Fatalf("the first stream was deleted too: %v", err)
			}
			names := js.StreamNames(t.Context())
			if <-names.Name() != "S" {
				return errors.Join(errors.New("it is not"), names.Err())
			}
			return nil
		})
		s.awaitFilled(js, "S")
	})
}

// Three servers of five end, the leader of a stream among them. The meta group has no quorum, and the stream, which
// has two replicas left, gets another leader and takes messages. [JC-43] [JC-47]
func TestPublishesNeedNoMetaLeader(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 5, 0)
		s.awaitMetaSize(5)
		leader := s.fill(s.clients[0], "S", 3)
		stay := s.findReplicas(s.clients[0], "S")[1:]
		for i := range s.servers {
			if i != leader && i != stay[0] && i != stay[1] {
				s.stop(i)
			}
		}
		s.stop(leader)
		for _, i := range stay {
			s.await("a list without a leader", func() error {
				if list := s.describeMeta(i); list.Leader != "" {
					return fmt.Errorf("%s leads it", list.Leader)
				}
				return nil
			})
		}
		for n := range uint64(10) {
			ack, err := s.clients[stay[n%2]].Publish(t.Context(), "S", nil, jetstream.WithRetryAttempts(20))
			if err != nil || ack.Sequence != fillCount+n+1 {
				t.Fatalf("without a meta leader a publish gets the response %+v, %v", ack, err)
			}
		}
	})
}

// metaGroup is the meta group as /jsz shows it.
type metaGroup struct {
	Leader   string        `json:"leader"`
	Size     int           `json:"cluster_size"`
	Replicas []metaReplica `json:"replicas"`
}

// metaReplica is another member of the meta group.
type metaReplica struct {
	Offline bool `json:"offline"`
}

// describeMeta returns a server's view of the meta group.
func (s *jsCluster) describeMeta(server int) metaGroup {
	s.t.Helper()
	var page struct {
		List metaGroup `json:"meta_cluster"`
	}
	harness.GetJSON(s.t, s.servers[server], "/jsz", &page)
	return page.List
}

// awaitMetaSize waits until all running servers see a meta group of this size.
func (s *jsCluster) awaitMetaSize(n int) {
	s.t.Helper()
	for i, js := range s.clients {
		if js == nil {
			continue
		}
		s.await("all servers are in the meta group", func() error {
			if list := s.describeMeta(i); list.Size != n {
				return fmt.Errorf("N%d knows of %d", i+1, list.Size)
			}
			return nil
		})
	}
}

// findReplicas returns the servers that have a stream, the one that leads it first.
func (s *jsCluster) findReplicas(js jetstream.JetStream, name string) (servers []int) {
	s.t.Helper()
	s.await("a leader of "+name, func() error {
		info, err := s.describe(js, name)
		if err != nil || info.Cluster.Leader == "" {
			return errors.Join(errors.New("there is none"), err)
		}
		servers = []int{int(info.Cluster.Leader[1] - '1')}
		for _, r := range info.Cluster.Replicas {
			servers = append(servers, int(r.Name[1]-'1'))
		}
		return nil
	})
	return servers
}
