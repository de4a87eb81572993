package harness

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"
)

// JetStreamOptions describe a [JetStreamCluster]. The zero value gives three embedded servers.
type JetStreamOptions struct {
	Size    int      // the number of Names if zero, or else 3; a single server has no cluster block
	Names   []string // N0, N1 and so on if nil
	Starter Starter  // [StartEmbedded] if nil

	JetStream string             // further settings of the jetstream block, such as "domain: hub"
	Config    string             // added to each configuration, from its third line on
	ConfigOf  func(i int) string // added to the configuration of server i; it is called for each start

	// HasProxies puts a [FaultProxy] in front of each route listener.
	HasProxies bool
}

// JetStreamCluster is a number of servers with JetStream, counted from 0. Each has the routes of all, and keeps its
// store and the address of its route listener when it is started again.
type JetStreamCluster struct {
	Servers []Server      // the latest run of each; nil before the first
	Dirs    []string      // the store directory of each
	Root    string        // the parent of the store directories; the configuration files are elsewhere
	Proxies []*FaultProxy // to the route listener of each, with HasProxies

	t       testing.TB
	options JetStreamOptions
	listens []string // the address of each route listener
	routes  []string // the addresses that the servers dial
}

// StartJetStreamCluster starts the servers, and waits until all are healthy.
func StartJetStreamCluster(t testing.TB, o JetStreamOptions) *JetStreamCluster {
	t.Helper()
	c := NewJetStreamCluster(t, o)
	for i := range c.Servers {
		c.Start(i)
	}
	AwaitHealthy(t, c.Servers...)
	return c
}

// NewJetStreamCluster returns a cluster whose servers have not been started.
func NewJetStreamCluster(t testing.TB, o JetStreamOptions) *JetStreamCluster {
	t.Helper()
	if o.Starter == nil {
		o.Starter = StartEmbedded
	}
	size := cmp.Or(o.Size, len(o.Names), 3)
	c := &JetStreamCluster{Servers: make([]Server, size), Root: t.TempDir(), t: t, options: o}
	for i := range size {
		dir := filepath.Join(c.Root, strconv.Itoa(i))
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		c.Dirs = append(c.Dirs, dir)
		addr := FreeAddr(t)
		c.listens = append(c.listens, addr)
		if o.HasProxies {
			c.Proxies = append(c.Proxies, NewFaultProxy(t, addr))
			addr = c.Proxies[i].Addr()
		}
		c.routes = append(c.routes, addr)
	}
	return c
}

// Config returns the configuration of server i.
func (c *JetStreamCluster) Config(i int) string {
	o := c.options
	name := fmt.Sprint("N", i)
	if o.Names != nil {
		name = o.Names[i]
	}
	store := fmt.Sprintf("store_dir: %q", c.Dirs[i])
	if o.JetStream != "" {
		store += ", " + o.JetStream
	}
	config := fmt.Sprintf("server_name: %s\njetstream { %s }\n%s\n", name, store, o.Config)
	if o.ConfigOf != nil {
		config += o.ConfigOf(i)
	}
	if len(c.Servers) == 1 {
		return config
	}
	block := Cluster{Listen: c.listens[i], Routes: c.routes}
	if o.HasProxies {
		block.Advertise = c.routes[i]
	}
	return config + block.String()
}

// Start starts server i, which must not be running. It does not wait until the server is healthy.
func (c *JetStreamCluster) Start(i int) {
	c.t.Helper()
	c.Servers[i] = c.options.Starter(c.t, c.Config(i))
}

// Restart stops server i and starts it again. It does not wait until the server is healthy.
func (c *JetStreamCluster) Restart(i int) {
	c.t.Helper()
	c.Servers[i].Stop(c.t)
	c.Start(i)
}

// RestartInTurn restarts one server after the other, and waits after each until all are healthy.
func (c *JetStreamCluster) RestartInTurn() {
	c.t.Helper()
	for i := range c.Servers {
		c.Restart(i)
		AwaitHealthy(c.t, c.Servers...)
	}
}
