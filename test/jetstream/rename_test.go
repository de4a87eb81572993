package jetstream_test

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/jetstream/vfs"
	"github.com/midge-nats/midge/server"
)

// configAs returns the configuration of a server that is down, with another name.
func (s *jsCluster) configAs(i int, name string) string {
	s.servers[i] = nil
	return strings.Replace(s.config(i), fmt.Sprintf("N%d\n", i+1), name+"\n", 1)
}

// startAs starts a server on its store, under another name.
func (s *jsCluster) startAs(i int, name string) {
	s.t.Helper()
	s.servers[i] = harness.StartEmbedded(s.t, s.configAs(i, name))
	s.conns[i] = harness.Connect(s.t, s.servers[i], nats.UserInfo("a", "a"))
	s.clients[i] = must[jetstream.JetStream](s.t)(jetstream.New(s.conns[i]))
}

// expectRefusedAs checks that a server does not start under the name of another member, and says what to do.
func (s *jsCluster) expectRefusedAs(i int, name string) {
	s.t.Helper()
	file := filepath.Join(s.t.TempDir(), "server.conf")
	check(s.t, os.WriteFile(file, []byte("listen: \"127.0.0.1:-1\"\n"+s.configAs(i, name)), 0o600))
	opts, _, err := conf.Load(file)
	check(s.t, err)
	opts.NoLog, opts.NoSigs = true, true
	srv := must[*server.Server](s.t)(server.NewServer(opts))
	srv.Start()
	srv.Shutdown()
	want := fmt.Sprintf(`this is the store of server "N%d", and %q is the name of another member of the cluster: set server_name back`, i+1, name)
	if err := srv.StartError(); err == nil || !strings.Contains(err.Error(), want) {
		s.t.Fatalf("N%d starts as %s: %v", i+1, name, err)
	}
}

// Two servers cannot swap their names at once. They can by way of a third name, and keep their streams. [JC-37]
func TestServersSwapNames(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		on := make([]string, 3)
		for i := 0; slices.Contains(on, ""); i++ {
			name := fmt.Sprint("S", i)
			on[s.fill(s.clients[0], name, 1)] = name
		}
		s.stop(0)
		s.stop(1)
		s.servers[0], s.servers[1] = nil, nil
		s.expectRefusedAs(0, "N2")
		s.expectRefusedAs(1, "N1")

		s.start(1)
		for _, step := range []struct {
			server int
			name   string
		}{{0, "N9"}, {1, "N1"}, {0, "N2"}} {
			if s.clients[step.server] != nil {
				s.stop(step.server)
			}
			s.startAs(step.server, step.name)
			for i := range s.servers {
				s.awaitHealth(i, "", http.StatusOK, "ok")
			}
			if got := s.awaitPeers(on[step.server], 1)[0]; got != step.name {
				t.Fatalf("the stream of %s is on %s", step.name, got)
			}
			s.fill(s.clients[step.server^1], "AFTER"+step.name, 3) // so all have seen the new assignment
		}
		for _, name := range on {
			s.awaitFilled(s.clients[2], name)
		}
	})
}

// A server stops after a change between one replica and several is assigned, before the stream's directory says
// so, and returns under another name. It finishes the change with the data that it has. [JC-37]
func TestRenameWhileScaling(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		config := jetstream.StreamConfig{Name: "S", Subjects: []string{"S"}}
		at := s.fill(s.clients[0], "S", 1)
		interrupt := func(group, name string) {
			s.stop(at)
			check(t, layout.WriteStream(vfs.OS{}, s.streamDir(at, "S"), s.metaOf(at, "S").StreamMeta, group))
			s.startAs(at, name)
			s.awaitFilled(s.clients[at], "S")
			s.awaitHealth(at, "", http.StatusOK, "ok")
		}
		s.scale(config, 2)
		interrupt("", "N9")

		s.await("the renamed server leads", func() error {
			_, err := s.conns[at].Request("$JS.API.STREAM.LEADER.STEPDOWN.S", []byte(`{"placement":{"preferred":"N9"}}`), timeout)
			if err != nil {
				return err
			}
			info, err := s.describe(s.clients[at], "S")
			if err == nil && info.Cluster.Leader != "N9" {
				err = fmt.Errorf("%q leads", info.Cluster.Leader)
			}
			return err
		})
		group := s.metaOf(at, "S").Group
		s.scale(config, 1)
		s.await("the group is dissolved", func() error {
			if s.metaOf(at, "S").Group != "" {
				return errors.New("the directory names it")
			}
			return nil
		})
		interrupt(group, "N8")
	})
}

// A removed server stays out under a new name, and serves the stream that only it has. [JC-37]
func TestRemovedServerIsRenamed(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		s.fill(s.clients[0], "THREE", 3)
		at := s.fill(s.clients[0], "ONE", 1)
		system := s.connectAsSystem((at + 1) % 3)
		s.expectCode(system, "SERVER.REMOVE", peerRequest(at), 0)
		s.awaitPeers("THREE", 2, fmt.Sprint("N", at+1))
		s.stop(at)
		s.startAs(at, "N9")
		s.awaitFilled(s.clients[at], "ONE")
		s.awaitHealth(at, "", http.StatusServiceUnavailable, "SERVER.ADMIT")
		s.awaitMetaSize(2)
		s.awaitPeers("THREE", 2, "N9")
		s.expectCode(system, "SERVER.ADMIT", `{"peer":"N9"}`, 0)
		s.awaitMetaSize(3)
		s.awaitPeers("THREE", 3)
		s.awaitHealth(at, "", http.StatusOK, "ok")
	})
}

// In two clusters that a gateway joins, a server is renamed, removed and admitted while the other cluster has
// the meta leader. Its replicas stay in its cluster. [JC-37]
func TestMembershipAcrossGateways(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 5, 3)
		system := s.connectAsSystem(0)
		if indexOf(s.readJsz(0).Meta.Leader) >= 2 {
			s.expectCode(system, "META.LEADER.STEPDOWN", `{"placement":{"cluster":"NEAR"}}`, 0)
		}
		s.create(jetstream.StreamConfig{Name: "S", Replicas: 3, Placement: &jetstream.Placement{Cluster: "FAR"}}, 3)
		one := ""
		for i := 0; one == ""; i++ {
			name := fmt.Sprint("ONE", i)
			s.create(jetstream.StreamConfig{Name: name, Placement: &jetstream.Placement{Cluster: "FAR"}}, 2)
			if s.awaitPeers(name, 1)[0] == "N5" {
				one = name
			}
		}
		s.stop(4)
		s.startAs(4, "N9")
		s.awaitPeers("S", 3, "N5")
		s.awaitPeers(one, 1, "N5")
		s.awaitMetaSize(5)

		s.expectCode(system, "SERVER.REMOVE", `{"peer":"N9"}`, 0)
		s.awaitHealth(4, "", http.StatusServiceUnavailable, "SERVER.ADMIT")
		s.awaitMetaSize(4)
		s.awaitPeers("S", 2, "N9", "N1", "N2")
		s.expectCode(system, "SERVER.ADMIT", `{"peer":"N9"}`, 0)
		s.awaitPeers("S", 3, "N1", "N2")
		s.awaitMetaSize(5)
		s.expectMessages("S", 3)
		s.expectMessages(one, 2)
	})
}
