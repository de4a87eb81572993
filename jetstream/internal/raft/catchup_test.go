package raft

import "testing"

// A replica waits for a snapshot that takes long to encode, because a new request would only begin that again. It does
// not wait for ever.
func TestSlowSnapshotIsAwaited(t *testing.T) {
	for ticks, wantRepeated := range map[int]bool{10 * snapshotTimeoutTicks: false, 2 * maxEncodingTicks: true} {
		w := newCluster(t)
		w.tickUntil(t, "complete", w.healthy)
		leader, added := w.leader(0), w.servers[3]
		leader.machines[0].isEncoding = true
		w.desiredServers[0] = append(w.desiredServers[0], added.name)
		w.tickUntil(t, "asked", func() bool { return len(leader.host.Group(groupName(0)).encodingRequests) > 0 })
		for range ticks {
			for _, s := range w.servers {
				s.host.Tick()
			}
			w.deliverUntilIdle(t)
		}
		if n := added.host.Group(groupName(0)).catchUp.attempts; (n > 1) != wantRepeated {
			t.Errorf("%d requests in %d ticks", n, ticks)
		}
		leader.machines[0].isEncoding = false
		leader.host.Group(groupName(0)).RetryStateMachineCalls()
		w.tickUntil(t, "caught up", w.healthy)
	}
}
