package simulation

import (
	"testing"
	"time"
)

// A server has missed the deletion of its stream. It acknowledges publishes that the next stream of that name stores
// too.
func TestPublishReachesDeletedAndNewStream(t *testing.T) {
	for old := range 2 {
		w := simulate(t, scriptedPlan(3, roundPlan{}), func(w *world) {
			r := newRound(w, 0)
			r.plan.replicas[shortLived] = 1
			r.createStreams()
			holder := r.mustSend(r.newRequest(step{action: streamInfo}), 0).Cluster.Leader
			x := int(holder[1] - '1')
			m := (x + 1 + old) % 3
			r.moveLeaders(move{to: m, metaLeader: true})
			r.sleep(time.Second)
			r.background.Go(func() { r.inject(fault{lasts: 9 * time.Second, kind: stallBothWays, server: x, peer: m}) })
			r.sleep(3 * time.Second)
			r.perform(step{server: x, action: publish, token: "a"})
			r.perform(step{server: m, action: deleteStream})
			r.perform(step{server: m, action: createStream, token: "new"})
			r.sleep(100 * time.Millisecond)
			r.perform(step{server: x, action: publish, token: "b"})
			r.perform(step{server: 3 - x - m, action: publish, token: "c"})
			r.sleep(12 * time.Second)
			r.readBack()
			w.histories = r.listHistories()
		})
		for _, problem := range w.check() {
			t.Error(problem)
		}
	}
}
