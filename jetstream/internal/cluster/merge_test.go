package cluster

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// Two of three servers lose their disks while the third is offline, and bootstrap a new meta group. The third server
// returns with the old meta group, which has three members and can never elect a leader. The working group survives
// with its streams, no matter which side receives the other's announcement first.
func TestOldMetaGroupDoesNotEndTheNewOne(t *testing.T) {
	for tenths := range time.Duration(10) {
		synctest.Test(t, func(t *testing.T) {
			n := newNetwork(t, 3)
			defer n.stopAll()
			all := []string{"N1", "N2", "N3"}
			n.start(all...)
			n.wait(5 * time.Second)
			n.stop(all...)
			n.disks["N2"], n.disks["N3"] = vfs.NewMem(), vfs.NewMem()
			n.start("N2", "N3")
			n.wait(5 * time.Second)
			if err := n.assignStream(n.leader("N2", "N3"), "NEW"); err != nil {
				t.Fatal(err)
			}
			n.moveToPartition(1, "N1")
			n.wait(450 * time.Millisecond) // so that the servers do not announce themselves at the same moments
			n.start("N1")
			n.wait(time.Second + tenths*time.Second/10)
			n.moveToPartition(0, "N1")
			n.wait(10 * time.Second)
			if log := n.logs["N2"].String(); strings.Contains(log, errLargerMetaExists.Error()) {
				t.Fatalf("N2 has left the working meta group:\n%s", log)
			}
			n.leader(all...)
			n.expectStreams(all, "NEW")
		})
	}
}

// Two systems each have a meta group when they are linked. The larger one survives.
func TestLargerMetaGroupSurvives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, 3)
		defer n.stopAll()
		n.moveToPartition(1, "N4", "N5")
		all := []string{"N1", "N2", "N3", "N4", "N5"}
		n.start(all...)
		n.wait(5 * time.Second)
		n.leader("N4", "N5")
		if err := n.assignStream(n.leader("N1", "N2", "N3"), "ONE"); err != nil {
			t.Fatal(err)
		}
		n.moveToPartition(0, "N4", "N5")
		n.wait(10 * time.Second)
		n.leader(all...)
		n.expectStreams(all, "ONE")
	})
}
