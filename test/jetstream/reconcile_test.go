package jetstream_test

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// awaitDetail waits until stream info says why the replicas differ from the assignment.
func (s *jsCluster) awaitDetail(nc *nats.Conn, name, want string) {
	s.t.Helper()
	s.await("stream info names "+want, func() error {
		if a := s.requestWithExtensions(nc, "STREAM.INFO."+name); a.Cluster == nil || a.Cluster.Desired == nil || a.Cluster.Desired.Status.Detail != want {
			return fmt.Errorf("%+v, %v", a.Cluster, a.Error)
		}
		return nil
	})
}

// awaitOfflineVoter waits until a stream has all its members, and shows the given one as offline. [JC-153]
func (s *jsCluster) awaitOfflineVoter(nc *nats.Conn, name, server string) {
	s.t.Helper()
	s.await("stream info names "+server, func() error {
		a := s.requestWithExtensions(nc, "STREAM.INFO."+name)
		isOffline := func(r *api.Replica) bool { return r.Name == server && r.Offline && !r.Current }
		if a.Cluster == nil || a.Cluster.Desired != nil || !slices.ContainsFunc(a.Cluster.Replicas, isOffline) {
			return fmt.Errorf("%+v, %v", a.Cluster, a.Error)
		}
		return nil
	})
}

// awaitNoFiles waits until no server has a directory for a stream, quarantined or not.
func (s *jsCluster) awaitNoFiles(name string) {
	s.t.Helper()
	for i := range s.dirs {
		harness.WaitUntil(s.t, "the files are gone", func() bool { return len(must[[]string](s.t)(filepath.Glob(s.streamDir(i, name)+"*"))) == 0 })
	}
}

// One server has JetStream for an account later than the others, as in a rolling reload. The stream works
// without it, both ends say what is missing, and it gets its replica by itself.
func TestAccountComesLateToOneServer(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		s.awaitMetaSize(3)
		first := indexOf(s.describeMeta(0).Leader)
		late := 2 // the last by name, so that it is not the one to create the stream
		if first == late {
			s.expectCode(s.connectAsSystem(0), "META.LEADER.STEPDOWN", "", 0)
		}
		whole := s.config(late)
		s.servers[late].Reload(t, strings.Replace(whole, "A { jetstream { max_file: 2MB, max_mem: 1MB },", "B { jetstream: enabled }, A {", 1))
		s.await("a stream on two of three", func() error {
			_, err := s.clients[0].CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Replicas: 3})
			return err
		})
		must[*jetstream.PubAck](t)(s.clients[0].Publish(t.Context(), "S", nil))
		s.awaitDetail(s.conns[0], "S", "N3: its account is unknown or has no JetStream")
		s.awaitHealth(late, "?details=true", http.StatusOK, "does not match its assignment: its account is unknown")
		s.servers[late].Reload(t, whole)
		s.awaitPeers("S", 3)
		harness.WaitUntil(t, "the late replica has the message, and nothing is left to say", func() bool {
			_, body := harness.Get(t, s.servers[late], "/healthz?details=true")
			return s.readJsz(late).Messages == 1 && !strings.Contains(string(body), "assignment")
		})
	})
}

// A replica cannot be created while a file is in the place of the account's directory. The server says so, and
// creates it when the file is gone.
func TestFailedStepIsRetried(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		obstacle := filepath.Dir(s.streamDir(2, "S"))
		check(t, os.MkdirAll(filepath.Dir(obstacle), 0o700))
		check(t, os.WriteFile(obstacle, nil, 0o600))
		s.await("a stream on two of three", func() error {
			_, err := s.clients[0].CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Replicas: 3})
			return err
		})
		s.awaitHealth(2, "?details=true", http.StatusServiceUnavailable, "does not match its assignment: its replica is missing: ")
		check(t, os.Remove(obstacle))
		s.awaitPeers("S", 3)
		s.awaitHealth(2, "", http.StatusOK, "ok")
	})
}

// With one server of three away, and the other two restarted since, a stream is created with three replicas and
// another one grows to three. The server gets both when it returns.
func TestTwoOfThreeCreateAndGrow(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		s.awaitMetaSize(3)
		grown := jetstream.StreamConfig{Name: "GROWN"}
		s.create(grown, 5)
		at := indexOf(s.awaitPeers("GROWN", 1)[0])
		away, other := (at+1)%3, (at+2)%3
		for _, i := range []int{at, other} {
			harness.WaitUntil(t, "the places are saved", func() bool {
				m, err := metafile.Read(vfs.OS{}, s.metaDir(i), "places")
				return err == nil && strings.Contains(string(m.Data), fmt.Sprintf(`"N%d"`, away+1))
			})
		}
		for _, i := range []int{away, at, other} {
			s.stop(i)
		}
		clear(s.servers)
		s.start(at)
		s.start(other)
		s.awaitHealth(at, "", http.StatusOK, "ok")
		s.awaitHealth(other, "", http.StatusOK, "ok")
		s.expectCode(s.conns[at], "STREAM.UPDATE.GROWN", `{"name":"GROWN","num_replicas":3}`, 0)
		s.expectCode(s.conns[at], "STREAM.CREATE.NEW", `{"name":"NEW","num_replicas":3}`, 0)
		for _, name := range []string{"GROWN", "NEW"} {
			s.awaitOfflineVoter(s.conns[at], name, fmt.Sprintf("N%d", away+1))
			must[*jetstream.PubAck](t)(s.clients[other].Publish(t.Context(), name, nil))
		}
		s.expectCode(s.conns[at], "STREAM.UPDATE.NEW", `{"name":"NEW","num_replicas":5}`, 10005)
		s.start(away)
		s.awaitPeers("GROWN", 3)
		s.awaitPeers("NEW", 3)
		harness.WaitUntil(t, "it has all messages", func() bool { return s.readJsz(away).Messages == 7 })
	})
}

// None of many creates at once fails because the servers are busy with each other's.
func TestManyCreatesAtOnce(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		const streams = 100
		s := startCluster(t, 3, 0)
		s.awaitMetaSize(3)
		harness.Parallel(t, streams, streams, func(i int) error {
			m, err := s.conns[i%3].Request(fmt.Sprint(api.Prefix, "STREAM.CREATE.S", i), fmt.Appendf(nil, `{"name":"S%d","num_replicas":3}`, i), time.Minute)
			if err == nil && strings.Contains(string(m.Data), `"error"`) {
				err = errors.New(string(m.Data))
			}
			return err
		})
		for i := range s.servers {
			harness.WaitUntil(t, "all replicas are there", func() bool { return s.readJsz(i).Streams == streams })
		}
	})
}

// A stream that is created right after one of its name was deleted is a new one, and leaves no files of the old.
func TestNameIsUsedAgainAtOnce(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		s.awaitMetaSize(3)
		for i := range 12 {
			js := s.clients[i%3]
			must[jetstream.Stream](t)(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Replicas: 3}))
			if ack := must[*jetstream.PubAck](t)(js.Publish(t.Context(), "S", nil)); ack.Sequence != 1 {
				t.Fatalf("round %d: the first message has the sequence %d", i, ack.Sequence)
			}
			check(t, js.DeleteStream(t.Context(), "S"))
		}
		s.awaitNoFiles("S")
	})
}

// Two streams with two replicas lose one server. One is deleted, and the other continues with one replica and all its
// messages. The server does not bring anything back when it returns.
func TestOneOfTwoReplicasIsLost(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		s.awaitMetaSize(3)
		on := make(map[string][]string)
		for _, name := range []string{"KEPT", "GONE"} {
			s.create(jetstream.StreamConfig{Name: name, Replicas: 2}, 5)
			on[name] = s.awaitPeers(name, 2)
		}
		lost := on["KEPT"][0] // two pairs of three servers have one in common
		if lost != on["GONE"][0] && lost != on["GONE"][1] {
			lost = on["KEPT"][1]
		}
		s.stop(indexOf(lost))
		nc, js := s.client()
		for _, name := range []string{"KEPT", "GONE"} {
			s.await("no leader", func() error {
				if a := s.request(nc, "STREAM.INFO."+name, ""); a.Cluster == nil || a.Cluster.Leader != "" {
					return fmt.Errorf("%+v, %v", a.Cluster, a.Error)
				}
				return nil
			})
		}
		s.expectCode(nc, "STREAM.DELETE.GONE", "", 0)
		s.expectCode(nc, "STREAM.UPDATE.KEPT", `{"name":"KEPT","num_replicas":1}`, 0)
		s.awaitPeers("KEPT", 1, lost)
		must[*jetstream.PubAck](t)(js.Publish(t.Context(), "KEPT", nil))
		s.start(indexOf(lost))
		s.awaitHealth(indexOf(lost), "", http.StatusOK, "ok")
		s.awaitNoFiles("GONE")
		s.awaitPeers("KEPT", 1, lost)
		s.expectMessages("KEPT", 6)
	})
}

// Followers start and stop serving direct gets with an update, and one that becomes the leader has the new limits:
// with the old ones it would remove acknowledged messages.
func TestFollowersAdoptAnUpdate(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		config := jetstream.StreamConfig{Name: "S", Replicas: 3, MaxMsgs: 2, MaxMsgsPerSubject: 2}
		s.create(config, 2)
		update := func() { must[jetstream.Stream](t)(s.clients[0].UpdateStream(t.Context(), config)) }
		for _, config.AllowDirect = range []bool{true, false} {
			update()
			for _, srv := range s.servers {
				harness.WaitUntil(t, fmt.Sprint("direct gets are served: ", config.AllowDirect), func() bool {
					_, body := harness.Get(t, srv, "/subsz?subs=1&acc=A")
					return strings.Contains(string(body), "DIRECT.GET.S") == config.AllowDirect
				})
			}
		}
		config.MaxMsgs, config.MaxMsgsPerSubject = 5, -1
		update()
		before := s.awaitPeers("S", 3)[0]
		s.expectCode(s.conns[0], "STREAM.LEADER.STEPDOWN.S", "", 0)
		harness.WaitUntil(t, "another leader", func() bool { return s.awaitPeers("S", 3)[0] != before })
		for range 4 {
			must[*jetstream.PubAck](t)(s.clients[0].Publish(t.Context(), "S", nil))
		}
		s.expectMessages("S", 5)
	})
}

// ACCOUNT.PURGE on a single server deletes the streams of one account, also of one that is no longer configured.
// Files of others stay. [JC-63]
func TestPurgeAccountOnOneServer(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		dir := t.TempDir()
		config := func(accounts ...string) string {
			text := fmt.Sprintf("jetstream { store_dir: %q }\nsystem_account: SYS\naccounts {\nSYS { users: [{user: sys, password: sys}] }\n", dir)
			for _, name := range accounts {
				text += fmt.Sprintf("%s { jetstream: enabled, users: [{user: %[1]s, password: x}] }\n", name)
			}
			return text + "}\n"
		}
		s := &jsCluster{t: t, servers: []harness.Server{harness.StartEmbedded(t, config("A", "B", "C"))}}
		for _, name := range []string{"A", "B", "C"} {
			nc := harness.Connect(t, s.servers[0], nats.UserInfo(name, "x"))
			s.expectCode(nc, "STREAM.CREATE.F", `{"name":"F"}`, 0)
		}
		notes := filepath.Join(dir, "jetstream", "A", "F", "notes.txt")
		check(t, os.WriteFile(notes, []byte("mine"), 0o600))
		s.servers[0].Stop(t)
		s.servers[0] = harness.StartEmbedded(t, config("A", "C"))
		s.expectCode(harness.Connect(t, s.servers[0], nats.UserInfo("A", "x")), "STREAM.CREATE.M", `{"name":"M","storage":"memory"}`, 0)
		sys := s.connectAsSystem(0)
		s.expectCode(sys, "ACCOUNT.PURGE.NOBODY", "", 10035)
		for _, name := range []string{"A", "B"} {
			if !s.expectCode(sys, "ACCOUNT.PURGE."+name, "", 0).Initiated {
				t.Errorf("the purge of %s is not initiated", name)
			}
		}
		if n := s.readJsz(0).Streams; n != 1 {
			t.Errorf("%d streams are left, want the file stream of C", n)
		}
		if left := must[[]string](t)(filepath.Glob(filepath.Join(dir, "jetstream", "A", "*", "*"))); len(left) != 1 || left[0] != notes {
			t.Errorf("A has %v", left)
		}
		if _, err := os.Stat(filepath.Join(dir, "jetstream", "B")); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the directory of B: %v", err)
		}
	})
}
