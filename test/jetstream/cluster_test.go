package jetstream_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// jsCluster is a JetStream cluster of embedded servers.
type jsCluster struct {
	t       *testing.T
	servers []harness.Server
	dirs    []string
	clients []jetstream.JetStream // one on each
	conns   []*nats.Conn

	extraConfig        string // added to each configuration
	alone              bool   // servers without cluster
	numInSecondCluster int    // how many of the servers are in another cluster
	gateway            string // gateway address of the first server

	// isBusy is set while clients write without a pause. A healthy follower may then never be current, so the waits for
	// replicas accept one that lags.
	isBusy bool
}

func (s *jsCluster) config(i int) string {
	size, block := len(s.dirs), harness.Cluster{}.WithRoutesTo(s.servers...).String()
	if s.numInSecondCluster > 0 {
		block = s.superclusterConfig(i)
	}
	if s.alone {
		block = ""
	}
	return fmt.Sprintf(`
		server_name: N%d
		jetstream { store_dir: %q, cluster_size: %d, max_file: 64MB, max_mem: 64MB }
		%s
		accounts { A { jetstream { max_file: 2MB, max_mem: 1MB }, users: [{user: a, password: a}] }, SYS { users: [{user: sys, password: sys}] } }
		system_account: SYS
		%s
	`, i+1, s.dirs[i], size, block, s.extraConfig)
}

// superclusterConfig returns the cluster and gateway blocks of a server in one of two clusters.
func (s *jsCluster) superclusterConfig(i int) string {
	near := len(s.dirs) - s.numInSecondCluster
	name := "NEAR"
	other := "FAR"
	from := 0
	if i >= near {
		name, other = other, name
		from = near
	}
	links, gateways := harness.Cluster{Name: name}, ""
	if i > from {
		links = links.WithRoutesTo(s.servers[from])
	}
	if i >= near {
		gateways = fmt.Sprintf(`, gateways: [{ name: %s, urls: ["nats://%s"] }]`, other, s.gateway)
	}
	port := "-1"
	if i == 0 {
		s.gateway = harness.FreeAddr(s.t)
		_, port, _ = strings.Cut(s.gateway, ":")
	}
	return links.String() + fmt.Sprintf(`gateway { name: %s, listen: "127.0.0.1:%s"%s }`, name, port, gateways)
}

// startCluster starts a cluster, or two if far servers are in another one, and waits until all servers are in the meta
// group and online for each other. more is added to each server's configuration.
func startCluster(t *testing.T, size, far int, more ...string) *jsCluster {
	t.Helper()
	s := &jsCluster{
		t: t, numInSecondCluster: far, extraConfig: strings.Join(more, "\n"), servers: make([]harness.Server, size),
		dirs: make([]string, size), clients: make([]jetstream.JetStream, size), conns: make([]*nats.Conn, size),
	}
	for i := range size {
		s.dirs[i] = t.TempDir()
	}
	for i := range size {
		s.start(i)
	}
	s.await("a meta group", func() error {
		for i, js := range s.clients {
			if _, err := js.AccountInfo(t.Context()); err != nil {
				return err
			}
			if list := s.describeMeta(i); len(list.Replicas) != size-1 || slices.Contains(list.Replicas, metaReplica{Offline: true}) {
				return fmt.Errorf("N%d does not know all others yet: %+v", i+1, list)
			}
			if code, body := harness.Get(t, s.servers[i], "/healthz?js-meta-only=1"); code != http.StatusOK {
				return fmt.Errorf("N%d has no vote yet: %s", i+1, body)
			}
		}
		return nil
	})
	return s
}

func (s *jsCluster) start(i int) {
	s.t.Helper()
	s.servers[i] = nil
	s.attach(i, harness.StartEmbedded(s.t, s.config(i)))
}

// attach makes srv the server with index i, and connects a client to it.
func (s *jsCluster) attach(i int, srv harness.Server) {
	s.t.Helper()
	s.servers[i] = srv
	s.conns[i] = harness.Connect(s.t, srv, nats.UserInfo("a", "a"), nats.MaxReconnects(nats.DefaultMaxReconnect))
	s.clients[i] = must[jetstream.JetStream](s.t)(jetstream.New(s.conns[i]))
}

// await retries f until it succeeds.
func (s *jsCluster) await(what string, f func() error) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), 30*time.Second)
	defer cancel()
	for {
		err := f()
		if err == nil {
			return
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			s.t.Fatalf("%s: %v", what, err)
		}
	}
}
