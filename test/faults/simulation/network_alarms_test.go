package simulation

import (
	"errors"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// watchForAlarms returns a function that fails the test if a server has since logged an error or a warning. It passes
// over the warning about the passwords in the configuration.
func (c *cluster) watchForAlarms() (check func()) {
	var numLines []int
	for _, n := range c.nodes {
		numLines = append(numLines, len(n.log.Lines()))
	}
	return func() {
		c.t.Helper()
		for i, n := range c.nodes {
			for _, line := range n.log.Lines()[numLines[i]:] {
				isAlarm := strings.Contains(line, " ERR ") || strings.Contains(line, " WRN ")
				if isAlarm && !strings.Contains(line, "Plaintext passwords") {
					c.t.Errorf("%s: %s", n.name, line)
				}
			}
		}
	}
}

func (n *node) awaitHealthy(limit time.Duration) {
	n.t.Helper()
	n.await("a healthy "+n.name, limit, func() bool { return n.getPage("/healthz").Code == http.StatusOK })
}

// Each server of two clusters, and a leafnode, is away for a minute. [JC-117]
func TestRollingRestartRaisesNoAlarm(t *testing.T) {
	for name, stop := range map[string]func(n *node){
		"shutdown":  (*node).stop,
		"lame duck": func(n *node) { n.server.LameDuckShutdown(); n.stop() },
		"new disk":  func(n *node) { n.stop(); n.Disk = vfs.NewMem() },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				common := withJetStream + withAccounts("enabled") + "lame_duck_duration: 30s\n"
				a := common + inCluster("A", 1, 2, 3) + withGateway("A", "B", 4) + asHub
				c := newSystem(t, a, a, a, common+inCluster("B", 4)+withGateway("B", "A", 1, 2, 3), withAccounts("disabled")+asLeafOf(1))
				first := c.nodes[0]
				first.createStream("S", object{"placement": object{"cluster": "A"}})
				first.callAPI("CONSUMER.CREATE.S.C", object{"stream_name": "S", "config": object{"durable_name": "C"}})
				first.callAPI("STREAM.CREATE.M", object{"name": "M", "num_replicas": 3, "mirror": object{"name": "S"}})
				if name != "new disk" {
					first.callAPI("STREAM.CREATE.ONE", object{"name": "ONE"})
					first.callAPI("STREAM.CREATE.COPY", object{"name": "COPY", "num_replicas": 3, "sources": []object{{"name": "ONE"}}})
				}
				first.publish("S", 5, 10)
				time.Sleep(time.Second) // a create is acknowledged before the third replica votes
				check := c.watchForAlarms()
				for _, n := range c.nodes {
					stop(n)
					time.Sleep(time.Minute)
					n.start()
					n.awaitHealthy(time.Minute)
					time.Sleep(15 * time.Second)
					first.publish("S", 1, 10)
				}
				check()
			})
		})
	}
}

// A server is stopped and removed, and a spare one takes its replicas. [JC-117]
func TestReplacementRaisesNoAlarm(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		config := withJetStream + strings.Replace(withAccounts("enabled"), "SYS {}", "SYS {users: [{user: sys, password: x}]}", 1) + inCluster("A", 1)
		c := newSystem(t, config, config, config, config)
		first := c.nodes[0]
		old := c.nodes[2]
		spare := c.nodes[3]
		spare.stop()
		time.Sleep(5 * time.Second)
		first.createStream("S", object{})
		first.publish("S", 5, 10)
		check := c.watchForAlarms()
		spare.start()
		spare.awaitHealthy(time.Minute)
		old.stop()
		admin := node{cluster: c}
		var err error
		admin.client, err = nats.Connect("", nats.InProcessServer(first.server), nats.UserInfo("sys", "x"), nats.NoReconnect())
		if err != nil {
			t.Fatal(err)
		}
		defer admin.client.Close()
		admin.callAPI("SERVER.REMOVE", object{"peer": old.name})
		c.await("the new replica", time.Minute, func() bool { return spare.countMessages() == 5 })
		time.Sleep(5 * time.Minute)
		check()
	})
}

// [JC-117]
func TestServerThatStaysAwayIsAnError(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t)
		c.nodes[2].stop()
		time.Sleep(2*time.Minute + 10*time.Second)
		for _, n := range c.nodes[:2] {
			if !n.log.Has("INF Waiting to connect to route") || !n.log.Has("ERR Error trying to connect to route") {
				t.Errorf("%s does not report the missing server", n.name)
			}
		}
	})
}

// More streams than fetch a snapshot at once take a minute to reach a new disk. [JC-71] [JC-117]
func TestSlowCatchUpRaisesNoAlarm(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t)
		leader, replaced := c.nodes[0], c.nodes[2]
		for i := range 4 {
			leader.createStream(fmt.Sprint("S", i), object{})
			leader.publish(fmt.Sprint("S", i), 24, 64<<10)
		}
		advisories, err := leader.client.SubscribeSync("$JS.EVENT.ADVISORY.STREAM.QUORUM_LOST.>")
		if err != nil {
			t.Fatal(err)
		}
		check := c.watchForAlarms()
		replaced.stop()
		replaced.Disk = vfs.NewMem()
		replaced.limitLinks(100<<10, 10*time.Millisecond)
		replaced.start()
		began := time.Now()
		c.await("all messages", 5*time.Minute, func() bool { return replaced.countMessages() == 4*24 })
		replaced.awaitHealthy(time.Minute)
		if n, _, _ := advisories.Pending(); n > 0 || time.Since(began) < 30*time.Second {
			t.Errorf("%d advisories of a lost quorum in %v", n, time.Since(began))
		}
		check()
	})
}

// writeFile creates a file in the directory of the stream S.
func (n *node) writeFile(name, text string) {
	n.t.Helper()
	f, err := n.Disk.Create(path.Join(n.dir, "jetstream/APP/S", name))
	if err == nil {
		_, err = f.WriteAt([]byte(text), 0)
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		n.t.Fatal(err)
	}
}

// hasStreamFile reports whether a directory of the stream S, even a quarantined one, has a file.
func (n *node) hasStreamFile(name string) bool {
	root := path.Join(n.dir, "jetstream/APP")
	dirs, _ := n.Disk.List(root)
	return slices.ContainsFunc(dirs, func(dir string) bool {
		names, _ := n.Disk.List(path.Join(root, dir))
		return slices.Contains(names, name)
	})
}

// The files of a replica that was scaled away fail no health check, and are not in the way of a new replica. A file
// that midge did not make is kept. [JC-33]
func TestScaledAwayReplicaLeavesServerHealthy(t *testing.T) {
	faults := map[string]func(n *node){
		"server away":      (*node).stop,
		"damaged metadata": (*node).restartWithOfflineReplica,
	}
	for name, fault := range faults {
		for _, replicas := range []int{1, 2} {
			t.Run(fmt.Sprint(name, " R", replicas), func(t *testing.T) {
				inBubble(t, func(t *testing.T) {
					c := newCluster(t)
					leader, dropped := c.nodes[0], c.nodes[2]
					leader.createStream("S", object{})
					leader.publish("S", 5, 10)
					dropped.writeFile("notes.txt", "the operator's")
					fault(dropped)
					leader.callAPI("STREAM.UPDATE.S", object{"name": "S", "num_replicas": replicas})
					time.Sleep(5 * time.Second)
					for range 2 {
						if dropped.server == nil {
							dropped.start()
						}
						dropped.awaitHealthy(15 * time.Second)
						dropped.stop()
					}
					dropped.start()
					dropped.awaitHealthy(15 * time.Second)
					leader.callAPI("STREAM.UPDATE.S", object{"name": "S", "num_replicas": 3})
					c.await("a new replica", 30*time.Second, func() bool { return dropped.countMessages() == 5 })
					dropped.awaitHealthy(15 * time.Second)
					if !dropped.hasStreamFile("notes.txt") {
						t.Error("the operator's file is gone")
					}
				})
			})
		}
	}
}

// The stream is idle, so its leader knows that the replica had all entries. Its server has not said yet that it is
// offline. [JC-41]
func TestSuccessorIsNoReplicaOfAServerThatHasJustReturned(t *testing.T) {
	for _, delay := range []time.Duration{200 * time.Millisecond, 500 * time.Millisecond, 900 * time.Millisecond} {
		for broken := 1; broken <= 2; broken++ {
			t.Run(fmt.Sprint("n", broken+1, " after ", delay), func(t *testing.T) {
				inBubble(t, func(t *testing.T) {
					c := newCluster(t)
					leader, healthy := c.nodes[0], c.nodes[3-broken]
					leader.createStream("S", object{})
					leader.publish("S", 5, 10)
					time.Sleep(2 * time.Minute)
					c.nodes[broken].stop()
					c.nodes[broken].damageMetadata()
					c.nodes[broken].start()
					time.Sleep(delay)
					preferred := fmt.Appendf(nil, `{"placement":{"preferred":%q}}`, c.nodes[broken].name)
					if broken == 1 {
						if _, err := leader.request("$JS.API.STREAM.LEADER.STEPDOWN.S", preferred, requestTimeout); err == nil {
							t.Fatal("the leader hands over to the offline replica")
						}
					}
					began := time.Now()
					leader.callAPI("STREAM.LEADER.STEPDOWN.S", nil)
					leader.publish("S", 1, 10)
					if got := leader.callAPI("STREAM.INFO.S", nil).Cluster.Leader; got != healthy.name || time.Since(began) > 500*time.Millisecond {
						t.Errorf("%s leads after %v", got, time.Since(began))
					}
				})
			})
		}
	}
}

// The stream would lose its majority if it kept the offline replica as one of two. [JC-33]
func TestScaleDownKeepsNoReplicaOfAServerThatHasJustReturned(t *testing.T) {
	for broken := 1; broken <= 2; broken++ {
		t.Run(fmt.Sprint("n", broken+1), func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newCluster(t)
				leader := c.nodes[0]
				leader.createStream("S", object{})
				leader.publish("S", 5, 10)
				time.Sleep(2 * time.Minute)
				c.nodes[broken].stop()
				c.nodes[broken].damageMetadata()
				c.nodes[broken].start()
				time.Sleep(300 * time.Millisecond)
				leader.callAPI("STREAM.UPDATE.S", object{"name": "S", "num_replicas": 2})
				c.nodes[broken].awaitHealthy(15 * time.Second)
				leader.publish("S", 1, 10)
			})
		})
	}
}
