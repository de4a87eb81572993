package simulation

// The network_* files cover thin, long and silent links, the stop and loss of servers, an hour in the life of a
// consumer, and whether the remedies that midge names work.

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/harness/simserver"
	"github.com/midge-nats/midge/internal/testkit/simnet"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/vfs"
	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/test"
)

const (
	pollInterval = 20 * time.Millisecond
)

// cluster is a number of servers, which may also form several clusters. It must be used in a synctest bubble.
type cluster struct {
	t     *testing.T
	net   *simnet.Network
	nodes []*node
}

// node is a server, with a client in its process. Each server has its name as a tag.
type node struct {
	*cluster
	simserver.Machine // of the latest run

	name, ip, dir string
	config        string                 // if not empty, replaces the usual options; see newSystem
	diskFault     func(vfs.Op) error     // if set when the server starts, it is called before each use of the disk
	received      atomic.Int64           // the bytes that the server has read from its routes
	metaLeaders   atomic.Int64           // how often the server has logged that it found the meta leader
	slowWrite     atomic.Pointer[string] // the server is late with each write that contains this text
	slowLog       atomic.Pointer[string] // the goroutine that logs a line with this text takes a second for it
	log           testutil.Log           // of all runs of the server, with the time of each line

	server *server.Server // nil while it is stopped
	client *nats.Conn
}

// newCluster starts a cluster of three servers.
func newCluster(t *testing.T) *cluster { return newSystem(t, "", "", "") }

// newSystem starts a server for each configuration. Server i is called n<i>, and has the address 10.0.0.<i>, from 1.
func newSystem(t *testing.T, configs ...string) *cluster {
	c := &cluster{t: t, net: simnet.New()}
	for i, config := range configs {
		name := simserver.Name(i)
		c.nodes = append(c.nodes, &node{
			cluster: c, name: name, ip: simserver.IP(i), dir: filepath.Join(t.TempDir(), name), config: config,
			Machine: simserver.Machine{Disk: vfs.NewDurableMem()},
		})
	}
	t.Cleanup(func() {
		if t.Failed() {
			c.logState()
		}
		for _, n := range c.nodes {
			n.stop()
		}
		time.Sleep(2 * time.Minute) // of fake time, in which the last goroutines end
	})
	var starting sync.WaitGroup
	for _, n := range c.nodes {
		starting.Go(n.start)
	}
	starting.Wait()
	for _, n := range c.nodes {
		c.await("a healthy "+n.name, time.Minute, func() bool { return n.getPage("/healthz").Code == http.StatusOK })
	}
	return c
}

// logState adds each server's log and Raft groups to the output of a failed test, which may be hard to repeat.
func (c *cluster) logState() {
	for _, n := range c.nodes {
		c.t.Logf("log of %s:\n%s", n.name, &n.log)
		if n.server != nil {
			c.t.Logf("groups of %s: %s %s", n.name, n.getPage("/raftz?acc=APP").Body, n.getPage("/jsz?streams=1").Body)
		}
	}
}

func (n *node) options() (*server.Options, error) {
	if n.config != "" {
		o, _, err := conf.Parse(strings.ReplaceAll(n.config, "@IP", n.ip), n.name)
		return o, err
	}
	o := simserver.ClusterOptions(n.ip, len(n.nodes))
	o.MaxPayload = 4 << 20
	return o, nil
}

// completeOptions adds the server's name and its place in the simulation.
func (n *node) completeOptions(o *server.Options) {
	o.ServerName = n.name
	o.UI = true // /dropz then has records
	o.Tags = []string{n.name}
	o.StoreDir = n.dir
	o.DontListen = true
	o.Network = observedHost{n.Host, n}
	o.Host = n.ip
}

func (n *node) start() {
	o, err := n.options()
	if err != nil {
		n.t.Error(err)
		return
	}
	n.Machine = simserver.NewMachine(n.net, n.ip, n.Disk)
	n.completeOptions(o)
	if n.diskFault != nil {
		n.Controls.Disk = &vfs.Faults{FS: n.Disk, Hook: func(_ int, op vfs.Op, _ string) error { return n.diskFault(op) }}
	}
	s, err := n.NewServer(o, func(line string) {
		n.log.Noticef("%s %s", time.Now().Format("04:05.000"), line)
		if strings.Contains(line, "is the meta leader") {
			n.metaLeaders.Add(1)
		}
		if text := n.slowLog.Load(); text != nil && strings.Contains(line, *text) {
			time.Sleep(time.Second)
		}
	})
	if err != nil {
		n.t.Error(err)
		return
	}
	s.Start()
	n.server = s
	n.client, err = nats.Connect("", nats.InProcessServer(s), nats.UserInfo("app", "x"), nats.NoReconnect())
	if err != nil {
		n.t.Error(err)
	}
}

func (n *node) stop() {
	if n.server != nil {
		n.client.Close()
		n.server.Shutdown()
		n.server = nil
	}
}

// kill ends the server as SIGKILL would.
func (n *node) kill() {
	disk := n.Kill(nil)
	n.stop()
	n.Disk = disk
}

// limitLinks gives all links to and from the server a rate and a round trip.
func (n *node) limitLinks(bytesPerSecond int, roundTrip time.Duration) {
	shape := simnet.Shape{Delay: roundTrip / 2, BytesPerSecond: bytesPerSecond}
	for _, other := range n.nodes {
		n.net.Limit(n.ip, other.ip, shape)
		n.net.Limit(other.ip, n.ip, shape)
	}
}

// freeze stops the server's links and its Raft clock until thaw is called.
func (n *node) freeze() (thaw func()) {
	n.Controls.PauseRaft(true)
	end := n.net.Freeze(n.ip)
	return func() {
		end()
		n.Controls.PauseRaft(false)
	}
}

func (n *node) getPage(path string) *httptest.ResponseRecorder {
	return simserver.GetPage(n.server, path)
}

// countMessages returns the number of messages in all replicas on the server.
func (n *node) countMessages() int {
	var jsz struct{ Messages int }
	if err := json.Unmarshal(n.getPage("/jsz").Body.Bytes(), &jsz); err != nil {
		n.t.Fatal(err)
	}
	return jsz.Messages
}

// apiResponse has the fields of JetStream's responses that the tests look at.
type apiResponse struct {
	Storage int      // in account info
	Missing []string // in a list
	Error   *struct{ Description string }
	Cluster struct {
		Leader   string
		Replicas []struct {
			Name    string
			Current bool
		}
	}
	State struct {
		Messages, Bytes int
		Consumers       int `json:"consumer_count"`
	}
	DeliverSubject string `json:"deliver_subject"`
}

// request sends a request, and returns an error unless it succeeds in time.
func (n *node) request(subject string, body []byte, timeout time.Duration) (r apiResponse, err error) {
	// Conn.Request would take its timer from a pool, which may hold one of another synctest bubble.
	ctx, cancel := context.WithTimeout(n.t.Context(), timeout)
	defer cancel()
	m, err := n.client.RequestWithContext(ctx, subject, body)
	if err == nil && len(m.Data) > 0 {
		err = json.Unmarshal(m.Data, &r)
	}
	if err == nil && r.Error != nil {
		err = fmt.Errorf("%s: %s", subject, r.Error.Description)
	}
	return r, err
}

// callAPI sends a request to the JetStream API, which must succeed.
func (n *node) callAPI(subject string, body object) apiResponse {
	n.t.Helper()
	var text []byte
	if body != nil {
		text, _ = json.Marshal(body)
	}
	r, err := n.request("$JS.API."+subject, text, requestTimeout)
	if err != nil {
		n.t.Fatalf("%s: %v", subject, err)
	}
	return r
}

// createStream creates a stream with three replicas, and makes this server its leader.
func (n *node) createStream(name string, config object) {
	n.t.Helper()
	config["name"], config["num_replicas"] = name, 3
	if n.callAPI("STREAM.CREATE."+name, config).Cluster.Leader == n.name {
		return
	}
	n.takeLead(name)
}

// takeLead makes this server the leader of a stream.
func (n *node) takeLead(name string) {
	n.t.Helper()
	time.Sleep(time.Second)
	n.callAPI("STREAM.LEADER.STEPDOWN."+name, object{"placement": object{"preferred": n.name}})
	n.await("the lead of "+name, time.Minute, func() bool {
		r, err := n.request("$JS.API.STREAM.INFO."+name, nil, time.Second)
		return err == nil && r.Cluster.Leader == n.name
	})
}

// publish stores messages that cannot be compressed.
func (n *node) publish(subject string, count, bytes int) {
	n.t.Helper()
	random, body := rand.NewChaCha8([32]byte{}), make([]byte, bytes)
	for range count {
		random.Read(body)
		if _, err := n.request(subject, body, requestTimeout); err != nil {
			n.t.Fatal(err)
		}
	}
}

func (c *cluster) await(what string, limit time.Duration, isDone func() bool) {
	c.t.Helper()
	for began := time.Now(); !isDone(); time.Sleep(pollInterval) {
		if time.Since(began) > limit {
			c.t.Fatalf("waited %v for %s", limit, what)
		}
	}
}

// observedHost counts the bytes that a server reads from the network, and delays its slow writes.
type observedHost struct {
	*simnet.Host
	node *node
}

func (h observedHost) Dial(addr string, timeout time.Duration) (net.Conn, error) {
	c, err := h.Host.Dial(addr, timeout)
	if err != nil {
		return nil, err
	}
	return observedConn{c, h.node}, nil
}

func (h observedHost) Listen(addr string) (net.Listener, error) {
	l, err := h.Host.Listen(addr)
	if err != nil {
		return nil, err
	}
	return observedListener{l, h.node}, nil
}

type observedListener struct {
	net.Listener
	node *node
}

func (l observedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return observedConn{c, l.node}, nil
}

type observedConn struct {
	net.Conn
	node *node
}

func (c observedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.node.received.Add(int64(n))
	return n, err
}

// Write holds up one connection, as if its goroutine had to wait for a processor, so that the others can overtake it.
func (c observedConn) Write(b []byte) (int, error) {
	if text := c.node.slowWrite.Load(); text != nil && bytes.Contains(b, []byte(*text)) {
		time.Sleep(time.Millisecond)
	}
	return c.Conn.Write(b)
}

// inBubble runs a scenario on fake time. Unlike synctest.Test, it keeps the pooled timers of nats.go out of other
// bubbles.
func inBubble(t *testing.T, scenario func(t *testing.T)) {
	t.Helper()
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // a second thread would mostly look for work
	test.Synctest(t, scenario)
}
