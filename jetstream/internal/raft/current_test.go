package raft

import "testing"

// A restarted follower hears a heartbeat before any entries. It is not current until it has applied what it has missed.
// [JC-91]
func TestRestartedFollowerIsNotCurrentTooEarly(t *testing.T) {
	for _, changesLeader := range []bool{false, true} {
		w := newCluster(t)
		w.tickUntil(t, "complete", w.healthy)
		leader, late := w.servers[0], w.servers[2]
		commit := func() {
			if err := w.propose(leader, 0); err != nil {
				t.Fatal(err)
			}
			w.deliverUntilIdle(t)
		}
		commit()
		commit() // saves the first commit index with the second entry
		w.stop(late, false)
		commit()
		committed := leader.host.Group(groupName(0)).applied
		if changesLeader {
			w.stop(leader, false)
			if err := w.start(0); err != nil {
				t.Fatal(err)
			}
			w.tickUntil(t, "led again", func() bool { return w.leader(0) != nil })
		}
		w.dropFrames(late)
		if err := w.start(2); err != nil {
			t.Fatal(err)
		}
		g := late.host.Group(groupName(0))
		for round := 0; !g.IsCurrent(); round++ {
			if round == 200 {
				t.Fatalf("the follower does not become current:%s", w)
			}
			if round%5 == 0 {
				for _, s := range w.servers {
					s.host.Tick()
				}
			}
			w.deliverOnce(t)
		}
		if g.applied < committed {
			t.Errorf("with a change of leader %v: the follower is current at index %d of %d", changesLeader, g.applied, committed)
		}
	}
}
