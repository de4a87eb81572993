package simulation

import (
	"encoding/json"
	"math/rand/v2"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// With a sync_interval, a majority that loses power may lose acknowledged messages. Their sequences are not used again.
// One server's failure loses nothing, and leaves no gap. [JC-80]
func TestPowerFailureReusesNoSequence(t *testing.T) {
	for numFailed, hasGap := range map[int]bool{1: false, 3: true} {
		inBubble(t, func(t *testing.T) {
			config := "jetstream {max_mem: 1GB, max_file: 1GB, sync_interval: \"2m\"}\n" + withAccounts("enabled") + inCluster("C", 1, 2, 3)
			c := newSystem(t, config, config, config)
			c.nodes[0].createStream("S", object{})
			time.Sleep(3 * time.Second)
			const numSent = 5
			c.nodes[0].publish("S", numSent, 10)
			failed := c.nodes[:numFailed]
			var disks []*vfs.Mem
			for _, n := range failed {
				disks = append(disks, n.Kill(rand.New(rand.NewPCG(1, 1))))
			}
			var starting sync.WaitGroup
			for i, n := range failed {
				n.stop()
				n.Disk = disks[i]
			}
			for _, n := range failed {
				starting.Go(n.start)
			}
			starting.Wait()
			for _, n := range c.nodes {
				c.await("a healthy "+n.name, time.Minute, func() bool { return n.getPage("/healthz").Code == http.StatusOK })
			}
			c.nodes[0].takeLeadIfFollower("S")
			var ack struct{ Seq uint64 }
			if err := json.Unmarshal(testutil.Must(ask(c.nodes[0].client, "S", "")).Data, &ack); err != nil {
				t.Fatal(err)
			}
			if ack.Seq <= numSent || (ack.Seq > numSent+1) != hasGap {
				t.Errorf("after the failure of %d servers, message %d has the sequence %d", numFailed, numSent+1, ack.Seq)
			}
		})
	}
}
