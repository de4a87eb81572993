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

	"github.com/midge-nats/midge/test/harness"
)

// fillCount is how many messages fill publishes.
const fillCount = 5

// fill makes a stream with messages, and returns the server that leads it when all copies have them.
func (s *sharedCluster) fill(js jetstream.JetStream, name string, copies int) (leader int) {
	s.t.Helper()
	_, err := js.CreateStream(s.t.Context(), jetstream.StreamConfig{Name: name, Subjects: []string{name}, Replicas: copies})
	check(s.t, err)
	for range fillCount {
		_, err := js.Publish(s.t.Context(), name, []byte("text of "+name))
		check(s.t, err)
	}
	return s.leaderOf(name, copies)
}

// describe asks for a stream, and does not wait long for a server that has just ended.
func (s *sharedCluster) describe(js jetstream.JetStream, name string) (*jetstream.StreamInfo, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
	defer cancel()
	st, err := js.Stream(ctx, name)
	if err != nil {
		return nil, err
	}
	return st.CachedInfo(), nil
}

// awaitWhole waits until a stream is served. It has to have what fill has published as soon as it is.
func (s *sharedCluster) awaitWhole(js jetstream.JetStream, name string) {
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
func (s *sharedCluster) countOnDisk(server int, name string) (n int) {
	s.t.Helper()
	for _, file := range must[[]string](s.t)(filepath.Glob(filepath.Join(s.folder(server, name), "*", "*.seg"))) {
		n += bytes.Count(must[[]byte](s.t)(os.ReadFile(file)), []byte("text of "+name))
	}
	return n
}

// listFolder returns where a server keeps the list of streams, and the journal of its groups.
func (s *sharedCluster) listFolder(server int) string {
	return filepath.Join(s.dirs[server], "cluster")
}

// removeList removes the list of streams from the disk of a server that is down.
func (s *sharedCluster) removeList(server int) {
	s.t.Helper()
	_, err := os.Stat(s.listFolder(server))
	check(s.t, errors.Join(err, os.RemoveAll(s.listFolder(server))))
}

// damageList changes a bit in each entry that the list of a server that is down has for a stream.
func (s *sharedCluster) damageList(server int) {
	s.t.Helper()
	damaged := 0
	for _, file := range must[[]string](s.t)(filepath.Glob(filepath.Join(s.listFolder(server), "list-*", "*.seg"))) {
		data := must[[]byte](s.t)(os.ReadFile(file))
		damaged += bytes.Count(data, []byte(`"members"`))
		check(s.t, os.WriteFile(file, bytes.ReplaceAll(data, []byte(`"members"`), []byte(`"lembers"`)), 0o600))
	}
	if damaged == 0 {
		s.t.Fatalf("the list of N%d has no streams", server+1)
	}
}

// The list of streams is damaged on one server of three, and later removed there: it gets the others', and has all
// its streams. Then the list is damaged or removed on all. A stream with one copy is listed anew; one with three is
// offline, says why, and keeps its files until all servers are up. Then it is back. [JC-98]
func TestLostListDeletesNothing(t *testing.T) {
	t.Parallel()
	s := startSharing(t, 3, 0)
	s.fill(s.clients[0], "THREE", 3)
	at := s.fill(s.clients[0], "ONE", 1)
	mishaps := []func(server int){s.damageList, s.removeList}
	for _, lose := range mishaps {
		s.stop(at)
		lose(at)
		s.start(at)
		s.awaitWhole(s.clients[at], "ONE")
		s.awaitWhole(s.clients[at], "THREE")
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
	s.awaitWhole(s.clients[at], "ONE")
	for _, i := range first {
		srv := s.servers[i]
		harness.Until(t, "the stream that is not listed is named, or gone", func() bool {
			_, err := os.Stat(s.folder(i, "THREE"))
			return err != nil || strings.Contains(srv.Log(), "'A > THREE' is offline: it is not in the list of streams")
		})
		if n := s.countOnDisk(i, "THREE"); n != fillCount {
			t.Fatalf("N%d has kept %d messages of %d", i+1, n, fillCount)
		}
	}
	if _, err := s.describe(s.clients[at], "THREE"); !isError(err, 10194) {
		t.Errorf("clients are told %v", err)
	}
	s.start(last)
	s.awaitWhole(s.clients[at], "THREE")
	s.holders("THREE", 3)
}

// While the server of a stream is away the other two lose the list. They begin a new one, in which another stream of
// that name is made and deleted. That deletion is not for the first stream, which is served again when its server returns.
func TestDeletionIsForOneStreamOnly(t *testing.T) {
	t.Parallel()
	s := startSharing(t, 3, 0)
	away := s.fill(s.clients[0], "S", 1)
	for i := range s.servers {
		s.stop(i)
	}
	clear(s.servers)
	for _, i := range []int{(away + 1) % 3, (away + 2) % 3} {
		s.removeList(i)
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
		if _, err := os.Stat(s.folder(away, "S")); err != nil {
			t.Fatalf("the first stream was deleted too: %v", err)
		}
		names := js.StreamNames(t.Context())
		if <-names.Name() != "S" {
			return errors.Join(errors.New("it is not"), names.Err())
		}
		return nil
	})
	s.awaitWhole(js, "S")
}

// Three servers of five end, the leader of a stream among them. Nobody can lead the list of streams, and the stream,
// which has two copies left, gets another leader and takes messages. [JC-43] [JC-47]
func TestPublishesNeedNoLeaderOfTheList(t *testing.T) {
	t.Parallel()
	s := startSharing(t, 5, 0)
	s.awaitKeepers(5)
	leader := s.fill(s.clients[0], "S", 3)
	stay := s.findCopies(s.clients[0], "S")[1:]
	for i := range s.servers {
		if i != leader && i != stay[0] && i != stay[1] {
			s.stop(i)
		}
	}
	s.stop(leader)
	for _, i := range stay {
		s.await("a list without a leader", func() error {
			if list := s.describeList(i); list.Leader != "" {
				return fmt.Errorf("%s leads it", list.Leader)
			}
			return nil
		})
	}
	for n := range uint64(10) {
		ack, err := s.clients[stay[n%2]].Publish(t.Context(), "S", nil, jetstream.WithRetryAttempts(20))
		if err != nil || ack.Sequence != fillCount+n+1 {
			t.Fatalf("without a leader of the list a publish is answered with %+v, %v", ack, err)
		}
	}
}

// listGroup is who keeps the list of streams.
type listGroup struct {
	Leader   string        `json:"leader"`
	Size     int           `json:"cluster_size"`
	Replicas []listReplica `json:"replicas"`
}

// listReplica is another server that keeps the list.
type listReplica struct {
	Offline bool `json:"offline"`
}

// describeList returns what a server knows of those who keep the list.
func (s *sharedCluster) describeList(server int) listGroup {
	s.t.Helper()
	var page struct {
		List listGroup `json:"meta_cluster"`
	}
	harness.GetJSON(s.t, s.servers[server], "/jsz", &page)
	return page.List
}

// awaitKeepers waits until all running servers know that so many keep the list.
func (s *sharedCluster) awaitKeepers(n int) {
	s.t.Helper()
	for i, js := range s.clients {
		if js == nil {
			continue
		}
		s.await("all servers keep the list", func() error {
			if list := s.describeList(i); list.Size != n {
				return fmt.Errorf("N%d knows of %d", i+1, list.Size)
			}
			return nil
		})
	}
}

// findCopies returns the servers that have a stream, the one that leads it first.
func (s *sharedCluster) findCopies(js jetstream.JetStream, name string) (servers []int) {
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
