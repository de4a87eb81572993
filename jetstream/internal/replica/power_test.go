package replica

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// cutPower simulates a simultaneous power failure on the given servers. Their disks may lose any unsynced data.
func (x *trio) cutPower(rng *rand.Rand, servers ...int) {
	x.setDropFilter(func(string) bool { return true }) // drop all messages, so that the other servers do not see the shutdown
	disks := make([]*vfs.Mem, len(servers))
	for n, i := range servers {
		disks[n] = x.disks[i].Crash(rng)
	}
	for n, i := range servers {
		x.stop(i)
		x.disks[i] = disks[n]
		x.registries[i].Remove(x.replicas[i])
	}
	x.setDropFilter(nil)
}

// restart restarts a server and its replica.
func (x *trio) restart(i int) {
	x.t.Helper()
	x.start(i)
	if found, err := x.replicas[i].RestartGroup(); err != nil || !found {
		x.t.Fatalf("the replica of N%d does not continue: %v", i, err)
	}
}

// storedPayloads returns the payloads of the messages in the replica on server i.
func (x *trio) storedPayloads(i int) (list []string) {
	var r store.Record
	for {
		if _, err := x.brokers[i].stream.Messages.Next(nil, r.Seq+1, &r); err != nil {
			return list
		}
		list = append(list, string(r.Payload))
	}
}

// With a sync_interval, a server that loses power also loses the messages that it has just acknowledged. It gets them
// back from the other servers, even if it was the leader. [JC-80]
func TestServerThatLostPower(t *testing.T) {
	from, to := testutil.SeedRange(6)
	for seed := from; seed < to; seed++ {
		synctest.Test(t, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 1))
			x := startUnsyncedTrio(t)
			<-time.After(time.Second) // all replicas have a vote
			var want []string
			publish := func(count int) {
				for range count {
					want = append(want, fmt.Sprint("text ", len(want)))
					if seq := x.publish(want[len(want)-1]); seq != uint64(len(want)) {
						t.Fatalf("seed %d: %q is message %d", seed, want[len(want)-1], seq)
					}
				}
			}
			for round := range 4 {
				publish(10 + rng.IntN(30))
				i := (int(seed) + round) % 3
				x.cutPower(rng, i)
				publish(10)
				x.restart(i)
				publish(10)
				<-time.After(20 * time.Second) // all replicas have joined
				for i := range x.nodes {
					if got := x.storedPayloads(i); !slices.Equal(got, want) {
						t.Fatalf("seed %d: N%d has %d messages, want %d: %q", seed, i, len(got), len(want), got)
					}
				}
			}
			for i := range x.nodes {
				x.stop(i)
			}
		})
	}
}

// When all servers lose power at once, the messages that were acknowledged in the last seconds may be lost. The servers
// agree on the remaining messages, and continue.
func TestAllServersLosePower(t *testing.T) {
	from, to := testutil.SeedRange(6)
	for seed := from; seed < to; seed++ {
		synctest.Test(t, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 2))
			x := startUnsyncedTrio(t)
			for n := range 30 {
				x.publish(fmt.Sprint("old ", n))
			}
			<-time.After(3 * time.Second)
			for n := range 30 {
				x.publish(fmt.Sprint("new ", n))
			}
			x.cutPower(rng, 0, 1, 2)
			for _, i := range rng.Perm(3) {
				x.restart(i)
				<-time.After(time.Duration(rng.IntN(20)) * time.Second)
			}
			x.publish("after")
			<-time.After(20 * time.Second)
			first := x.storedPayloads(0)
			if len(first) < 31 || first[29] != "old 29" || first[len(first)-1] != "after" {
				t.Errorf("seed %d: left are %d messages: %q", seed, len(first), first)
			}
			for i := range x.nodes {
				if got := x.storedPayloads(i); !slices.Equal(got, first) {
					t.Errorf("seed %d: N%d has %q, N0 has %q", seed, i, got, first)
				}
			}
			for i := range x.nodes {
				x.stop(i)
			}
		})
	}
}
