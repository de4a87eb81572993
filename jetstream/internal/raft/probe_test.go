package raft

import (
	"slices"
	"testing"

	"github.com/midge-nats/midge/jetstream/store"
)

// A thawed former leader responds at once to all the heartbeats that it has missed. Its successor must not read and
// send its log for each of them.
func TestThawedLeaderCausesFewProbes(t *testing.T) {
	w := newCluster(t)
	w.tickUntil(t, "complete", w.healthy)
	former := w.leader(0)
	frozen := former.host
	former.host = nil // the frames for it pile up
	w.tickUntil(t, "led again", func() bool { return w.leader(0) != nil })
	successor := w.leader(0)
	for range 500 {
		if err := w.propose(successor, 0); err != nil {
			t.Fatal(err)
		}
		w.read(successor, 0)
		w.deliverUntilIdle(t)
	}
	from, to := slices.Index(w.servers, successor), slices.Index(w.servers, former)
	former.host = frozen
	// Lose the first probe, as if the former leader's response to it were still waiting for its disk.
	w.links[from][to] = slices.DeleteFunc(w.links[from][to], func(frame []byte) bool { return countAppends(t, [][]byte{frame}) > 0 })
	w.deliverOnce(t)
	w.deliverOnce(t)
	if n := countAppends(t, w.links[from][to]); n == 0 || n > maxProbesPerTick {
		t.Errorf("the successor has sent %d probes", n)
	}
	w.tickUntil(t, "caught up", func() bool { return former.machines[0].committedState.sum == successor.machines[0].committedState.sum })
}

// countAppends returns how many MsgApps of the first group are in frames.
func countAppends(t *testing.T, frames [][]byte) (n int) {
	t.Helper()
	for _, frame := range frames {
		for v := (store.Varints{Rest: frame[frameHeaderBytes:]}); len(v.Rest) > 0; {
			x, err := readPart(&v)
			if err != nil {
				t.Fatal(err)
			}
			if x.isAppend() && x.group == groupName(0) {
				n++
			}
		}
	}
	return n
}
