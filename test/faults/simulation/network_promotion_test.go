package simulation

import (
	"fmt"
	"testing"
	"time"
)

// The third replica is slow to join, so the stream has only two voters when one of them stops. [JC-151]
func TestStopWaitsForAPromotion(t *testing.T) {
	for _, replicas := range []int{0, 1, 2} {
		for stopped := range 2 {
			t.Run(fmt.Sprintf("from %d replicas, server %d", replicas, stopped+1), func(t *testing.T) {
				inBubble(t, func(t *testing.T) {
					c := newCluster(t)
					slow, staying := c.nodes[2], c.nodes[1-stopped]
					operation, roundTrip := "CREATE", 600*time.Millisecond
					if replicas > 0 {
						operation, roundTrip = "UPDATE", 200*time.Millisecond
						staying.callAPI("STREAM.CREATE.S", object{"name": "S", "num_replicas": replicas})
						time.Sleep(time.Second)
						staying.publish("S", 3, 10)
					}
					slow.limitLinks(0, roundTrip)
					staying.callAPI("STREAM."+operation+".S", object{"name": "S", "num_replicas": 3})
					c.nodes[stopped].server.DrainAndShutdown()
					c.nodes[stopped].stop()
					staying.newInbox().send("S", "1").expect(`"seq":`, killLimit)
				})
			})
		}
	}
}
