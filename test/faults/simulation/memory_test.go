package simulation

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/simnet"
)

// withMemoryStreams gives most replicated streams memory storage in a third of the rounds. All kills and power failures
// of such a round hit the same server, so a current replica always runs, and nothing may be lost. It has random numbers
// of its own. [JC-59]
func (p *plan) withMemoryStreams() *plan {
	r := rand.New(rand.NewPCG(p.seed, 76))
	for i := range p.rounds {
		if r.IntN(3) != 0 {
			continue
		}
		round, victim := &p.rounds[i], r.IntN(p.servers)
		for kind, replicas := range round.replicas {
			round.inMemory[kind] = replicas > 1 && r.IntN(4) != 0
		}
		for j := range round.faults {
			if f := &round.faults[j]; f.kind == kill || f.kind == powerFailure {
				f.server = victim
			}
		}
	}
	return p
}

// secret is in the subject, the id and the body of each message of a memoryScene.
const secret = "s3cr3t"

// memoryScene is a cluster with the memory stream M, which has the durable consumers C and D.
type memoryScene struct {
	*round
	numSent int
	lastSeq uint64
}

func runMemoryScene(t *testing.T, servers int, config object, f func(c *memoryScene)) {
	w := simulate(t, scriptedPlan(servers, roundPlan{}), func(w *world) {
		c := &memoryScene{round: newRound(w, 0)}
		c.configure("CREATE", config)
		c.addConsumer("C", false)
		c.publish(3)
		c.addConsumer("D", true)
		f(c)
		c.expectNothingOnDisk()
	})
	if w.failure != nil {
		t.Errorf("%v\n\n%s", w.failure, w.story.tellAll())
	}
}

func (c *memoryScene) configure(operation string, config object) {
	config["name"] = "M"
	config["storage"] = "memory"
	config["subjects"] = []string{"m.*"}
	c.mustSend(apiRequest("STREAM."+operation+".M", config), 0)
}

// addConsumer adds a consumer that starts at the end of the stream.
func (c *memoryScene) addConsumer(name string, memStorage bool) {
	config := object{"durable_name": name, "ack_policy": "explicit", "deliver_policy": "new", "mem_storage": memStorage}
	c.mustSend(apiRequest("CONSUMER.CREATE.M."+name, object{"stream_name": "M", "config": config}), 0)
}

// publish stores n messages. It sends each twice, so that the history of failures has a record of it.
func (c *memoryScene) publish(n int) {
	for range n {
		c.numSent++
		m := nats.NewMsg("m." + secret)
		m.Data = fmt.Append(nil, secret, c.numSent, strings.Repeat(" ", 10_000))
		m.Header.Set(nats.MsgIdHdr, tokenOf(m.Data))
		seq := c.mustSend(m, 0).Seq
		if seq <= c.lastSeq {
			c.fail("a message gets the sequence %d, after %d", seq, c.lastSeq)
		}
		c.lastSeq = seq
		if !c.mustSend(m, 0).Duplicate {
			c.fail("message %d is stored twice", seq)
		}
	}
}

// restart kills the given machines at once, and starts them again.
func (c *memoryScene) restart(machines ...*machine) {
	for _, m := range machines {
		m.process.Load().die("in the script", nil)
	}
	c.sleep(time.Second)
	c.startAgain(machines...)
}

func (c *memoryScene) startAgain(machines ...*machine) {
	for _, m := range machines {
		m.newProcess(m.process.Load().diskLeft).start()
	}
}

// expectMessages checks the number of messages once all servers are healthy.
func (c *memoryScene) expectMessages(n int) {
	c.awaitHealth()
	if info := c.mustSend(apiRequest("STREAM.INFO.M", nil), 0); info.State.Messages != uint64(n) {
		c.fail("the stream has %d messages, want %d", info.State.Messages, n)
	}
}

// expectNext checks that the next message of each consumer is the nth that was sent, and acknowledges it.
func (c *memoryScene) expectNext(nth int, consumers ...string) {
	for _, name := range consumers {
		c.retry(func() error {
			m, err := c.machines[0].process.Load().app.Load().Request("$JS.API.CONSUMER.MSG.NEXT.M."+name, nil, requestTimeout)
			if err != nil {
				return err
			}
			if want := fmt.Sprint(secret, nth); tokenOf(m.Data) != want {
				c.fail("consumer %s delivers %q with %v, want %q", name, tokenOf(m.Data), m.Header, want)
			}
			return m.AckSync()
		})
	}
}

func (c *memoryScene) expectNothingOnDisk() {
	for _, m := range c.machines {
		disk := m.process.Load().Disk.Clone()
		for _, file := range disk.Files() {
			if bytes.Contains(disk.Bytes(file), []byte(secret)) {
				c.fail("%s has a message of a memory stream in %s", m.name, file)
			}
		}
	}
}

// [JC-59]
func TestMemoryStreamSurvivesWithOneReplica(t *testing.T) {
	runMemoryScene(t, 3, object{"num_replicas": 3}, func(c *memoryScene) {
		c.expectNext(1, "C")
		for _, m := range c.machines {
			c.publish(50) // enough to compact the log
			c.restart(m)
			c.expectMessages(c.numSent)
		}
		for i := range c.machines {
			c.publish(1)
			c.sleep(time.Second)
			c.expectNothingOnDisk()
			c.restart(c.machines[i], c.machines[(i+1)%3])
			c.expectMessages(c.numSent)
		}
		c.expectNext(2, "C")
		c.expectNext(4, "D")
	})
}

// Two restarted replicas are a majority without messages. They wait for the one that has them. [JC-59]
func TestRestartedMemoryReplicasElectNoLeader(t *testing.T) {
	runMemoryScene(t, 3, object{"num_replicas": 3}, func(c *memoryScene) {
		c.sleep(time.Second)
		end := c.isolate(c.machines[2])
		c.restart(c.machines[:2]...)
		c.sleep(30 * time.Second)
		end()
		c.expectMessages(3)
		c.expectNext(1, "C")
	})
}

// The last leader has all messages, so a restarted replica need not wait for the third. [JC-59]
func TestMemoryReplicaRestartsWhileAnotherIsDown(t *testing.T) {
	runMemoryScene(t, 3, object{"num_replicas": 3}, func(c *memoryScene) {
		c.leadFrom(c.machines[0])
		c.machines[1].process.Load().die("in the script", nil)
		c.machines[2].process.Load().die("in the script", nil)
		c.sleep(20 * time.Second)
		began := time.Now()
		c.startAgain(c.machines[1])
		c.publish(1)
		if d := time.Since(began); d > 15*time.Second {
			c.fail("the stream has no leader for %v", d)
		}
		c.expectNext(1, "C")
	})
}

// After a minute they go on without it. When it returns, it takes over what they have. [JC-59]
func TestMemoryReplicaReturnsToANewLog(t *testing.T) {
	runMemoryScene(t, 3, object{"num_replicas": 3}, func(c *memoryScene) {
		c.sleep(time.Second)
		end := c.isolate(c.machines[2])
		c.restart(c.machines[:2]...)
		c.sleep(70 * time.Second)
		c.publish(1)
		end()
		c.expectMessages(1)
		c.sleep(10 * time.Second)
		c.restart(c.machines[:2]...)
		c.expectMessages(1)
		c.expectNext(4, "C", "D")
	})
}

// The stream and its consumers outlast the messages, and no sequence is used again. [JC-59]
func TestMemoryStreamSurvivesItsMessages(t *testing.T) {
	for _, replicas := range []int{1, 2, 3} {
		for _, retention := range []string{"limits", "interest"} {
			runMemoryScene(t, 3, object{"num_replicas": replicas, "retention": retention}, func(c *memoryScene) {
				for range 2 {
					c.restart(c.machines...)
					c.expectMessages(0)
					c.publish(1)
					c.expectNext(c.numSent, "C", "D")
				}
			})
		}
	}
}

// A replica that has missed a consumer does not decide which ones survive. [JC-59]
func TestLatestMemoryConfigurationSurvives(t *testing.T) {
	for _, away := range []int{1, 2} {
		runMemoryScene(t, 3, object{"num_replicas": 3}, func(c *memoryScene) {
			c.machines[away].process.Load().die("in the script", nil)
			c.addConsumer("E", false)
			c.mustSend(apiRequest("CONSUMER.DELETE.M.C", nil), 0)
			c.restart(c.machines...)
			c.expectMessages(0)
			c.publish(1)
			c.expectNext(4, "D", "E")
			if c.send(c.machines[0].process.Load().app.Load(), apiRequest("CONSUMER.INFO.M.C", nil)).Error.Code != consumerNotFound {
				c.fail("a deleted consumer is back")
			}
		})
	}
}

// [JC-32] [JC-59]
func TestMemoryStreamIsScaledAndMoved(t *testing.T) {
	runMemoryScene(t, 4, object{"num_replicas": 1}, func(c *memoryScene) {
		scale := func(replicas int) {
			c.configure("UPDATE", object{"num_replicas": replicas})
			c.sleep(5 * time.Second)
			c.publish(1)
			c.expectMessages(c.numSent)
			c.expectNothingOnDisk()
		}
		removeLeader := func() {
			leader := c.mustSend(apiRequest("STREAM.INFO.M", nil), 0).Cluster.Leader
			c.mustSend(apiRequest("STREAM.PEER.REMOVE.M", object{"peer": leader}), 0)
			c.sleep(5 * time.Second)
			c.expectMessages(c.numSent)
		}
		c.expectNext(1, "C")
		removeLeader()
		scale(3)
		removeLeader()
		scale(1)
		scale(2)
		scale(1)
		c.expectNext(2, "C")
		c.expectNext(4, "D")
		c.restart(c.machines...)
		c.configure("UPDATE", object{"num_replicas": 3})
		c.publish(1)
		c.expectMessages(1)
		c.expectNext(c.numSent, "C", "D")
	})
}

// No publish waits for a disk. [J-76]
func TestMemoryStreamNeedsNoDisk(t *testing.T) {
	runMemoryScene(t, 3, object{"num_replicas": 3}, func(c *memoryScene) {
		c.sleep(5 * time.Second)
		const n = 100
		before := c.machines[0].process.Load().faults.Calls()
		for range n {
			c.mustSend(nats.NewMsg("m."+secret), 0)
		}
		if calls := c.machines[0].process.Load().faults.Calls() - before; calls > n/10 {
			c.fail("%d publishes take %d disk operations", n, calls)
		}
	})
}

// leadFrom makes a machine the leader of M.
func (c *memoryScene) leadFrom(m *machine) {
	c.retry(func() error {
		nc := m.process.Load().app.Load()
		c.send(nc, apiRequest("STREAM.LEADER.STEPDOWN.M", object{"placement": object{"preferred": m.name}}))
		if leader := c.send(nc, apiRequest("STREAM.INFO.M", nil)).Cluster.Leader; leader != m.name {
			return fmt.Errorf("the leader is %q", leader)
		}
		return nil
	})
}

// The only replica with messages has missed the latest. It keeps its own, unless it has missed a consumer too. [JC-59]
func TestStaleMemoryReplicaSkipsLostSequences(t *testing.T) {
	for missesConsumer, numKept := range map[bool]int{false: 3, true: 0} {
		runMemoryScene(t, 3, object{"num_replicas": 3}, func(c *memoryScene) {
			c.leadFrom(c.machines[0])
			c.sleep(time.Second)
			end := c.isolate(c.machines[2])
			c.publish(5)
			if missesConsumer {
				c.addConsumer("E", false)
			}
			c.restart(c.machines[:2]...)
			for _, m := range c.machines[:2] {
				c.net.ResetConns(simnet.PairOf(m.ip, c.machines[2].ip))
			}
			end()
			c.expectMessages(numKept)
			c.publish(1)
			c.expectNext(c.numSent, "D")
			if missesConsumer {
				c.expectNext(c.numSent, "E")
			}
		})
	}
}

// A leader that is cut off keeps messages that it cannot commit, while the others give their sequences to other
// messages, and then lose those. The retry of such a message must not be acknowledged with its old sequence. [JC-59]
func TestReplacedMemoryEntriesStayUncommitted(t *testing.T) {
	for _, servers := range []int{3, 5} {
		runMemoryScene(t, servers, object{"num_replicas": servers}, func(c *memoryScene) {
			minority, majority := c.machines[:servers/2], c.machines[servers/2:]
			c.leadFrom(minority[0])
			c.sleep(time.Second)
			end := c.isolate(minority...)
			pending := nats.NewMsg("m.pending")
			pending.Header.Set(nats.MsgIdHdr, "pending")
			if seq := c.send(minority[0].process.Load().app.Load(), pending).Seq; seq != 0 {
				c.fail("a minority acknowledges the sequence %d", seq)
			}
			c.leadFrom(majority[0])
			c.lastSeq = c.send(majority[0].process.Load().app.Load(), nats.NewMsg("m.other")).Seq
			if c.lastSeq != 4 {
				c.fail("the majority acknowledges the sequence %d, want 4", c.lastSeq)
			}
			c.restart(majority...)
			end()
			c.expectMessages(3)
			if ack := c.mustSend(pending, 0); ack.Seq <= c.lastSeq {
				c.fail("the retry gets the sequence %d, after %d", ack.Seq, c.lastSeq)
			}
		})
	}
}

// Nothing is lost in a rolling restart, so the sequences have no gap. [JC-59]
func TestRollingRestartSkipsNoSequences(t *testing.T) {
	runMemoryScene(t, 3, object{"num_replicas": 3}, func(c *memoryScene) {
		for _, m := range slices.Concat(c.machines, c.machines) {
			c.restart(m)
			c.awaitHealth()
			c.leadFrom(m)
			c.publish(1)
		}
		if c.lastSeq != uint64(c.numSent) {
			c.fail("message %d has the sequence %d", c.numSent, c.lastSeq)
		}
	})
}

// A durable consumer with mem_storage keeps its position on a file stream, whatever ends the servers. [J-73]
func TestDurableMemoryConsumerSurvives(t *testing.T) {
	for _, replicas := range []int{1, 3} {
		for _, retention := range []string{"limits", "interest", "workqueue"} {
			w := simulate(t, scriptedPlan(3, roundPlan{}), func(w *world) {
				c := &memoryScene{round: newRound(w, 0)}
				c.mustSend(apiRequest("STREAM.CREATE.M", object{"name": "M", "subjects": []string{"m.*"}, "num_replicas": replicas, "retention": retention}), 0)
				consumer := object{"durable_name": "D", "ack_policy": "explicit", "mem_storage": true}
				c.mustSend(apiRequest("CONSUMER.CREATE.M.D", object{"stream_name": "M", "config": consumer}), 0)
				c.publish(2)
				c.expectNext(1, "D")
				c.sleep(3 * time.Minute) // until the logs are compacted
				var failures sync.WaitGroup
				for i := range c.machines {
					failures.Go(func() { c.inject(fault{lasts: time.Second, kind: powerFailure, server: i, diskOps: []int{1000}}) })
				}
				failures.Wait()
				c.awaitHealth()
				c.expectNext(2, "D")
				c.mustSend(apiRequest("CONSUMER.DELETE.M.D", nil), 0)
				c.restart(c.machines...)
				c.awaitHealth()
				if c.mustSend(apiRequest("CONSUMER.INFO.M.D", nil), consumerNotFound).Error.Code != consumerNotFound {
					c.fail("a deleted consumer is back")
				}
			})
			if w.failure != nil {
				t.Errorf("%d replicas, %s: %v\n\n%s", replicas, retention, w.failure, w.story.tellAll())
			}
		}
	}
}
