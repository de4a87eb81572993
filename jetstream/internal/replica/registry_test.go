package replica

import (
	"testing"
	"testing/synctest"
	"time"
)

// The replica of a deleted stream forgets its log before it leaves the registry, and its leader may not know of
// the deletion yet. The leader's messages must not add it again.
func TestDeletedReplicaDoesNotRejoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := startTrio(t)
		x.publish("before")
		<-time.After(10 * time.Second) // all replicas have joined
		if err := x.replicas[2].Leave(true); err != nil {
			t.Fatal(err)
		}
		x.publish("after")
		<-time.After(time.Second)
		err := x.node(2).Call(func() {
			if h := x.node(2).Host(); h.Group(groupName) != nil || h.Err() != nil {
				t.Errorf("the replica has rejoined its group; error of the host: %v", h.Err())
			}
		})
		if err != nil {
			t.Error(err)
		}
		for i := range x.nodes {
			x.stop(i)
		}
	})
}
