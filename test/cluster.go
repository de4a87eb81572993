package test

import (
	"context"
	"strings"
	"sync"
	"testing"

	"github.com/midge-nats/midge/internal/devcluster"
	"github.com/midge-nats/midge/server"
)

// Cluster is one or more servers with JetStream that run inside the test's process, on free loopback ports and with
// temporary stores. Each Cluster has its own injected faults, recorded messages and clock, so tests with separate
// Clusters can run in parallel.
//
// The methods are safe for concurrent use. If one cannot do its job, it calls Fatal on the test that created the
// Cluster. A subtest therefore uses [Cluster.For].
type Cluster struct {
	t       testing.TB
	system  *devcluster.System
	logs    *logTails
	servers sync.Map // *devcluster.Node -> *Server, so that a test can compare servers with ==
}

// NewServer starts a single server, named s1, that ends with the test.
func NewServer(t testing.TB, options ...Option) *Cluster {
	t.Helper()
	return NewSuperCluster(t, 1, 1, options...)
}

// NewCluster starts a cluster that ends with the test. The servers are named s1, s2 and so on. NewCluster returns when
// a replicated stream can be created.
func NewCluster(t testing.TB, servers int, options ...Option) *Cluster {
	t.Helper()
	return NewSuperCluster(t, 1, servers, options...)
}

// NewSuperCluster is like NewCluster, but starts several clusters that are connected by gateways. The clusters are
// named c1, c2 and so on, and the servers are numbered across all clusters. There may be 25 servers in all.
func NewSuperCluster(t testing.TB, clusters, serversEach int, options ...Option) *Cluster {
	t.Helper()
	if clusters < 1 || serversEach < 1 {
		t.Fatalf("midge: cannot start %d clusters of %d servers; both numbers must be at least 1", clusters, serversEach)
	}
	c := &Cluster{t: t, logs: new(logTails)}
	s := settings{t: t, Config: devcluster.Config{Clusters: clusters, Servers: serversEach, AcceptLeaves: true, Logger: c.logs.newLogger}}
	for _, apply := range options {
		c.check("apply an option", apply(&s))
	}
	var err error
	// The methods do not use t.Context, because it ends before the test's cleanup functions run.
	c.system, err = devcluster.Start(context.Background(), s.Config)
	if err != nil {
		t.Fatalf("midge: start the servers: %v\n%s", err, c.logs.format())
	}
	t.Cleanup(func() {
		t.Helper()
		c.reportIfFailed()
		if err := c.system.Close(); err != nil {
			t.Errorf("midge: stop the servers: %v", err)
		}
	})
	return c
}

// For returns the same cluster for use in the subtest t. Its methods, and those of its servers, fail t instead of the
// test that started the cluster. If t fails, it prints the report, before the next subtest can reset the cluster. The
// servers keep running when t ends.
func (c *Cluster) For(t testing.TB) *Cluster {
	shared := &Cluster{t: t, system: c.system, logs: c.logs}
	t.Cleanup(shared.reportIfFailed)
	return shared
}

func (c *Cluster) reportIfFailed() {
	c.t.Helper()
	if c.t.Failed() {
		c.t.Logf("%s", c.buildReport())
	}
}

// check ends the test if err is not nil.
func (c *Cluster) check(operation string, err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatalf("midge: %s: %v", operation, err)
	}
}

// URL returns the client URLs of all servers except the leaves, separated by commas, as nats.Connect accepts them.
func (c *Cluster) URL() string {
	var urls []string
	for _, n := range c.system.Nodes() {
		if !n.IsLeaf {
			urls = append(urls, n.URL())
		}
	}
	return strings.Join(urls, ",")
}

// Servers returns all servers, including the stopped ones. The leaves come last.
func (c *Cluster) Servers() (list []*Server) {
	for _, n := range c.system.Nodes() {
		list = append(list, c.wrapNode(n))
	}
	return list
}

// Server returns the server with the given name, such as "s1".
func (c *Cluster) Server(name string) *Server {
	c.t.Helper()
	n, err := c.system.Node(name)
	c.check("find a server", err)
	return c.wrapNode(n)
}

func (c *Cluster) wrapNode(n *devcluster.Node) *Server {
	s, _ := c.servers.LoadOrStore(n, &Server{c, n})
	return s.(*Server)
}

// AddLeaf starts a server with a leafnode connection to the first cluster, and returns when it is connected. The leaves
// are named leaf1, leaf2 and so on, and each uses its name as its JetStream domain. The configure functions may change
// the leaf's options, for example to add credentials to LeafNode.Remotes[0]. If the cluster refuses the leaf, the test
// fails at once.
func (c *Cluster) AddLeaf(configure ...func(*server.Options)) *Server {
	c.t.Helper()
	n, err := c.system.AddLeaf(context.Background(), func(o *server.Options) {
		for _, change := range configure {
			change(o)
		}
	})
	c.check("add a leaf", err)
	return c.wrapNode(n)
}

// Reset restores the streams, injected faults, recorded messages and clock to their initial state. It also reconnects
// isolated servers, starts stopped ones and resumes stalled clients. Clients stay connected, but their consumers are
// deleted with the streams. That ends each running Consume, Fetch and watcher, so start them after the reset.
func (c *Cluster) Reset() {
	c.t.Helper()
	c.check("reset", c.system.Reset(context.Background()))
}

// StreamLeader waits until a stream has a leader, and returns that server.
func (c *Cluster) StreamLeader(stream string) *Server {
	c.t.Helper()
	return c.Account("").StreamLeader(stream)
}

// StepDown makes another replica the leader of a stream, and returns the new leader.
func (c *Cluster) StepDown(stream string) *Server {
	c.t.Helper()
	return c.Account("").StepDown(stream)
}

// DisconnectClient closes the connections with the given connection name (see nats.Name), and returns their number. An
// empty name matches all connections. The clients may reconnect.
func (c *Cluster) DisconnectClient(name string) int { return c.Account("").DisconnectClient(name) }

// StallClient freezes the connections with the given connection name, and returns their number. They stay open, but
// nothing is read from them or written to them until ResumeClient or Reset. An empty name matches all connections. A
// client that gives up and reconnects has a new connection, which is not stalled.
func (c *Cluster) StallClient(name string) int { return c.Account("").StallClient(name) }

// ResumeClient ends the stall of the connections with the given name, and returns their number. Everything that was
// held back in either direction then arrives.
func (c *Cluster) ResumeClient(name string) int { return c.Account("").ResumeClient(name) }

// Account restricts operations to one account. Use it if several accounts have a stream or a client of the same name.
type Account struct {
	cluster *Cluster
	name    string
}

// Account returns the account with the given name.
func (c *Cluster) Account(name string) Account { return Account{c, name} }

// StreamLeader is like [Cluster.StreamLeader].
func (a Account) StreamLeader(stream string) *Server {
	c := a.cluster
	c.t.Helper()
	n, err := c.system.StreamLeader(context.Background(), a.name, stream)
	c.check("find a stream's leader", err)
	return c.wrapNode(n)
}

// StepDown is like [Cluster.StepDown].
func (a Account) StepDown(stream string) *Server {
	c := a.cluster
	c.t.Helper()
	n, err := c.system.StepDown(context.Background(), a.name, stream)
	c.check("step down", err)
	return c.wrapNode(n)
}

// DisconnectClient is like [Cluster.DisconnectClient].
func (a Account) DisconnectClient(name string) int {
	return a.cluster.system.DisconnectClients(a.name, name)
}

// StallClient is like [Cluster.StallClient].
func (a Account) StallClient(name string) int {
	return a.cluster.system.Sandbox.StallClients(a.name, name)
}

// ResumeClient is like [Cluster.ResumeClient].
func (a Account) ResumeClient(name string) int {
	return a.cluster.system.Sandbox.ResumeClients(a.name, name)
}
