// Package simulation runs clusters of whole servers in one process, on a simulated network, in-memory disks and the
// fake time of testing/synctest. A seed decides the clients' operations and the faults, and Porcupine checks the
// clients' histories.
//
//	MIDGE_SEED=1000 MIDGE_SEEDS=500 go test -run Simulation -timeout 0  # seeds 1000 to 1499
//	MIDGE_SEED=1017 go test -run Simulation -stories /tmp               # keeps the servers' logs if it fails
//	MIDGE_SEED=0 MIDGE_SEEDS=40 go test -v -run Outages                 # each operation in each setting
//	MIDGE_SEED=22 go test -v -run OtherLibraries -activities '^java'
//
// Two things go unchecked from the start of a fault until five seconds after its end. Stream and consumer info may be
// stale, and a deleted stream may still be served by servers that have not learned of its deletion. Only the outages
// have leafnodes and gateways, and only they and the retries have deliveries to consumers.
// The last round has a mirror of a memory stream.
//
// A seed fixes the plan, the links' delays and crypto/rand, but not the order of goroutines, maps and select cases.
package simulation

import (
	"flag"
	"fmt"
	"math"
	"runtime"
	"runtime/debug"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/test"
)

const (
	seedsInCI = 2
	// minSpeed is the least simulated time for each unit of CPU time.
	minSpeed = 10
	// hangLimit is how long a run may record nothing, in real time.
	hangLimit = 2 * time.Minute
)

var storyDir = flag.String("stories", "", "write the whole story of each failed run, with the servers' logs, to this directory")

// TestSimulation runs the seeds that MIDGE_SEED and MIDGE_SEEDS select.
func TestSimulation(t *testing.T) {
	var simulated time.Duration
	began := cpuTime(t)
	from, to := testutil.SeedRange(seedsInCI)
	for seed := from; seed < to; seed++ {
		t.Run(fmt.Sprintf("MIDGE_SEED=%d", seed), func(t *testing.T) {
			w := simulate(t, newPlan(seed).withClockSteps().withMemoryStreams().withStalls(), func(w *world) {
				w.runRounds()
				w.runSequenceRound()
			})
			simulated += w.story.duration()
			problems := w.check()
			for _, err := range problems {
				t.Errorf("seed %d, %d servers: %v", seed, len(w.machines), err)
			}
			if len(problems) > 0 {
				w.story.save(t, fmt.Sprint("seed-", seed))
			}
		})
	}
	used := cpuTime(t) - began
	t.Logf("%v simulated in %v of CPU time", simulated.Round(time.Second), used.Round(time.Millisecond))
	if !t.Failed() && simulated > 0 && simulated < minSpeed*used {
		t.Errorf("the simulation is less than %d times as fast as real time", minSpeed)
	}
}

// TestRaces runs seeds that found a race between goroutines, which no script brings about.
func TestRaces(t *testing.T) {
	for race, seed := range map[string]uint64{
		"a create finds a replica that two deletions have left behind": 10433,
		"a create loses against a stream that is withdrawn later":      320827,
		"a restarted server knows only a predecessor of its stream":    6009,
	} {
		for _, err := range simulate(t, newPlan(seed), (*world).runRounds).check() {
			t.Errorf("%s (seed %d): %v", race, seed, err)
		}
	}
}

// simulate runs a scenario on the cluster of a plan.
func simulate(t *testing.T, p *plan, scenario func(*world)) *world {
	// One thread is faster here than several, and varies less from run to run.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	cryptotest.SetGlobalRandom(t, p.seed) // for the ids of servers and disks, and Raft's election timeouts
	defer watchForHang(p.seed)()
	w := &world{plan: p, dir: t.TempDir()}
	test.Synctest(t, func(*testing.T) { w.run(scenario) })
	return w
}

// check returns what went wrong in a run.
func (w *world) check() (problems []error) {
	if w.failure != nil {
		problems = append(problems, fmt.Errorf("%w\n\n%s", w.failure, w.story.tell(math.MaxInt, func(l line) bool { return l.object == "" })))
	}
	for _, h := range w.histories {
		if err := h.check(); err != nil {
			problems = append(problems, err)
		}
	}
	return problems
}

// progress counts the events of all runs.
var progress atomic.Uint64

// watchForHang ends the process with the stacks of all goroutines if the fake clock stops.
func watchForHang(seed uint64) (stop func()) {
	done := make(chan struct{})
	go func() {
		for {
			before := progress.Load()
			select {
			case <-done:
				return
			case <-time.After(hangLimit):
			}
			if progress.Load() == before {
				debug.SetTraceback("all")
				panic(fmt.Sprintf("seed %d hangs: look for a goroutine that spins, or waits for a sync.Mutex (see package longlock)", seed))
			}
		}
	}()
	return func() { close(done) }
}

// cpuTime returns the CPU time of the process, which does not depend on what else the machine runs.
func cpuTime(t *testing.T) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		t.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
