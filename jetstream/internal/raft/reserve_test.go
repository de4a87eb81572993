package raft

import (
	"errors"
	"testing"
)

// reservation is an index that the leader of the first group has reserved.
type reservation struct {
	*world
	leader *server
	group  *Group
	index  uint64
}

func newReservation(t *testing.T) reservation {
	t.Helper()
	r := reservation{world: newCluster(t)}
	r.tickUntil(t, "quiesced", r.hasConverged)
	r.leader = r.world.leader(0)
	r.tickUntil(t, "known to N4", func() bool { _, ok := r.leader.host.diskIDOf("N4"); return ok })
	r.group = r.leader.host.Group(groupName(0))
	var err error
	r.index, err = r.group.ReserveIndex()
	if r.index == 0 {
		t.Fatalf("no index is reserved: %v", err)
	}
	return r
}

func (r reservation) passTicks(t *testing.T, n int) {
	t.Helper()
	r.tickUntil(t, "later", func() bool { n--; return n < 0 })
}

// A membership change waits for the reserved entry, and no index is reserved until the change is complete.
func TestMembershipChangeWaitsForReservedEntry(t *testing.T) {
	r := newReservation(t)
	r.desiredServers[0] = []string{"N1", "N2", "N4"}
	r.passTicks(t, electionTicks)
	if err := r.group.ProposeReserved(r.index, r.applyNewEntry(r.leader, 0, r.index)); err != nil {
		t.Fatal(err)
	}
	if r.group.proposedChangeIndex != r.index+1 {
		t.Errorf("the change has index %d, after entry %d", r.group.proposedChangeIndex, r.index)
	}
	if index, err := r.group.ReserveIndex(); index != 0 || err != nil {
		t.Errorf("during the change ReserveIndex returns %d, %v", index, err)
	}
	r.tickUntil(t, "moved", r.hasConverged)
	if r.stats.acked != 1 {
		t.Errorf("%d entries are acknowledged", r.stats.acked)
	}
}

// A leadership transfer waits until the reserved index is used or given up, and no longer.
func TestTransferWaitsForReservedEntry(t *testing.T) {
	for wantAcked := range 2 {
		r := newReservation(t)
		if err := r.group.TransferLeadership(""); err != nil {
			t.Fatal(err)
		}
		r.passTicks(t, 2)
		var entry []byte
		if wantAcked > 0 {
			entry = r.applyNewEntry(r.leader, 0, r.index)
		}
		if err := r.group.ProposeReserved(r.index, entry); err != nil {
			t.Fatal(err)
		}
		r.deliverUntilIdle(t)
		if r.group.IsLeader() || r.stats.acked != wantAcked {
			t.Errorf("leads: %v, with %d entries acknowledged, want %d", r.group.IsLeader(), r.stats.acked, wantAcked)
		}
	}
}

// A reservation ends with the leader's term, even if the same member leads again.
func TestReservationEndsWithTheTerm(t *testing.T) {
	r := newReservation(t)
	setIsolated := func(is bool) {
		for i, s := range r.servers {
			for k := range r.servers {
				if s == r.leader && k != i {
					r.partitioned[i][k], r.partitioned[k][i] = is, is
				}
			}
		}
	}
	setIsolated(true)
	r.tickUntil(t, "deposed", func() bool { return !r.group.IsLeader() && r.world.leader(0) != nil })
	setIsolated(false)
	r.tickUntil(t, "quiesced", r.hasConverged)
	if err := r.world.leader(0).host.Group(groupName(0)).TransferLeadership(r.leader.name); err != nil {
		t.Fatal(err)
	}
	r.tickUntil(t, "elected again", r.group.IsLeader)
	if err := r.group.ProposeReserved(r.index, []byte("late")); !errors.Is(err, ErrNotLeader) {
		t.Errorf("ProposeReserved returns %v", err)
	}
}
