package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/raft"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// network is a simulated network of nodes. Servers in different partitions cannot reach each other.
type network struct {
	t           *testing.T
	clusterSize int
	nodes       map[string]*Node
	disks       map[string]*vfs.Mem
	logs        map[string]*testutil.Log
	committed   map[string]map[meta.Key]string // the committed stream IDs that each server has seen

	isLoading       atomic.Bool  // the servers are still opening their streams
	framesSent      atomic.Int64 // frames sent
	revertedServers chan string  // servers that have found out that their disk is an old copy

	mu             sync.Mutex // guards the fields below
	connectedNodes map[string]*Node
	partition      map[string]int
	latency        func(link [2]string) time.Duration // draws the delay of a message; nil for none
	lastDelivery   map[[2]string]chan struct{}        // by sender and receiver: closed once their latest message has arrived
}

// moveToPartition moves servers into a partition.
func (n *network) moveToPartition(part int, names ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, name := range names {
		n.partition[name] = part
	}
}

// setNode connects a server, or disconnects it if node is nil.
func (n *network) setNode(name string, node *Node) {
	n.nodes[name] = node
	n.mu.Lock()
	defer n.mu.Unlock()
	n.connectedNodes[name] = node
}

// eachReachable calls f for each other server that the server named from can reach.
func (n *network) eachReachable(from string, f func(to string, node *Node)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for to, node := range n.connectedNodes {
		if to != from && node != nil && n.connectedNodes[from] != nil && n.partition[from] == n.partition[to] {
			n.deliver(from, to, func() { f(to, node) })
		}
	}
}

// deliver calls receive after the network's latency. The messages between two servers keep their order.
func (n *network) deliver(from, to string, receive func()) {
	if n.latency == nil {
		receive()
		return
	}
	link := [2]string{from, to}
	previous, delivered := n.lastDelivery[link], make(chan struct{})
	n.lastDelivery[link] = delivered
	time.AfterFunc(n.latency(link), func() {
		if previous != nil {
			<-previous
		}
		receive()
		close(delivered)
	})
}

func newNetwork(t *testing.T, size int) *network {
	return &network{
		t: t, clusterSize: size, nodes: map[string]*Node{}, disks: map[string]*vfs.Mem{}, logs: map[string]*testutil.Log{},
		committed: map[string]map[meta.Key]string{}, connectedNodes: map[string]*Node{}, partition: map[string]int{},
		revertedServers: make(chan string, size), lastDelivery: map[[2]string]chan struct{}{},
	}
}

// start starts servers, each on its earlier disk if it has one.
func (n *network) start(names ...string) {
	n.t.Helper()
	for _, name := range names {
		if n.disks[name] == nil {
			n.disks[name], n.logs[name] = vfs.NewMem(), new(testutil.Log)
		}
		heard := make(map[meta.Key]string)
		n.committed[name] = heard
		node, err := Open(Options{
			Broker: core.New(new(group.Group), n.logs[name]),
			Server: name, ClusterSize: n.clusterSize, Store: file.Options{FS: n.disks[name], Dir: "cluster"}, Log: n.logs[name],
			IsLoading: n.isLoading.Load,
			Place:     func() PlacementInfo { return PlacementInfo{Cluster: "C"} },
			Send: func(_ *core.Publisher, server string, m []byte) {
				n.framesSent.Add(1)
				m = slices.Clone(m)
				n.eachReachable(name, func(to string, node *Node) {
					if to != server {
						return
					}
					if err := node.Receive(m, false); err != nil {
						n.t.Error(err)
					}
				})
			},
			Broadcast: func(m []byte) {
				n.eachReachable(name, func(_ string, node *Node) {
					if err := node.HandleAnnouncement(m); err != nil {
						n.t.Error(err)
					}
				})
			},
			OnCommitted:    func(k meta.Key, rec *meta.Record) { heard[k] = rec.ID },
			OnDiskReverted: func() { n.revertedServers <- name },
		})
		if err != nil {
			n.t.Fatal(err)
		}
		n.setNode(name, node)
	}
}

// stop shuts servers down cleanly.
func (n *network) stop(names ...string) {
	n.t.Helper()
	for _, name := range names {
		node := n.nodes[name]
		if err := node.Close(); err != nil {
			n.t.Errorf("close %s: %v", name, err)
		}
		n.setNode(name, nil)
	}
}

// kill ends a server as kill -9 does: what it was about to write is lost.
func (n *network) kill(name string) {
	node := n.nodes[name]
	n.setNode(name, nil) // it neither receives nor sends any more
	n.disks[name] = n.disks[name].Kill()
	if err := node.Close(); err != nil {
		n.t.Errorf("close %s: %v", name, err)
	}
}

// assignedStreams returns the streams in a server's meta store.
func (n *network) assignedStreams(name string) (streams []string) {
	n.t.Helper()
	err := n.nodes[name].driver.call(func() {
		n.nodes[name].meta.Each(func(k meta.Key, _ *meta.Record) { streams = append(streams, k.Stream) })
	})
	if err != nil {
		n.t.Error(err)
	}
	slices.Sort(streams)
	return streams
}

func (n *network) stopAll() {
	for name, node := range n.nodes {
		if node != nil {
			n.stop(name)
		}
	}
}

// wait lets time pass.
func (n *network) wait(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// leader returns the meta leader, on which all the named servers must agree.
func (n *network) leader(names ...string) string {
	n.t.Helper()
	leader := ""
	for _, name := range names {
		st := n.nodes[name].State()
		if !st.Usable || st.Leader == "" || (leader != "" && st.Leader != leader) || st.Leads != (st.Leader == name) {
			n.t.Fatalf("%s knows of the meta group: %+v; log: %q", name, st, n.logs[name].Lines())
		}
		leader = st.Leader
	}
	return leader
}

// assignStream assigns a stream, with server as the meta leader.
func (n *network) assignStream(server, stream string) error {
	return n.nodes[server].CommitMetaChange(func(sm *meta.StateMachine) error {
		return sm.Put(meta.Key{Account: "A", Stream: stream}, &meta.Record{ID: "id of " + stream})
	})
}

// expectStreams checks which streams each server has seen committed.
func (n *network) expectStreams(names []string, streams ...string) {
	n.t.Helper()
	for _, name := range names {
		var got []string
		for k := range n.committed[name] {
			got = append(got, k.Stream)
		}
		slices.Sort(got)
		if !slices.Equal(got, streams) {
			n.t.Errorf("%s has the streams %q, want %q", name, got, streams)
		}
	}
}

// Three servers start one after the other. Two are enough for a meta group, the third joins it, and it
// survives a change of leader and a restart of all.
func TestMetaGroupOfThreeServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, 3)
		defer n.stopAll()
		n.start("N1")
		n.wait(time.Minute)
		if st := n.nodes["N1"].State(); st.Usable || st.Leader != "" {
			t.Fatalf("one of three servers has a meta group: %+v", st)
		}
		if err := n.assignStream("N1", "EARLY"); !errors.Is(err, ErrNoLeader) {
			t.Fatalf("it accepts streams: %v", err)
		}
		n.start("N2")
		n.wait(5 * time.Second)
		leader := n.leader("N1", "N2")
		if err := n.assignStream(leader, "ONE"); err != nil {
			t.Fatal(err)
		}
		n.start("N3")
		n.wait(5 * time.Second)
		all := []string{"N1", "N2", "N3"}
		leader = n.leader(all...)
		n.expectStreams(all, "ONE")
		others := slices.DeleteFunc(slices.Clone(all), func(s string) bool { return s == leader })
		if err := n.assignStream(others[0], "TWO"); !errors.Is(err, ErrNoLeader) {
			t.Errorf("a server that does not lead changes the assignments: %v", err)
		}
		n.stop(leader)
		n.wait(100 * time.Millisecond)
		if err := n.assignStream(n.leader(others...), "TWO"); err != nil {
			t.Fatal(err)
		}
		n.stopAll()
		n.start(all...)
		n.wait(5 * time.Second)
		if err := n.assignStream(n.leader(all...), "THREE"); err != nil {
			t.Fatal(err)
		}
		n.wait(time.Second)
		n.stopAll()
		for _, name := range all {
			n.start(name)
			if got := n.assignedStreams(name); !slices.Equal(got, []string{"ONE", "THREE", "TWO"}) {
				t.Errorf("%s has %q after all", name, got)
			}
		}
	})
}

// expectRejoin starts one of three servers, and checks that it gets the assignments from the others.
func (n *network) expectRejoin(name string, streams ...string) {
	n.t.Helper()
	n.start(name)
	n.wait(10 * time.Second)
	n.leader("N1", "N2", "N3")
	if got := n.assignedStreams(name); !slices.Equal(got, streams) {
		n.t.Errorf("%s has %q", name, got)
	}
}

// A server whose disk is an outdated copy detects that, and rejoins as a new member with the assignments of
// the others. [JC-97]
func TestServerWithOutdatedDiskRejoins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, 3)
		defer n.stopAll()
		all := []string{"N1", "N2", "N3"}
		n.start(all...)
		n.wait(5 * time.Second)
		if err := n.assignStream(n.leader(all...), "ONE"); err != nil {
			t.Fatal(err)
		}
		n.stop("N3")
		old := n.disks["N3"].Clone()
		n.start("N3")
		n.wait(5 * time.Second)
		if err := n.assignStream(n.leader(all...), "TWO"); err != nil {
			t.Fatal(err)
		}
		n.wait(5 * time.Second)
		n.stop("N3")
		n.disks["N3"] = old
		n.start("N3")
		n.wait(5 * time.Second)
		select {
		case name := <-n.revertedServers:
			if name != "N3" {
				t.Errorf("%s is taken for an old copy", name)
			}
		default:
			t.Fatal("nobody has noticed")
		}
		n.stop("N3")
		n.expectRejoin("N3", "ONE", "TWO")
	})
}

// A server whose meta store is damaged still starts, and restores it from the others. [JC-97]
func TestDamagedMetaStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, 3)
		defer n.stopAll()
		all := []string{"N1", "N2", "N3"}
		n.start(all...)
		n.wait(5 * time.Second)
		for _, name := range []string{"ONE", "TWO"} {
			if err := n.assignStream(n.leader(all...), name); err != nil {
				t.Fatal(err)
			}
		}
		n.wait(time.Minute) // until the meta store has been synced to disk
		n.stop("N3")
		damaged := 0
		for _, name := range n.disks["N3"].Files() {
			b := n.disks["N3"].Bytes(name)
			if strings.HasSuffix(name, ".seg") && strings.Contains(name, "/list-") {
				if i := bytes.Index(b, []byte("id of ONE")); i >= 0 {
					b[i] ^= 1
					damaged++
				}
			}
		}
		if damaged == 0 {
			t.Fatalf("the meta store is in none of %q", n.disks["N3"].Files())
		}
		n.expectRejoin("N3", "ONE", "TWO")
	})
}

// When servers start in two partitions, only the partition with a majority forms a meta group. After the partition
// heals, all servers are in a single meta group.
func TestBootstrapDuringPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, 5)
		defer n.stopAll()
		n.moveToPartition(1, "N4", "N5")
		all := []string{"N1", "N2", "N3", "N4", "N5"}
		n.start(all...)
		n.wait(20 * time.Second)
		if err := n.assignStream(n.leader("N1", "N2", "N3"), "ONE"); err != nil {
			t.Fatal(err)
		}
		if st := n.nodes["N4"].State(); st.Usable {
			t.Errorf("two of five have a meta group: %+v", st)
		}
		n.moveToPartition(0, "N4", "N5")
		n.wait(10 * time.Second)
		n.leader(all...)
		n.expectStreams(all, "ONE")
	})
}

// A bootstrap server that is lost before the others have joined does not keep them from forming a meta group,
// and joins theirs when it returns.
func TestLostBootstrapServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, 3)
		defer n.stopAll()
		n.start("N1", "N2")
		for n.nodes["N1"].State().Members == nil {
			n.wait(raft.TickInterval)
		}
		n.moveToPartition(1, "N1")
		n.start("N3")
		n.wait(30 * time.Second)
		if err := n.assignStream(n.leader("N2", "N3"), "ONE"); err != nil {
			t.Fatal(err)
		}
		n.moveToPartition(0, "N1")
		n.wait(30 * time.Second)
		n.leader("N1", "N2", "N3")
		n.expectStreams([]string{"N1", "N2", "N3"}, "ONE")
	})
}

// Servers with different cluster sizes log an error.
func TestClusterSizeMismatchIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, 2)
		defer n.stopAll()
		n.start("N1")
		n.clusterSize = 3
		n.start("N2")
		n.wait(5 * time.Second)
		want := `JetStream cluster: server "N2" has cluster_size 3, this one 2: they form no meta group until the values match`
		got := fmt.Sprint(n.logs["N1"].Lines())
		if n.nodes["N1"].State().Usable || !slices.Contains(n.logs["N1"].Lines(), "ERR "+want) {
			t.Errorf("N1 says %s", got)
		}
	})
}

// A bootstrap server is killed before the others have joined, and they bootstrap another meta group before
// they hear from it again. Soon all are in the same one.
func TestTwoBootstrapServers(t *testing.T) {
	for late := range 30 {
		synctest.Test(t, func(t *testing.T) {
			n := newNetwork(t, 3)
			defer n.stopAll()
			n.start("N1", "N2")
			for n.nodes["N1"].State().Members == nil {
				n.wait(raft.TickInterval / 2)
			}
			n.kill("N1")
			n.kill("N2")
			n.start("N2", "N3")
			n.wait(time.Duration(late) * raft.TickInterval / 2)
			n.start("N1")
			n.wait(8 * time.Second)
			n.leader("N1", "N2", "N3")
		})
	}
}

// However long the event queue is, this server's own events are not dropped: a caller may be waiting for them.
func TestOwnEventsAreNotLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, 1)
		n.start("N1")
		node, heard := n.nodes["N1"], 0
		busy := func() {
			for range maxEvents + 10 {
				node.Enqueue(func() { heard++ })
			}
		}
		if err := errors.Join(node.Call(busy), node.Call(func() {})); err != nil || heard != maxEvents+10 {
			t.Errorf("%d of %d were heard: %v", heard, maxEvents+10, err)
		}
		n.stop("N1")
	})
}

// The group may report an earlier change as committed in the middle of a proposal. Each change is still made
// once, and gets its own result.
func TestChangeFinishesDuringAProposal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, 1)
		n.start("A")
		defer n.stop("A")
		time.Sleep(10 * time.Second)
		node, calls := n.nodes["A"], 0
		earlier := make(chan error, 1)
		n.failOnError(node.Call(func() {
			node.pendingChanges = append(node.pendingChanges, &pendingMetaChange{index: 1, result: earlier})
		}))
		n.failOnError(node.CommitMetaChange(func(sm *meta.StateMachine) error {
			calls++
			node.completeMetaChangesThrough(1, nil)
			return sm.Put(meta.Key{Account: "APP", Stream: "S"}, &meta.Record{ID: "1"})
		}))
		if calls != 1 || len(earlier) != 1 {
			t.Errorf("the change was made %d times, and the earlier one has %d results", calls, len(earlier))
		}
	})
}
