package raft

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

// forkHistory starts a new commit history for group i, which keeps only the entries up to the index from. The given
// servers stay with the old history, so their state machines are no longer compared with those of the other servers.
func (w *world) forkHistory(i int, from uint64, servers ...*server) {
	old := w.histories[i]
	w.histories[i] = &commitHistory{name: old.name, lastAckedByTerm: map[uint64]uint64{}}
	for _, a := range old.states {
		if a.applied <= from {
			w.histories[i].states = append(w.histories[i].states, a)
		}
	}
	for _, s := range w.servers {
		if m := s.machines[i]; m != nil && !slices.Contains(servers, s) {
			m.history = w.histories[i]
		}
	}
}

// abandonDroppedMembers calls Host.AbandonMembership for each member that a rescue has dropped, as a real server would.
func (w *world) abandonDroppedMembers(t *testing.T) {
	t.Helper()
	for i := range simGroups {
		for _, s := range w.servers {
			if m := s.machines[i]; s.host != nil && m != nil && errors.Is(m.endErr, ErrDroppedByRescue) {
				s.machines[i] = nil
				if err := s.host.AbandonMembership(groupName(i)); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
}

// Two of three servers are lost. The third, which lacks their last committed entries, is rescued. When the two return
// together, they learn that the rescue has dropped them before they can elect a leader. They then get the rescued
// server's data.
func TestRescue(t *testing.T) {
	w := newCluster(t)
	w.tickUntil(t, "complete", w.healthy)
	first := w.leader(0)
	publish := func(s *server, n int) {
		t.Helper()
		for range n {
			if err := w.propose(s, 0); err != nil {
				t.Fatal(err)
			}
		}
		w.deliverUntilIdle(t)
	}
	publish(first, 5)
	if err := first.host.Rescue(groupName(0)); err == nil || !strings.Contains(err.Error(), "leads it") {
		t.Errorf("a group with a leader is rescued: %v", err)
	}
	last := w.servers[2]
	if last == first {
		t.Fatal("N3 leads")
	}
	for i := range w.servers { // partition N3 from all other servers
		w.partitioned[i][2], w.partitioned[2][i] = true, true
	}
	publish(first, 3)
	rest := slices.DeleteFunc(slices.Clone(w.servers[:3]), func(s *server) bool { return s == last })
	known := last.machines[0].committedState.applied
	for _, s := range rest {
		w.stop(s, false)
	}
	w.partitioned = [simServers][simServers]bool{}
	w.tickUntil(t, "alone", func() bool { return last.host.Group(groupName(0)).checkRescueAllowed() == nil })
	w.forkHistory(0, known, rest...)
	if err := last.host.Rescue(groupName(0)); err != nil {
		t.Fatal(err)
	}
	if ticks := w.tickUntil(t, "led by N3", func() bool { return w.leader(0) == last }); ticks > 5 {
		t.Errorf("it took %d tenths of a second", ticks)
	}
	publish(last, 20)
	w.stop(last, false) // N3 must still be the only member after a restart
	if err := w.start(2); err != nil {
		t.Fatal(err)
	}
	w.tickUntil(t, "led by N3 again", func() bool { return w.leader(0) == last })

	old := w.histories[0]
	for _, s := range rest {
		s.machines[0].history = &commitHistory{
			name: "of those who were away", states: []machineState{s.machines[0].committedState}, lastAckedByTerm: map[uint64]uint64{},
		}
		if err := w.start(slices.Index(w.servers, s)); err != nil {
			t.Fatal(err)
		}
	}
	kept := func() bool {
		return !slices.ContainsFunc(rest, func(s *server) bool { return s.host.Group(groupName(0)) != nil })
	}
	w.tickUntil(t, "told that they are out", kept)
	for range 30 { // the dropped servers must not be added back with their old state machines
		w.tickUntil(t, "a tick later", func() func() bool { n := 0; return func() bool { n++; return n > 1 } }())
		if !kept() {
			t.Fatal("a replica that was left out is used again")
		}
	}
	w.tickUntil(t, "complete again", func() bool {
		if l := w.leader(0); l != nil && l != last {
			t.Fatalf("%s leads, which was left out", l.name)
		}
		w.abandonDroppedMembers(t)
		return w.healthy()
	})
	publish(last, 1)
	w.tickUntil(t, "quiesced", w.hasConverged)
	if w.histories[0] != old || last.machines[0].committedState.sum.count != 5+20+1 {
		t.Errorf("there are %d entries in the end", last.machines[0].committedState.sum.count)
	}
}

// Two members that cannot reach each other are both rescued. When they reconnect, one of them stays and the other is
// dropped.
func TestTwoRescues(t *testing.T) {
	w := newCluster(t)
	w.tickUntil(t, "complete", w.healthy)
	w.stop(w.servers[0], false)
	w.partitioned[1][2], w.partitioned[2][1] = true, true
	for _, s := range w.servers[1:3] {
		w.tickUntil(t, "alone", func() bool { return s.host.Group(groupName(0)).checkRescueAllowed() == nil })
	}
	for _, s := range w.servers[1:3] {
		if err := s.host.Rescue(groupName(0)); err != nil {
			t.Fatal(err)
		}
	}
	leads := func(s *server) bool { g := s.host.Group(groupName(0)); return g != nil && g.IsLeader() }
	w.tickUntil(t, "led twice", func() bool { return leads(w.servers[1]) && leads(w.servers[2]) })
	w.partitioned = [simServers][simServers]bool{}
	w.desiredServers[0] = []string{"N2", "N3"}
	w.tickUntil(t, "one group", func() bool {
		w.abandonDroppedMembers(t)
		return leads(w.servers[1]) != leads(w.servers[2]) && w.servers[1].host.Group(groupName(0)) != nil && w.servers[2].host.Group(groupName(0)) != nil &&
			len(w.leader(0).host.Group(groupName(0)).members.list) == 2
	})
}
