package simulation

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/jetstream/api"
)

// origins are ways to get a stream S with three replicas. Each returns the number of messages.
// Only the log of a stream that was created with three replicas has all of them.
var origins = map[string]func(n *node, config object) int{
	"created": func(n *node, config object) int {
		config["num_replicas"] = 3
		n.callAPI("STREAM.CREATE.S", config)
		return 0
	},
	"scaled up when empty":   func(n *node, config object) int { return scaleUp(n, config, 0) },
	"scaled up with one":     func(n *node, config object) int { return scaleUp(n, config, 1) },
	"scaled up with several": func(n *node, config object) int { return scaleUp(n, config, 5) },
	"restored": func(n *node, config object) int {
		n.callAPI("STREAM.CREATE.S", config)
		n.publish("S", 5, 10)
		chunks := n.backUp("S", object{})
		n.callAPI("STREAM.DELETE.S", nil)
		config["num_replicas"] = 3
		upload := n.callAPI("STREAM.RESTORE.S", object{"config": config}).DeliverSubject
		for _, chunk := range append(chunks, nil) {
			if _, err := n.request(upload, chunk, requestTimeout); err != nil {
				n.t.Fatal(err)
			}
		}
		return 5
	},
}

func scaleUp(n *node, config object, messages int) int {
	n.callAPI("STREAM.CREATE.S", config)
	n.publish("S", messages, 10)
	config["num_replicas"] = 3
	n.callAPI("STREAM.UPDATE.S", config)
	return messages
}

// removeAll removes a file or a directory from the server's disk. If name ends in "/*", the directory itself stays.
func (n *node) removeAll(name string) {
	name, keepsDir := strings.CutSuffix(name, "/*")
	entries, _ := n.Disk.List(name) // fails for a file
	for _, entry := range entries {
		n.removeAll(path.Join(name, entry))
	}
	if keepsDir {
		return
	}
	if err := n.Disk.Remove(name); err != nil {
		n.t.Fatal(err)
	}
}

// awaitReplica waits until the server is healthy, and has the given number of messages and one consumer.
func (n *node) awaitReplica(messages int) {
	n.t.Helper()
	n.await("the replica on "+n.name, 10*time.Second, func() bool {
		var jsz struct{ Messages, Consumers int }
		err := json.Unmarshal(n.getPage("/jsz").Body.Bytes(), &jsz)
		return err == nil && jsz.Messages == messages && jsz.Consumers == 1 && n.getPage("/healthz").Code == http.StatusOK
	})
}

// A server that has lost a replica's directory but not its journal is still a member of the stream's group, and gets
// the replica back. So do two servers that lose theirs at the same time. [JC-95]
func TestLostReplicaIsFetchedAgain(t *testing.T) {
	for origin, create := range origins {
		for how, stop := range map[string]func(*node){"stopped": (*node).stop, "killed": (*node).kill} {
			for _, atOnce := range []int{1, 2} {
				t.Run(fmt.Sprint(origin, "/", how, "/", atOnce), func(t *testing.T) {
					inBubble(t, func(t *testing.T) { loseEachReplica(newCluster(t), "S", create, stop, atOnce) })
				})
			}
		}
	}
}

// The same holds if the configuration is left, and only the messages are gone. [JC-95]
func TestLostMessagesAreFetchedAgain(t *testing.T) {
	for origin, create := range origins {
		t.Run(origin, func(t *testing.T) {
			inBubble(t, func(t *testing.T) { loseEachReplica(newCluster(t), "S/msgs", create, (*node).stop, 2) })
		})
	}
}

// And if the directory of the messages is left, but empty. [JC-95]
func TestEmptiedReplicaIsFetchedAgain(t *testing.T) {
	for _, origin := range []string{"scaled up with one", "restored"} {
		t.Run(origin, func(t *testing.T) {
			inBubble(t, func(t *testing.T) { loseEachReplica(newCluster(t), "S/msgs/*", origins[origin], (*node).stop, 1) })
		})
	}
}

// The replicas of a stream that has never been used have no files of messages, and have lost nothing.
func TestUnusedReplicasAreNotEmptied(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t)
		c.nodes[0].createStream("S", object{"first_seq": 100})
		time.Sleep(70 * time.Second) // in which the replicas are saved
		for _, n := range c.nodes {
			n.kill()
		}
		for _, n := range c.nodes {
			n.start()
		}
		for _, n := range c.nodes {
			n.awaitHealthy(time.Minute)
			if n.log.Has("has lost") {
				t.Errorf("%s has logged a loss", n.name)
			}
		}
	})
}

// A snapshot has a consumer's configuration in one part, however large it is. [JC-95]
func TestReplicaWithALargeConsumerIsFetched(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t)
		first, loser := c.nodes[0], c.nodes[1]
		first.createStream("S", object{})
		var filters []string
		for i := range 400 {
			filters = append(filters, fmt.Sprint(strings.Repeat("f", 3000), i))
		}
		first.callAPI("CONSUMER.CREATE.S.C", object{"stream_name": "S", "config": object{"durable_name": "C", "filter_subjects": filters}})
		first.publish("S", 1, 10)
		loser.awaitReplica(1)
		loser.stop()
		loser.removeAll(path.Join(loser.dir, "jetstream/APP/S"))
		loser.start()
		loser.awaitReplica(1)
	})
}

// emptyTwoServers creates a stream with six messages, of which the third server has one. After the given time the two
// others lose their replicas, but not their logs, and all three start again.
func (c *cluster) emptyTwoServers(after time.Duration) {
	first, behind := c.nodes[0], c.nodes[2]
	first.createStream("S", object{})
	first.callAPI("CONSUMER.CREATE.S.C", object{"stream_name": "S", "config": object{"durable_name": "C"}})
	first.publish("S", 1, 10)
	behind.awaitReplica(1)
	behind.stop()
	first.publish("S", 5, 10)
	time.Sleep(after)
	for _, n := range c.nodes[:2] {
		n.stop()
		n.removeAll(path.Join(n.dir, "jetstream/APP/S"))
	}
	for _, n := range c.nodes {
		n.start()
	}
}

// The logs still have what the third server's replica lacks, so nothing is lost. [JC-95]
func TestEmptiedServersCatchUpFromAnOlderReplica(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t)
		c.emptyTwoServers(time.Second)
		for _, n := range c.nodes {
			n.awaitHealthy(time.Minute)
			n.awaitReplica(6)
		}
	})
}

// The logs have been compacted, and begin after the third server's replica ends. The stream cannot continue by itself,
// so it can be rescued while all servers run. [JC-95]
func TestRescueWhileEmptiedServersRun(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t)
		c.emptyTwoServers(2 * time.Minute)
		behind := c.nodes[2]
		admin, err := nats.Connect("", nats.InProcessServer(behind.server), nats.UserInfo("admin", "x"), nats.NoReconnect())
		if err != nil {
			t.Fatal(err)
		}
		defer admin.Close()
		var rescue api.RescueRequest
		c.await("a stream that needs a rescue", 30*time.Second, func() bool {
			var groups api.Raftz
			if err := json.Unmarshal(behind.getPage("/raftz?acc=APP").Body.Bytes(), &groups); err != nil {
				t.Fatal(err)
			}
			for name, g := range groups["APP"] {
				rescue = api.RescueRequest{Account: "APP", Group: name}
				return g.Stuck
			}
			return false
		})
		text, _ := json.Marshal(rescue)
		m, err := admin.RequestWithContext(t.Context(), "$SYS.REQ.SERVER."+behind.server.ID()+".RESCUE", text)
		if err != nil || strings.Contains(string(m.Data), `"error"`) {
			t.Fatalf("the rescue gets %v, %v", m, err)
		}
		for _, n := range c.nodes {
			n.awaitReplica(1)
		}
	})
}

func loseEachReplica(c *cluster, dir string, create func(*node, object) int, stop func(*node), atOnce int) {
	first := c.nodes[0]
	messages := create(first, object{"name": "S"}) + 1
	time.Sleep(time.Second)
	first.publish("S", 1, 10)
	first.callAPI("CONSUMER.CREATE.S.C", object{"stream_name": "S", "config": object{"durable_name": "C"}})
	for _, n := range c.nodes {
		n.awaitReplica(messages)
	}
	// The leader goes first. It has bootstrapped the group, with messages that its log does not have.
	leader := first.callAPI("STREAM.INFO.S", nil).Cluster.Leader
	start := slices.IndexFunc(c.nodes, func(n *node) bool { return n.name == leader })
	for i := range c.nodes {
		losers := slices.Repeat(c.nodes, 3)[start+i:][:atOnce]
		for _, n := range losers {
			stop(n)
			n.removeAll(path.Join(n.dir, "jetstream/APP", dir))
		}
		for _, n := range losers {
			n.start()
		}
		for _, n := range losers {
			n.awaitReplica(messages)
		}
		time.Sleep(3 * time.Second) // for an election
		n := losers[0]
		if n.callAPI("STREAM.INFO.S", nil).Cluster.Leader != n.name {
			n.takeLead("S")
		}
		n.publish("S", 1, 10)
		messages++
		if got := n.callAPI("STREAM.INFO.S", nil).State.Messages; got != messages {
			c.t.Errorf("%s serves %d messages, want %d", n.name, got, messages)
		}
		if n.log.Has("differs") || !n.log.Has("has lost its replica") {
			c.t.Errorf("%s has logged a difference, or not its loss", n.name)
		}
	}
}

// The server's log is complete, but it is not current until it has the replica.
func TestRefillingReplicaIsNotCurrent(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const messages = 100
		c := newCluster(t)
		leader, loser := c.nodes[0], c.nodes[2]
		leader.createStream("S", object{})
		leader.publish("S", messages, 10_000)
		time.Sleep(time.Second)
		loser.stop()
		loser.removeAll(path.Join(loser.dir, "jetstream/APP/S"))
		loser.limitLinks(100_000, 0)
		loser.start()
		isCurrent := func() bool {
			for _, r := range leader.callAPI("STREAM.INFO.S", nil).Cluster.Replicas {
				if r.Name == loser.name {
					return r.Current
				}
			}
			return false
		}
		c.await("the first messages", time.Minute, func() bool { return loser.countMessages() > 0 })
		c.await("a current replica", time.Minute, isCurrent)
		if got := loser.countMessages(); got != messages {
			t.Errorf("the replica is current with %d of %d messages", got, messages)
		}
	})
}

// Replicas are fetched a few at a time, and the idle groups of the others must not quiesce while they wait.
func TestManyLostReplicasAreFetchedAgain(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const streams, messages = 20, 5
		c := newCluster(t)
		for i := range streams {
			name := fmt.Sprint("S", i)
			c.nodes[0].callAPI("STREAM.CREATE."+name, object{"name": name, "num_replicas": 3})
			c.nodes[0].publish(name, messages, 10_000)
		}
		time.Sleep(time.Second)
		loser := c.nodes[1]
		loser.stop()
		loser.removeAll(path.Join(loser.dir, "jetstream/APP"))
		loser.limitLinks(100_000, 0)
		loser.start()
		c.await("all replicas", 30*time.Second, func() bool { return loser.countMessages() == streams*messages })
	})
}

// No other server has the messages of an unreplicated stream, so its server can only report the loss.
func TestLostUnreplicatedStreamIsLogged(t *testing.T) {
	for dir, want := range map[string]string{
		"S": "it is not on the disk: restore the directory", "S/msgs": "has no directory msgs", "S/msgs/*": "has lost the files in its directory msgs",
	} {
		t.Run(dir, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				n := newCluster(t).nodes[0]
				n.callAPI("STREAM.CREATE.S", object{"name": "S", "placement": object{"tags": []string{n.name}}})
				n.publish("S", 1, 10)
				time.Sleep(5 * time.Second)
				n.kill()
				n.removeAll(path.Join(n.dir, "jetstream/APP", dir))
				n.start()
				time.Sleep(time.Minute) // in which the reconciler tries several times
				if got := strings.Count(n.log.String(), want); got != 1 {
					t.Errorf("the log has %q %d times", want, got)
				}
			})
		})
	}
}
