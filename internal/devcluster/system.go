// Package devcluster runs a system of servers in one process, for midge dev and for package test. The servers share a
// sandbox, which provides injected faults, the message record and the streams' clock. This package adds the operations
// on whole servers and streams: it kills, restarts and isolates servers, moves leaders, and resets the system.
package devcluster

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/devcluster/assets"
	"github.com/midge-nats/midge/internal/sandbox"
	"github.com/midge-nats/midge/server"
)

// MaxServers limits the number of servers in all clusters together.
const MaxServers = 25

// operationTimeout limits each operation, including the start of the system.
const operationTimeout = time.Minute

// Asset is a JetStream API request that creates a stream or a consumer.
type Asset = assets.Request

// Config describes a system. The zero value is a single server.
type Config struct {
	Clusters int // number of clusters, which are connected by gateways; 0 means 1
	Servers  int // number of servers in each cluster; 0 means 1
	// ConfigFile, if set, is read by each server except the leaves. The system replaces the file's server name, client
	// and monitoring addresses, cluster, gateways and store directory.
	ConfigFile   string
	Seed         uint64  // decides which messages are hit by faults that have a probability
	AcceptLeaves bool    // open the leafnode ports that AddLeaf needs
	Assets       []Asset // created by Start, and again by each Reset

	// The following functions may be nil. They are called each time that a server starts.

	// Configure changes the options of the server with the given index in Nodes; it is not called for leaves. A port of
	// -1 selects a free port, which the server keeps across restarts.
	Configure func(index int, o *conf.Options)
	// Prepare is called between the creation of a server and its start.
	Prepare func(*server.Server, *conf.Options)
	// Logger returns the logger of the named server.
	Logger func(name string) server.Logger
}

// System is a running set of servers. Its methods, and those of its nodes, are safe for concurrent use.
type System struct {
	Sandbox *sandbox.Sandbox

	// Immutable after construction.
	config       Config
	dir          *tempDir
	linkPassword *string         // keeps other programs from connecting as routes or gateways; fmt does not follow the pointer
	closed       context.Context // done once Close was called
	markClosed   context.CancelFunc

	operationMu sync.Mutex     // held during each operation that changes servers or streams
	lameDucks   sync.WaitGroup // the goroutines of servers in lame duck mode

	mu    sync.Mutex // guards the field below
	nodes []*Node
}

var errClosed = errors.New("the servers have been shut down")

// Start starts a system. It returns when a replicated stream can be created, and the assets exist.
func Start(ctx context.Context, c Config) (*System, error) {
	c.Clusters, c.Servers = cmp.Or(c.Clusters, 1), cmp.Or(c.Servers, 1)
	if c.Clusters < 0 || c.Servers < 0 || c.Servers > MaxServers/c.Clusters {
		return nil, fmt.Errorf("the number of servers must be from 1 to %d", MaxServers)
	}
	if isInSynctestBubble() {
		return nil, errors.New("a test cluster cannot run inside Synctest, because fake time stands still while a server waits on a socket; " +
			"use Advance to move the streams' clock, or start a server with RunServer and DontListen")
	}
	dir, err := newTempDir()
	if err != nil {
		return nil, fmt.Errorf("temporary store: %w", err)
	}
	sys := &System{Sandbox: sandbox.New(c.Seed), config: c, dir: dir, linkPassword: new(rand.Text())}
	sys.closed, sys.markClosed = context.WithCancel(context.Background())
	for i := range c.Clusters * c.Servers {
		sys.nodes = append(sys.nodes, &Node{Name: fmt.Sprint("s", i+1), Cluster: fmt.Sprint("c", i/c.Servers+1), system: sys, index: i})
	}
	err = sys.runOperation(ctx, func(ctx context.Context) error {
		if err := sys.restoreNodes(ctx); err != nil {
			return err
		}
		if err := sys.assignDefaultAccount(); err != nil {
			return err
		}
		return sys.createAssets(ctx)
	})
	if err != nil {
		return nil, errors.Join(err, sys.Close())
	}
	return sys, nil
}

// isInSynctestBubble reports whether the calling goroutine has the fake clock of testing/synctest. That package has no
// function for the question, but only the fake clock lacks a monotonic reading, which Round(0) strips. [B-7]
func isInSynctestBubble() bool {
	now := time.Now()
	return now == now.Round(0) // Equal would ignore the monotonic reading
}

// runOperation calls operation while no other operation runs. The context that it passes also ends after
// operationTimeout, and when the system is closed.
func (sys *System) runOperation(ctx context.Context, operation func(context.Context) error) error {
	sys.operationMu.Lock()
	defer sys.operationMu.Unlock()
	if sys.closed.Err() != nil {
		return errClosed
	}
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	defer context.AfterFunc(sys.closed, cancel)()
	return operation(ctx)
}

// restoreNodes heals and starts all servers that are not in the state Running, and waits until they are ready.
func (sys *System) restoreNodes(ctx context.Context) error {
	for _, n := range sys.Nodes() {
		if err := n.start(); err != nil {
			return err
		}
		n.instance.Load().network.setIsolated(false)
	}
	return sys.awaitReady(ctx)
}

// Close ends all servers and removes their stores. Further calls do nothing.
func (sys *System) Close() error {
	sys.markClosed()
	sys.operationMu.Lock()
	defer sys.operationMu.Unlock()
	var killed sync.WaitGroup
	for _, n := range sys.Nodes() {
		if srv := n.Server(); srv != nil {
			srv.SetLogger(nil, false, false) // the loss of the other servers is expected
		}
	}
	for _, n := range sys.Nodes() {
		killed.Go(func() {
			n.kill()
			n.ports.releaseAll()
		})
	}
	killed.Wait()
	sys.lameDucks.Wait()
	return sys.dir.remove()
}

// Nodes returns the servers of the clusters, named s1, s2 and so on, followed by the leaves.
func (sys *System) Nodes() []*Node {
	sys.mu.Lock()
	defer sys.mu.Unlock()
	return slices.Clone(sys.nodes)
}

func (sys *System) setNodes(nodes []*Node) {
	sys.mu.Lock()
	defer sys.mu.Unlock()
	sys.nodes = nodes
}

// filterNodes returns the nodes for which keep returns true.
func (sys *System) filterNodes(keep func(*Node) bool) []*Node {
	return slices.DeleteFunc(sys.Nodes(), func(n *Node) bool { return !keep(n) })
}

// Node returns the server with the given name.
func (sys *System) Node(name string) (*Node, error) {
	var names []string
	for _, n := range sys.Nodes() {
		if n.Name == name {
			return n, nil
		}
		names = append(names, n.Name)
	}
	return nil, fmt.Errorf("there is no server %q; the servers are %s", name, strings.Join(names, ", "))
}

// AddLeaf starts a server that has a leafnode connection to the first cluster, and returns when it is connected. The
// leaves are named leaf1, leaf2 and so on, and each uses its name as its JetStream domain. If configure is not nil, it
// may change the leaf's options, for example to add credentials to LeafNode.Remotes[0].
func (sys *System) AddLeaf(ctx context.Context, configure func(*conf.Options)) (*Node, error) {
	if !sys.config.AcceptLeaves {
		return nil, errors.New("the servers do not accept leafnode connections")
	}
	n := &Node{IsLeaf: true, system: sys, configureLeaf: configure}
	err := sys.runOperation(ctx, func(ctx context.Context) error {
		n.index = len(sys.Nodes())
		n.Name = fmt.Sprint("leaf", n.index-sys.numClusterServers()+1)
		err := n.start()
		if err == nil {
			sys.setNodes(append(sys.Nodes(), n))
			err = sys.awaitReady(ctx)
		}
		if err != nil {
			sys.setNodes(sys.Nodes()[:n.index])
			n.kill()
			n.ports.releaseAll()
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return n, nil
}

// numClusterServers returns the number of servers that are not leaves.
func (sys *System) numClusterServers() int { return sys.config.Clusters * sys.config.Servers }

// DisconnectClients closes the client connections that have the given account and connection name, and returns their
// number. An empty argument matches all connections.
func (sys *System) DisconnectClients(account, name string) int {
	return sys.Sandbox.DisconnectClients(account, name)
}

// CheckAccount returns an error if name is neither empty nor an account of any server.
func (sys *System) CheckAccount(name string) error {
	knows := func(n *Node) bool {
		_, err := n.Server().LookupAccount(name)
		return err == nil
	}
	if name == "" || slices.ContainsFunc(sys.Nodes(), knows) {
		return nil
	}
	return fmt.Errorf("there is no account %.64q; in operator mode, give the account's public key", name)
}
