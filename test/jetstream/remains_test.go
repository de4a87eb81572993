package jetstream_test

import (
	"encoding/json"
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

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// awaitReplicas waits until a stream has the given number of replicas and all are current. It returns their servers,
// the leader first.
func (s *jsCluster) awaitReplicas(nc *nats.Conn, name string, replicas int) (servers []int) {
	s.t.Helper()
	s.await("the replicas of "+name, func() error {
		c := s.request(nc, "STREAM.INFO."+name, "").Cluster
		if c == nil || c.Leader == "" || c.Desired != nil || len(c.Replicas) != replicas-1 {
			return fmt.Errorf("%+v", c)
		}
		servers = []int{int(c.Leader[1] - '1')}
		for _, r := range c.Replicas {
			servers = append(servers, int(r.Name[1]-'1'))
			if !r.Current {
				return errors.New(r.Name + " is not current")
			}
		}
		return nil
	})
	return servers
}

// A replica that is dropped while its server is away leaves nothing there, so a message that is erased
// meanwhile is in no file. [J-14]
func TestDroppedReplicaLeavesNoFiles(t *testing.T) {
	const secret = "what was erased"
	update := func(s *jsCluster, nc *nats.Conn, replicas int) {
		s.expectCode(nc, "STREAM.UPDATE.S", fmt.Sprintf(`{"name":"S","num_replicas":%d}`, replicas), 0)
	}
	erase := func(s *jsCluster, nc *nats.Conn) { s.expectCode(nc, "STREAM.MSG.DELETE.S", `{"seq":1}`, 0) }
	for name, x := range map[string]struct {
		far, replicas int
		drop          func(s *jsCluster, nc *nats.Conn)
	}{
		"scaled down": {0, 3, func(s *jsCluster, nc *nats.Conn) {
			update(s, nc, 1)
			s.awaitReplicas(nc, "S", 1)
			erase(s, nc)
		}},
		"survivor of two": {0, 2, func(s *jsCluster, nc *nats.Conn) {
			s.await("no leader", func() error {
				if c := s.request(nc, "STREAM.INFO.S", "").Cluster; c == nil || c.Leader != "" {
					return fmt.Errorf("%+v", c)
				}
				return nil
			})
			update(s, nc, 1)
			s.awaitReplicas(nc, "S", 1)
			erase(s, nc)
		}},
		"moved to another cluster": {3, 3, func(s *jsCluster, nc *nats.Conn) {
			s.expectCode(nc, "STREAM.UPDATE.S", `{"name":"S","num_replicas":3,"placement":{"cluster":"FAR"}}`, 0)
			s.awaitReplicas(nc, "S", 3)
			erase(s, nc)
		}},
		"deleted, and its name used again": {0, 3, func(s *jsCluster, nc *nats.Conn) {
			erase(s, nc)
			for range 2 {
				s.expectCode(nc, "STREAM.DELETE.S", "", 0)
				s.expectCode(nc, "STREAM.CREATE.S", `{"name":"S"}`, 0)
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Simulate(t, func(t *testing.T) {
				s := startCluster(t, 3+x.far, x.far)
				s.expectCode(s.conns[0], "STREAM.CREATE.S", fmt.Sprintf(`{"name":"S","num_replicas":%d}`, x.replicas), 0)
				s.awaitReplicas(s.conns[0], "S", x.replicas)
				must[*jetstream.PubAck](t)(s.clients[0].Publish(t.Context(), "S", []byte(secret)))
				away := slices.Max(s.awaitReplicas(s.conns[0], "S", x.replicas)) // the others connect to the first server
				harness.WaitUntil(t, "the replica has the message", func() bool { return anyFileContains(s.streamDir(away, "S"), secret) })
				s.stop(away)
				x.drop(s, s.conns[0])
				s.start(away)
				harness.WaitUpTo(t, 45*time.Second, "the message is in no file", func() bool { return !anyFileContains(s.dirs[away], secret) })
			})
		})
	}
}

// quarantineCopy copies a stream's directory into quarantine, where the server puts a replica that it cannot use.
func quarantineCopy(t *testing.T, from, to string) (dir string) {
	t.Helper()
	check(t, os.CopyFS(to+"-", os.DirFS(from)))
	dir = must[string](t)(layout.Quarantine(vfs.OS{}, to+"-"))
	named := to + strings.TrimPrefix(dir, to+"-")
	check(t, os.Rename(dir, named))
	return named
}

func isGone(name string) bool {
	_, err := os.Stat(name)
	return errors.Is(err, fs.ErrNotExist)
}

// A quarantined directory stays until its stream is deleted, or its account is purged. [JC-63]
func TestQuarantineEndsWithItsStream(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		for _, name := range []string{"S", "T"} {
			s.expectCode(s.conns[0], "STREAM.CREATE."+name, fmt.Sprintf(`{"name":%q,"num_replicas":3}`, name), 0)
			s.awaitReplicas(s.conns[0], name, 3)
		}
		s.stop(2)
		ofS, ofT := quarantineCopy(t, s.streamDir(2, "S"), s.streamDir(2, "S")), quarantineCopy(t, s.streamDir(2, "T"), s.streamDir(2, "T"))
		time.Sleep(time.Millisecond)                                           // the name of a quarantined directory has the time
		unknown := quarantineCopy(t, s.streamDir(2, "S"), s.streamDir(2, "S")) // of a stream that the meta group has never known
		former := s.metaOf(2, "S").StreamMeta
		former.Created = former.Created.Add(-time.Hour)
		check(t, layout.WriteStream(vfs.OS{}, unknown, former, ""))
		s.start(2)
		s.expectCode(s.conns[0], "STREAM.DELETE.S", "", 0)
		harness.WaitUntil(t, "what was quarantined of S is gone", func() bool { return isGone(ofS) && isGone(s.streamDir(2, "S")) })
		if isGone(ofT) || isGone(unknown) {
			t.Fatal("a directory is gone whose stream was not deleted")
		}
		s.stop(2)
		s.expectCode(s.connectAsSystem(0), "ACCOUNT.PURGE.A", "", 0)
		s.start(2)
		harness.WaitUntil(t, "all that was quarantined is gone", func() bool { return isGone(ofT) && isGone(unknown) })
	})
}

func configOfAccounts(dir string, accounts ...string) string {
	text := fmt.Sprintf("jetstream { store_dir: %q }\nsystem_account: SYS\naccounts {\nSYS { users: [{user: sys, password: sys}] }\n", dir)
	for _, name := range accounts {
		text += fmt.Sprintf("%s { jetstream: enabled, users: [{user: %[1]s, password: x}] }\n", name)
	}
	return text + "}\n"
}

// A reload that removes an account closes its streams and keeps their files. They work again when it is
// back, and a purge leaves no file of it. [JC-63]
func TestAccountRemovedByReload(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		dir := t.TempDir()
		srv := harness.StartEmbedded(t, configOfAccounts(dir, "A", "B"))
		s := &jsCluster{t: t, servers: []harness.Server{srv}, dirs: []string{dir}}
		js := must[jetstream.JetStream](t)(jetstream.New(harness.Connect(t, srv, nats.UserInfo("A", "x"))))
		must[jetstream.Stream](t)(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S"}))
		must[jetstream.Consumer](t)(js.CreateConsumer(t.Context(), "S", jetstream.ConsumerConfig{Durable: "C"}))
		must[*jetstream.PubAck](t)(js.Publish(t.Context(), "S", []byte("kept")))

		srv.Reload(t, configOfAccounts(dir, "B"))
		if n := s.readJsz(0).Streams; n != 0 {
			t.Fatalf("%d streams are open", n)
		}
		srv.Reload(t, configOfAccounts(dir, "A", "B"))
		js = must[jetstream.JetStream](t)(jetstream.New(harness.Connect(t, srv, nats.UserInfo("A", "x"))))
		c := must[jetstream.Consumer](t)(js.Consumer(t.Context(), "S", "C"))
		if m := must[jetstream.Msg](t)(c.Next()); string(m.Data()) != "kept" {
			t.Errorf("the message is %q", m.Data())
		}
		if ack := must[*jetstream.PubAck](t)(js.Publish(t.Context(), "S", nil)); ack.Sequence != 2 {
			t.Errorf("the next sequence is %d", ack.Sequence)
		}

		srv.Reload(t, configOfAccounts(dir, "B"))
		quarantineCopy(t, s.streamDir(0, "S"), s.streamDir(0, "S"))
		check(t, metafile.Write(vfs.OS{}, filepath.Join(layout.StandalonePlace.Dir(dir), "readers"), "A", []byte(`[{"stream":"O","name":"reader"}]`)))
		s.expectCode(s.connectAsSystem(0), "ACCOUNT.PURGE.A", "", 0)
		for _, name := range []string{"jetstream/A", "jetstream/$G/midge.state/readers/A.meta"} {
			if !isGone(filepath.Join(dir, name)) {
				t.Errorf("%s is left", name)
			}
		}
	})
}

// A stream that cannot be opened makes its health check fail. A purge of the account deletes it too, and frees its
// name. [J-57] [J-68] [JC-63]
func TestPurgeDeletesOfflineStreams(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		dir := t.TempDir()
		srv := harness.StartEmbedded(t, configOfAccounts(dir, "A"))
		s := &jsCluster{t: t, servers: []harness.Server{srv}, dirs: []string{dir}}
		s.expectCode(harness.Connect(t, srv, nats.UserInfo("A", "x")), "STREAM.CREATE.S", `{"name":"S"}`, 0)
		srv.Stop(t)
		// The stream is offline because a standalone server cannot open a replica.
		replica := s.metaOf(0, "S")
		replica.Group, replica.Config.Replicas = "G", 3
		check(t, metafile.Write(vfs.OS{}, s.streamDir(0, "S"), layout.StreamFile, must[[]byte](t)(json.Marshal(replica))))

		s.servers[0] = harness.StartEmbedded(t, configOfAccounts(dir, "A"))
		s.awaitHealth(0, "?account=A&stream=S", http.StatusServiceUnavailable, "could not be recovered")
		s.expectCode(s.connectAsSystem(0), "ACCOUNT.PURGE.A", "", 0)
		if !isGone(s.streamDir(0, "S")) {
			t.Error("the stream's directory is left")
		}
		s.awaitHealth(0, "", http.StatusOK, "ok")
		s.expectCode(harness.Connect(t, s.servers[0], nats.UserInfo("A", "x")), "STREAM.CREATE.S", `{"name":"S"}`, 0)
	})
}

// A changed compression applies to the next message, on every replica. [J-77]
func TestCompressionChangesAtOnce(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		s.expectCode(s.conns[0], "STREAM.CREATE.S", `{"name":"S","num_replicas":3}`, 0)
		s.awaitReplicas(s.conns[0], "S", 3)
		for _, compression := range []string{"s2", "none"} {
			s.expectCode(s.conns[0], "STREAM.UPDATE.S", fmt.Sprintf(`{"name":"S","num_replicas":3,"compression":%q}`, compression), 0)
			for _, leader := range []string{"first", "next"} {
				text := strings.Repeat(compression+leader, 1000)
				for _, payload := range []string{text, "behind " + compression + leader} {
					s.await("a publish", func() error {
						_, err := s.clients[0].Publish(t.Context(), "S", []byte(payload))
						return err
					})
				}
				for i := range s.dirs {
					harness.WaitUntil(t, "the replica has the messages", func() bool {
						return anyFileContains(s.streamDir(i, "S"), "behind "+compression+leader)
					})
					if plain := anyFileContains(s.streamDir(i, "S"), text); plain != (compression == "none") {
						t.Errorf("with %s and the %s leader, N%d has the plain text: %v", compression, leader, i+1, plain)
					}
				}
				s.expectCode(s.conns[0], "STREAM.LEADER.STEPDOWN.S", "", 0)
				s.awaitReplicas(s.conns[0], "S", 3)
			}
		}
	})
}
