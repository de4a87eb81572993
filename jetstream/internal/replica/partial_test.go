package replica

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"
)

// A stream's bootstrap server returns after a long time offline, and is killed while it fetches a snapshot. After its
// restart it starts the transfer over.
func TestKilledWhileCatchingUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := &trio{t: t, responses: make(chan string, 100)}
		for i := range x.nodes {
			x.start(i)
		}
		if err := x.replicas[0].Bootstrap(); err != nil {
			t.Fatal(err)
		}
		x.replicas[0].SetDesiredServers([]string{"N0", "N1", "N2"})
		if !x.replicas[0].AwaitLeadership(10 * time.Second) {
			t.Fatal("the first server does not lead")
		}
		for n := range 20 {
			x.publish(fmt.Sprint("text ", n))
		}
		<-time.After(10 * time.Second) // all replicas have joined
		x.stop(0)
		x.registries[0].Remove(x.replicas[0])
		for n := 20; n < 40; n++ {
			x.publish(fmt.Sprint("text ", n))
		}
		for _, rep := range x.replicas[1:] { // compacts the logs
			if err := rep.Save(); err != nil {
				t.Fatal(err)
			}
		}
		restart := func() {
			x.start(0)
			if found, err := x.replicas[0].RestartGroup(); err != nil || !found {
				t.Fatalf("the replica does not continue: %v", err)
			}
		}
		begun := func(to string) bool { // whether the snapshot transfer has begun
			return to == "N0" && x.brokers[0].stream.Messages.State().Applied == 0
		}
		x.setDropFilter(begun)
		restart()
		for !begun("N0") {
			<-time.After(time.Millisecond)
		}
		disk := x.disks[0].Crash(rand.New(rand.NewPCG(1, 1)))
		x.stop(0)
		x.setDropFilter(nil)
		x.disks[0] = disk
		x.registries[0].Remove(x.replicas[0])
		restart()
		<-time.After(10 * time.Second)
		if st := x.brokers[0].stream.Messages.State(); st.Messages != 40 || st.LastSeq != 40 {
			t.Errorf("it has %d messages up to %d, want 40; its log says\n%s", st.Messages, st.LastSeq, x.logs[0])
		}
		for i := range x.nodes {
			x.stop(i)
		}
	})
}
