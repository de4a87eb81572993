package simulation

import (
	"fmt"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness/simserver"
	"github.com/midge-nats/midge/internal/testkit/simnet"
	"github.com/midge-nats/midge/jetstream/vfs"
)

const (
	// recoveryLimit is how long a cluster without faults may take to become healthy, or to serve a request.
	recoveryLimit = time.Minute
	// afterFaults is how long a round waits before its last reads, so that whatever is late has arrived.
	afterFaults = calmAfter + time.Second
)

// world is a cluster, its clients, and what happens to them.
type world struct {
	plan *plan
	dir  string // below which the store directories are; it stays empty on the real disk

	net        *simnet.Network
	machines   []*machine
	faults     faultsInForce
	story      *story
	histories  []*history // of the rounds that have ended
	background sync.WaitGroup

	failOnce sync.Once
	failed   chan struct{}
	failure  error // set before failed is closed
}

// run starts the cluster, calls scenario, and stops the cluster. It must be called in a synctest bubble.
func (w *world) run(scenario func(*world)) {
	w.net = simnet.New()
	w.story = &story{began: time.Now()}
	w.failed = make(chan struct{})
	for i := range w.plan.servers {
		w.machines = append(w.machines, &machine{world: w, name: simserver.Name(i), ip: simserver.IP(i)})
	}
	var starting sync.WaitGroup
	for i, m := range w.machines {
		for j, to := range w.machines {
			w.net.Limit(m.ip, to.ip, simnet.Shape{Delay: w.plan.delays[i][j]})
		}
		starting.Go(m.newProcess(vfs.NewMem()).start)
	}
	starting.Wait()
	w.awaitHealth()
	scenario(w)
	w.killAll()
}

// killAll kills the servers that still run, and waits until all have stopped.
func (w *world) killAll() {
	for _, m := range w.machines {
		m.process.Load().die("at the end", nil)
	}
	w.background.Wait()
}

// runRounds carries out the plan.
func (w *world) runRounds() {
	for i := range w.plan.rounds {
		if !w.hasFailed() {
			w.runRound(newRound(w, i))
		}
	}
}

func (w *world) runRound(r *round) {
	w.story.note("round %d begins, with replicas %v, in memory %v", r.number, r.plan.replicas, r.plan.inMemory)
	r.createStreams()
	var events sync.WaitGroup
	schedule := func(at time.Duration, event func()) {
		events.Add(1)
		time.AfterFunc(at, func() {
			defer events.Done()
			if !w.hasFailed() {
				event()
			}
		})
	}
	for _, s := range r.plan.steps {
		schedule(s.at, func() { r.perform(s) })
	}
	for _, m := range r.plan.moves {
		schedule(m.at, func() { r.moveLeaders(m) })
	}
	for _, f := range r.plan.faults {
		schedule(f.at, func() {
			r.allowGapsAfter(f)
			w.inject(f)
		})
	}
	for _, c := range r.plan.clocks {
		schedule(c.at, func() { w.setClock(w.machines[c.server], c.ahead) })
	}
	for _, l := range r.plan.locks {
		schedule(l.at, func() { r.takeLock(l) })
	}
	events.Wait()
	w.sleep(afterFaults)
	w.awaitHealth()
	r.readBack()
	r.awaitExpiryOfLocks()
	if !w.hasFailed() {
		w.histories = append(w.histories, r.listHistories()...)
	}
	r.deleteStreams()
}

func (w *world) awaitHealth() {
	for _, m := range w.machines {
		w.retry(func() error { return m.process.Load().checkHealth() })
	}
}

// retry calls try until it succeeds, and fails the run if that takes longer than recoveryLimit.
func (w *world) retry(try func() error) {
	for began := time.Now(); !w.hasFailed(); w.sleep(250 * time.Millisecond) {
		err := try()
		if err == nil {
			return
		}
		if time.Since(began) > recoveryLimit {
			w.fail("after %v without faults: %v", recoveryLimit, err)
		}
	}
}

// sleep waits on the fake clock. It returns early if the run fails.
func (w *world) sleep(d time.Duration) {
	select {
	case <-time.After(d):
	case <-w.failed:
	}
}

// fail ends the run because of something that needs no history to be wrong.
func (w *world) fail(format string, v ...any) {
	w.failOnce.Do(func() {
		w.failure = fmt.Errorf(format, v...)
		w.story.note("FAILED: %v", w.failure)
		close(w.failed)
	})
}

func (w *world) hasFailed() bool {
	select {
	case <-w.failed:
		return true
	default:
		return false
	}
}
