package raft

import (
	"testing"
	"testing/cryptotest"
)

// An entry has reached all replicas, but only the leader has written it to disk. It is acknowledged only once a second
// server has written it too. It then survives a power loss on all servers, even if the leader does not return. [JC-80]
func TestAcknowledgementWaitsForASecondDisk(t *testing.T) {
	w := newCluster(t)
	w.tickUntil(t, "quiesced", w.hasConverged)
	leader := w.leader(0)
	if err := w.propose(leader, 0); err != nil {
		t.Fatal(err)
	}
	w.deliverOnce(t) // the leader sends and writes the entry
	for n := 1; n < 3; n++ {
		s := w.servers[n]
		for _, frame := range w.links[0][n] {
			if err := s.host.Receive(leader.name, frame); err != nil {
				t.Fatal(err)
			}
		}
		w.links[0][n], s.batch = nil, s.host.ProcessReadyGroups() // leave the batch unwritten, as on a slow disk
	}
	w.deliverUntilIdle(t)
	if w.stats.acked != 0 {
		t.Fatal("an entry is acknowledged that only one disk has")
	}
	second := w.servers[1]
	second.host.FinishWrite(second.batch, second.batch.Write())
	second.batch = nil
	w.deliverUntilIdle(t)
	if w.stats.acked != 1 {
		t.Fatal("an entry is not acknowledged that two disks have")
	}
	for _, s := range w.servers[:3] {
		w.stop(s, true)
	}
	for n := 1; n < 3; n++ {
		if err := w.start(n); err != nil {
			t.Fatal(err)
		}
	}
	w.tickUntil(t, "led again", func() bool { return w.leader(0) != nil })
	if n := w.leader(0).machines[0].committedState.sum.count; n != 1 {
		t.Errorf("the next leader has %d entries", n)
	}
}

// With a sync_interval, N1 and N3 commit an entry. N3 loses the entry in a power failure, and N1 is partitioned. N2 and
// N3 are a majority that lacks the entry, so they must elect no leader. They get the entry when N1 is reachable again.
// [JC-80]
func TestMajorityThatLostAnEntryElectsNoLeader(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 1)
	w, err := newWorld(1, noDefect, true)
	if err != nil {
		t.Fatal(err)
	}
	w.tickUntil(t, "quiesced", w.hasConverged)
	leader, forgetful := w.leader(0), w.servers[2]
	before := forgetful.disk.Clone()
	w.partitioned[0][1] = true
	if err := w.propose(leader, 0); err != nil {
		t.Fatal(err)
	}
	w.deliverUntilIdle(t)
	if w.stats.acked != 1 {
		t.Fatal("the entry is not acknowledged")
	}
	w.stop(forgetful, true)
	forgetful.disk = before.Crash(w.rng) // no part of the entry has reached the disk
	for i := range w.servers {
		w.partitioned[0][i], w.partitioned[i][0] = true, true
	}
	if err := w.start(2); err != nil {
		t.Fatal(err)
	}
	ticks := 0
	w.tickUntil(t, "twenty seconds later", func() bool { ticks++; return ticks > 200 }) // fails if a server leads without the entry
	w.partitioned = [simServers][simServers]bool{}
	w.tickUntil(t, "quiesced again", w.hasConverged)
	if n := forgetful.machines[0].committedState.sum.count; n != 1 {
		t.Errorf("N3 has %d entries in the end", n)
	}
}
