package simulation

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// failPowerOfCreator cuts the power of the first server that writes a file of the named stream, at its nth disk
// operation from then on. victim returns that server's process, or nil if the power has not failed, and calls the
// failure off.
func (w *world) failPowerOfCreator(stream string, nth int, power *rand.Rand) (victim func() *process) {
	var creator atomic.Pointer[process]
	var ops atomic.Int64
	for _, m := range w.machines {
		p := m.process.Load()
		p.faults.SetHook(func(_ int, op vfs.Op, name string) error {
			if strings.Contains(name, "/"+stream) {
				creator.CompareAndSwap(nil, p)
			}
			if creator.Load() == p && ops.Add(1) == int64(nth) {
				p.die(fmt.Sprintf("before %s of %s", op, name), power)
			}
			return nil
		})
	}
	return func() *process {
		for _, m := range w.machines {
			m.process.Load().faults.SetHook(func(int, vfs.Op, string) error { return nil })
		}
		if p := creator.Load(); p != nil && p.isDead() {
			return p
		}
		return nil
	}
}

// Wherever the power fails on the server that is creating a replicated stream, the cluster becomes healthy, and the
// stream can be created and used. The server returns before the others withdraw the stream, and may not know the
// assignment then.
func TestPowerFailsDuringCreate(t *testing.T) {
	const maxOps = 48
	runScenario(t, func(r *round) {
		failures := 0
		for nth := 1; nth <= maxOps && !r.hasFailed(); nth++ {
			r.names[0] = fmt.Sprintf("NEW%d_", nth)
			power := rand.New(losesAllWrites{})
			if nth%2 == 0 {
				power = rand.New(rand.NewPCG(uint64(nth), 0))
			}
			victim := r.failPowerOfCreator(r.names[0], nth, power)
			create := step{action: createStream, token: firstToken}
			nc, m := r.machines[0].process.Load().app.Load(), r.newRequest(create)
			if err := nc.PublishRequest(m.Subject, nc.NewInbox(), m.Data); err != nil {
				r.fail("%v", err)
			}
			r.sleep(200 * time.Millisecond)
			if p := victim(); p != nil {
				failures++
				r.restorePower(p)
				p.newProcess(p.diskLeft).start()
			}
			r.awaitHealth()
			r.mustSend(r.newRequest(create), 0)
			r.mustSend(r.newRequest(step{action: publish, token: "m"}), 0)
			r.awaitHealth()
			r.mustSend(r.newRequest(step{action: deleteStream}), streamNotFound)
		}
		if failures < maxOps/4 {
			r.fail("the power has failed only %d times", failures)
		}
		if strings.Contains(r.story.tellAll(), "local replica failed") {
			r.fail("a replica has failed")
		}
	})
}

// The power fails on the server that is creating an unreplicated stream. Clients create the stream elsewhere, and
// delete it. The directory that the first server finds when it returns must not bring the stream back. [JC-21]
func TestInterruptedCreateStaysVoid(t *testing.T) {
	const maxOps = 24
	runScenario(t, func(r *round) {
		failures := 0
		for nth := 1; nth <= maxOps && !r.hasFailed(); nth++ {
			name := fmt.Sprintf("NEW%d_", nth)
			victim := r.failPowerOfCreator(name, nth, rand.New(rand.NewPCG(uint64(nth), 0)))
			nc, create := r.machines[0].process.Load().app.Load(), apiRequest("STREAM.CREATE."+name, object{"name": name})
			if err := nc.PublishRequest(create.Subject, nc.NewInbox(), create.Data); err != nil {
				r.fail("%v", err)
			}
			r.sleep(3 * time.Second)
			p := victim()
			if p == nil {
				continue
			}
			failures++
			other := r.machines[0].process.Load()
			if other == p {
				other = r.machines[1].process.Load()
			}
			send := func(m *nats.Msg) response { return r.send(other.app.Load(), m) }
			send(create)
			send(apiRequest("STREAM.DELETE."+name, nil))
			r.restorePower(p)
			p.newProcess(p.diskLeft).start()
			r.awaitHealth()
			if resp := send(apiRequest("STREAM.INFO."+name, nil)); resp.Error.Code != streamNotFound {
				r.fail("the deleted stream %s is back: %q", name, resp.problem)
			}
		}
		if failures < maxOps/4 {
			r.fail("the power has failed only %d times", failures)
		}
	})
}

// watchForCreator calls f when the first server is about to write a file of the named stream. The result is that
// server's process.
func (w *world) watchForCreator(stream string, f func(p *process)) *atomic.Pointer[process] {
	creator := new(atomic.Pointer[process])
	for _, m := range w.machines {
		p := m.process.Load()
		p.faults.SetHook(func(_ int, _ vfs.Op, name string) error {
			if strings.Contains(name, "/"+stream) && creator.CompareAndSwap(nil, p) {
				f(p)
			}
			return nil
		})
	}
	return creator
}

// The server that creates an unreplicated stream does not hear that the assignment is committed. Whether or not it is
// then killed, the stream must not be assigned to it without a directory, which only an operator could remedy. [JC-24]
func TestCreateInDoubtKeepsItsDirectory(t *testing.T) {
	t.Run("running", func(t *testing.T) { testCreateInDoubt(t, false) })
	t.Run("killed", func(t *testing.T) { testCreateInDoubt(t, true) })
}

func testCreateInDoubt(t *testing.T, isKilled bool) {
	runScenario(t, func(r *round) {
		const name = "DOUBT"
		var ends []func()
		creator := r.watchForCreator(name, func(p *process) {
			for _, other := range r.machines {
				ends = append(ends, r.net.Stall(other.ip, p.ip))
			}
		})
		create := apiRequest("STREAM.CREATE."+name, object{"name": name})
		if resp := r.send(r.machines[0].process.Load().app.Load(), create); resp.Error.Code != 0 {
			r.fail("a create that may still take effect gets the error %s", resp.problem)
		}
		p := creator.Load()
		if isKilled {
			p.die("while the assignment is in doubt", nil)
		}
		for _, end := range ends {
			end()
		}
		if isKilled {
			p.newProcess(p.diskLeft).start()
		}
		r.awaitHealth()
		r.mustSend(nats.NewMsg(name), 0)
	})
}

// The leader of a stream has no link to the new meta leader, which deletes the stream in its place. The former meta
// leader shows it that it is behind. It must not take its own stream for proof that the name is in use. [JC-24]
func TestLaggingServerDoesNotVouchForDeletedStream(t *testing.T) {
	for name, m := range map[string]*nats.Msg{
		"same create":  apiRequest("STREAM.CREATE.S", streamConfig("first")),
		"other create": apiRequest("STREAM.CREATE.S", streamConfig("newer")),
		"update":       apiRequest("STREAM.UPDATE.S", streamConfig("first")),
		"restore":      apiRequest("STREAM.RESTORE.S", object{"config": streamConfig("first")}),
	} {
		t.Run(name, func(t *testing.T) {
			runRequestScene(t, nil, func(c *requestScene) {
				end := c.cutLeaderFromNext()
				c.background.Go(func() { c.sleep(500 * time.Millisecond); c.moveMetaLeader(c.next) })
				sending("STREAM.DELETE.S", nil)(c)
				if resp := c.send(c.leader.process.Load().app.Load(), m); resp.Error.Code != 10008 {
					c.fail("got %+v from a server that has missed the deletion", resp)
				}
				end()
				sending("STREAM.CREATE.S", streamConfig("newer"))(c)
			})
		})
	}
}

// A proxy that has caught up with the meta group vouches for a stream whose leader has not. [JC-24]
func TestCurrentProxyConfirmsStreamOfLaggingServer(t *testing.T) {
	runRequestScene(t, nil, func(c *requestScene) {
		defer c.cutLeaderFromNext()()
		c.moveMetaLeader(c.next)
		sending("STREAM.CREATE.OTHER", object{"name": "OTHER"})(c)
		c.sleep(100 * time.Millisecond)
		if resp := c.send(c.proxy.process.Load().app.Load(), apiRequest("STREAM.CREATE.S", streamConfig("first"))); resp.problem != "" {
			c.fail("the create of an existing stream got %s", resp.problem)
		}
	})
}

func (c *requestScene) moveMetaLeader(to *machine) {
	c.send(c.proxy.process.Load().admin.Load(), apiRequest("META.LEADER.STEPDOWN", object{"placement": object{"preferred": to.name}}))
	c.sleep(100 * time.Millisecond)
}

// cutLeaderFromNext makes the proxy the meta leader, and stalls the link between the other two servers until end is
// called. It returns when each takes the other for offline.
func (c *requestScene) cutLeaderFromNext() (end func()) {
	c.moveMetaLeader(c.proxy)
	endOut, endIn := c.net.Stall(c.leader.ip, c.next.ip), c.net.Stall(c.next.ip, c.leader.ip)
	c.sleep(6 * time.Second)
	return func() { endOut(); endIn() }
}

// One server is down, and the creator of a stream loses the other one at some point of the create. Once the first is
// back, no unfinished stream is in the way of the next create. [JC-30]
func TestCreatorLosesItsMajority(t *testing.T) {
	for delay := time.Millisecond; delay < 8*time.Millisecond; delay += 500 * time.Microsecond {
		runScenario(t, func(r *round) {
			away := r.machines[2].process.Load()
			away.die("before the create", nil)
			r.sleep(3 * time.Second)
			r.watchForCreator("NEW", func(creator *process) {
				other := r.machines[1-slices.Index(r.machines, creator.machine)].process.Load()
				time.AfterFunc(delay, func() { other.die("during the create", nil) })
			})
			create := apiRequest("STREAM.CREATE.NEW", object{"name": "NEW", "num_replicas": 3})
			r.send(r.machines[0].process.Load().app.Load(), create)
			r.sleep(10 * time.Second)
			back := away.newProcess(away.diskLeft)
			back.start()
			r.sleep(10 * time.Second)
			// A stream whose creation has finished has an info, even if it lacks a majority.
			if r.send(back.app.Load(), apiRequest("STREAM.INFO.NEW", nil)).problem == "" {
				return
			}
			if resp := r.send(back.app.Load(), create); resp.problem != "" {
				r.fail("after a kill at %v, the next create gets %s", delay, resp.problem)
			}
		})
	}
}
