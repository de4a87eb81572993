package cluster

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// Servers start late, and are killed, stopped and partitioned during and after bootstrap. In the end there is
// one meta group, and it has every acknowledged change.
func TestRandomBootstraps(t *testing.T) {
	from, to := testutil.SeedRange(30)
	for seed := from; seed < to; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { runBootstrap(t, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func runBootstrap(t *testing.T, rng *rand.Rand) {
	size := 1 + rng.IntN(5)
	n := newNetwork(t, size)
	defer n.stopAll()
	var all, confirmed []string
	for i := range size {
		all = append(all, fmt.Sprint("N", i+1))
	}
	for step := range 40 {
		name := all[rng.IntN(size)]
		switch up := n.nodes[name] != nil; rng.IntN(8) {
		case 0, 1:
			if !up {
				n.start(name)
			}
		case 2:
			if up {
				n.stop(name)
			}
		case 3:
			if up {
				n.kill(name)
			}
		case 4:
			n.moveToPartition(rng.IntN(3), name)
		case 5:
			n.moveToPartition(0, all...)
		default:
			stream := fmt.Sprint("S", step)
			if up && n.nodes[name].State().Leads && n.assignStream(name, stream) == nil {
				confirmed = append(confirmed, stream)
			}
		}
		n.wait(time.Duration(rng.IntN(8000)) * time.Millisecond)
	}
	n.moveToPartition(0, all...)
	for _, name := range all {
		if n.nodes[name] == nil {
			n.start(name)
		}
	}
	n.wait(time.Minute)
	leader := n.leader(all...)
	if err := n.assignStream(leader, "LAST"); err != nil {
		t.Errorf("%s: %v", leader, err)
	}
	n.wait(time.Second)
	for _, name := range all {
		got := n.assignedStreams(name)
		for _, s := range append(slices.Clone(confirmed), "LAST") {
			if !slices.Contains(got, s) {
				t.Errorf("%s has %q and lacks %s, which was confirmed", name, got, s)
			}
		}
	}
}

// Servers start at about the same time, and their messages are slow. They may then bootstrap several meta groups, of
// which one must soon take in all servers.
func TestRacingBootstraps(t *testing.T) {
	from, to := testutil.SeedRange(20)
	for seed := from; seed < to; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { raceBootstraps(t, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func raceBootstraps(t *testing.T, rng *rand.Rand) {
	size := 3 + rng.IntN(3)
	n := newNetwork(t, size)
	// Some routes are much slower than others, so that the servers see each other in different orders.
	longest, latencies := 100<<rng.IntN(4), map[[2]string]time.Duration{}
	for from := range size {
		for to := range size {
			if rng.IntN(3) == 0 {
				latencies[[2]string{fmt.Sprint("N", from+1), fmt.Sprint("N", to+1)}] = time.Duration(rng.IntN(longest)) * time.Millisecond
			}
		}
	}
	n.latency = func(link [2]string) time.Duration { return latencies[link] }
	defer n.wait(time.Second) // for the messages under way
	defer n.stopAll()
	var started []string
	for _, i := range rng.Perm(size)[:majority(size)+rng.IntN(size-majority(size)+1)] {
		name := fmt.Sprint("N", i+1)
		started = append(started, name)
		n.start(name)
		n.wait(time.Duration(rng.IntN(longest/2)) * time.Millisecond)
	}
	n.wait(25 * time.Second)
	leader := n.leader(started...)
	if members := n.nodes[leader].State().Members; len(members) != len(started) {
		t.Errorf("the members are %q, want %q", members, started)
	}
}
