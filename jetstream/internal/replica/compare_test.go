package replica

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/store/file"
)

// A replica that differs from the others is detected, logged and replaced, whether it leads or not.
func TestReplicaThatDiffersIsReplaced(t *testing.T) {
	for odd, says := range []string{"that of N0 is replaced", "the local one is replaced"} {
		synctest.Test(t, func(t *testing.T) {
			x := &trio{t: t, responses: make(chan string, 100)}
			for i := range x.nodes {
				x.start(i)
			}
			var replaced [3]bool
			for i, rep := range x.replicas {
				rep.opt.OnRemoved = func() { replaced[i] = true }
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
			compare := func() {
				for _, rep := range x.replicas {
					rep.CompareTotalsWithFollowers()
				}
				for range 20 {
					<-time.After(time.Second)
					for _, rep := range x.replicas {
						rep.Maintain()
					}
				}
			}
			compare()
			if replaced != [3]bool{} {
				t.Fatalf("replicas that are equal are replaced: %v", replaced)
			}
			altered := []int{1}
			if odd == 0 { // alter both followers, so that the unchanged leader differs from the majority
				altered = []int{1, 2}
			}
			for _, i := range altered {
				x.stop(i)
				x.registries[i].Remove(x.replicas[i])
				x.removeMessageOnDisk(i, 7)
				x.start(i)
				if found, err := x.replicas[i].RestartGroup(); err != nil || !found {
					t.Fatalf("the replica does not continue: %v", err)
				}
				x.replicas[i].opt.OnRemoved = func() { replaced[i] = true }
				<-time.After(10 * time.Second)
			}
			x.publish("text 20")
			compare()
			if !replaced[odd] || replaced[1-odd] || replaced[2] {
				t.Errorf("the replica of N%d differs, replaced are %v", odd, replaced)
			}
			log := ""
			for _, l := range x.logs {
				log += l.String()
			}
			if !strings.Contains(log, says) || !strings.Contains(log, "20 messages from 1 to 21") {
				t.Errorf("the logs do not say %q, but\n%s", says, log)
			}
			for i := range x.nodes {
				x.stop(i)
			}
		})
	}
}

// removeMessageOnDisk removes a message from a replica whose server is down.
func (x *trio) removeMessageOnDisk(i int, seq uint64) {
	x.t.Helper()
	s, err := file.Open(file.Options{FS: x.disks[i], Dir: "data/msgs", Identity: 7, Replicated: true, Sync: file.SyncInterval})
	if err != nil {
		x.t.Fatal(err)
	}
	applied := s.State().Applied
	_, err = s.Remove(seq, false)
	if err == nil {
		err = s.Commit(applied)
	}
	err = errors.Join(err, s.Close())
	if err != nil {
		x.t.Fatal(err)
	}
}
