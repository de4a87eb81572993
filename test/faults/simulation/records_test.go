package simulation

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/testkit/simnet"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// The tests in this file check that a request's record is committed with its change, and reaches every later leader.
// [JC-23]

// Only the two servers that restart have the request's record. A second execution would purge nothing, or find no
// consumer.
func TestRecordSurvivesRestart(t *testing.T) {
	for _, where := range []string{"log", "checkpoint", "checkpoint and power failure"} {
		for _, name := range []string{"purge", "consumer delete"} {
			t.Run(name+"/"+where, func(t *testing.T) {
				runRequestScene(t, requestCases[name].prepare, func(c *requestScene) {
					end := c.isolateFrom(c.proxy, c.leader, c.next)
					c.sendAcrossLeaderChange(requestCases[name], func() {
						seq := c.mustSend(newMessage("S", step{}), 0).Seq
						if where != "log" {
							// An erasure makes the replicas save themselves within a second.
							c.mustSend(apiRequest("STREAM.MSG.DELETE.S", object{"seq": seq}), 0)
						}
						c.sleep(1300 * time.Millisecond)
						var power *rand.Rand
						if strings.HasSuffix(where, "power failure") {
							power = rand.New(losesAllWrites{})
						}
						for _, m := range []*machine{c.next, c.leader} {
							c.net.ResetConns(simnet.PairOf(m.ip, c.proxy.ip)) // which loses the result
							m.process.Load().die("before its result has arrived", power)
						}
						for _, m := range []*machine{c.next, c.leader} {
							if power != nil {
								c.restorePower(m.process.Load())
							}
							m.newProcess(m.process.Load().diskLeft).start()
						}
						end()
					})
				})
			})
		}
	}
}

// isolateFrom keeps a machine from hearing the others until end is called.
func (w *world) isolateFrom(m *machine, others ...*machine) (end func()) {
	var ends []func()
	for _, other := range others {
		ends = append(ends, w.net.Stall(other.ip, m.ip))
	}
	return func() {
		for _, end := range ends {
			end()
		}
	}
}

// The leader dies as soon as an update is committed. The proxy's next attempt must not undo a newer update.
func TestUpdateIsRecordedWithItsChange(t *testing.T) {
	update := requestCases["stream update"]
	update.check = nil // the repeated response describes the stream as it is by then
	runRequestScene(t, nil, func(c *requestScene) {
		p, endStall := c.leader.process.Load(), c.net.Stall(c.leader.ip, c.proxy.ip)
		p.faults.SetHook(func(_ int, _ vfs.Op, name string) error {
			if strings.Contains(name, "/S/"+layout.StreamFile) {
				p.die("before it saves the committed configuration", nil)
			}
			return nil
		})
		c.sendAcrossLeaderChange(update, func() {
			defer c.isolate(c.proxy)()
			defer endStall()
			if !p.isDead() {
				c.fail("the leader has saved no configuration")
				return
			}
			c.leader.newProcess(p.diskLeft).start()
			if c.mustSend(apiRequest("STREAM.INFO.S", nil), 0).Config.Description != "late" {
				c.fail("the update is not committed, so the test shows nothing")
			}
			update.moveOn(c)
		})
		c.awaitHealth()
		if !update.isKept(c) {
			c.fail("the update has taken effect again")
		}
	})
}

// movingScene is a requestScene on four servers. At first the spare server has no replica of S.
type movingScene struct {
	*requestScene
	spare *machine
}

func runMovingScene(t *testing.T, f func(c movingScene)) {
	runScenarioOn(t, 4, func(r *round) {
		c := movingScene{&requestScene{r, r.machines[0], r.machines[1], r.machines[2]}, r.machines[3]}
		sending("STREAM.CREATE.S", streamConfig("first"))(c.requestScene)
		if c.hasReplica(c.spare) {
			c.removePeer(c.spare)
		}
		c.makeLeader(c.leader)
		c.introduceProxy()
		f(c)
	})
}

// listCurrentReplicas waits until S has three replicas that are all current, and returns their servers.
func (c movingScene) listCurrentReplicas() (servers []string) {
	c.retry(func() error {
		info := c.do("STREAM.INFO.S", nil).Cluster
		servers = []string{info.Leader}
		for _, replica := range info.Replicas {
			if replica.Current {
				servers = append(servers, replica.Name)
			}
		}
		if info.Leader == "" || len(info.Replicas) != 2 || len(servers) != 3 {
			return fmt.Errorf("the replicas are %+v", info)
		}
		return nil
	})
	return servers
}

func (c movingScene) hasReplica(m *machine) bool {
	return slices.Contains(c.listCurrentReplicas(), m.name)
}

// removePeer moves the replica of a machine to the one that has none.
func (c movingScene) removePeer(m *machine) {
	c.mustSend(apiRequest("STREAM.PEER.REMOVE.S", object{"peer": m.name}), 0)
	c.awaitRemoval(m)
}

func (c movingScene) awaitRemoval(m *machine) {
	c.retry(func() error {
		if c.hasReplica(m) {
			return fmt.Errorf("%s still has a replica", m.name)
		}
		return nil
	})
}

// The late attempt arrives at a leader whose replica was made from a snapshot after the request's log entry.
func TestRecordSurvivesSnapshot(t *testing.T) {
	const untilLogIsCompacted = 70 * time.Second
	purge := requestCases["purge"]
	runMovingScene(t, func(c movingScene) {
		purge.prepare(c.requestScene)
		c.sleep(untilLogIsCompacted)
		end := c.net.Stall(c.proxy.ip, c.leader.ip)
		c.sendAcrossLeaderChange(purge, func() { c.makeLeader(c.next) })
		purge.moveOn(c.requestScene)
		c.removePeer(c.leader)
		c.removePeer(c.spare)
		c.makeLeader(c.leader)
		end()
		c.sleep(3 * time.Second)
		if !purge.isKept(c.requestScene) {
			c.fail("the purge has taken effect again")
		}
	})
}

// The late attempt arrives when the removed server has a replica again.
func TestLatePeerRemoveHasNoEffect(t *testing.T) {
	runMovingScene(t, func(c movingScene) {
		end := c.net.Stall(c.proxy.ip, c.leader.ip)
		remove := requestCase{subject: "STREAM.PEER.REMOVE.S", body: object{"peer": c.proxy.name}}
		c.sendAcrossLeaderChange(remove, func() { c.makeLeader(c.next) })
		c.awaitRemoval(c.proxy)
		c.removePeer(c.spare)
		c.makeLeader(c.leader)
		end()
		c.sleep(5 * time.Second)
		if !c.hasReplica(c.proxy) {
			c.fail("the replica has been removed again")
		}
	})
}
