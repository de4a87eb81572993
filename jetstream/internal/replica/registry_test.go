package replica

import (
	"testing"
	"testing/synctest"
	"time"
)

// The replica of a deleted stream discards its Raft log before it is removed from the registry. Its leader may not know
// of the deletion yet, and the leader's messages must not make the replica rejoin the group.
func TestDeletedReplicaDoesNotRejoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := startTrio(t)
		x.publish("before")
		<-time.After(10 * time.Second) // all replicas have joined
		if err := x.replicas[2].LeaveGroup(true); err != nil {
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

// A replica still knows that its group has removed it after a restart, so that its files are deleted then. [JC-38]
func TestRemovalSurvivesARestart(t *testing.T) {
	withTrio(t, func(t *testing.T, x *trio) {
		x.publish("before")
		<-time.After(10 * time.Second) // all replicas have joined
		for _, rep := range x.replicas {
			rep.SetDesiredServers([]string{"N0", "N1"})
		}
		<-time.After(10 * time.Second)
		x.stop(2)
		x.start(2)
		if found, err := x.replicas[2].RestartGroup(); found || err != nil || !x.replicas[2].IsRemoved() {
			t.Errorf("is a member: %t, knows of its removal: %t, error: %v", found, x.replicas[2].IsRemoved(), err)
		}
	})
}
