package cluster

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// startQuiesced starts three servers, and waits until their meta group is quiesced.
func startQuiesced(t *testing.T) (n *network, all []string) {
	n, all = newNetwork(t, 3), []string{"A", "B", "C"}
	n.start(all...)
	n.wait(20 * time.Second)
	return n, all
}

// Servers whose groups are all quiesced send a third of the heartbeats, and keep their leader. A change
// restores the full rate at once.
func TestQuiescedServersSendLess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, all := startQuiesced(t)
		defer n.stopAll()
		leader := n.leader(all...)
		countFrames := func(d time.Duration) int64 {
			n.framesSent.Store(0)
			n.wait(d)
			return n.framesSent.Load()
		}
		const links = 6
		if got := countFrames(time.Minute); got != links*200 {
			t.Errorf("%d frames in a quiesced minute, want %d", got, links*200)
		}
		if now := n.leader(all...); now != leader {
			t.Errorf("%s leads instead of %s", now, leader)
		}
		if err := n.assignStream(leader, "S"); err != nil {
			t.Fatal(err)
		}
		if got := countFrames(time.Second); got < links*8 {
			t.Errorf("%d frames in the second after a change, want %d at least", got, links*8)
		}
	})
}

// A quiesced leader keeps leading after a short partition, and is replaced after a long one. This holds no matter when
// between two heartbeats the partition begins.
func TestQuiescedLeaderIsPartitioned(t *testing.T) {
	for offset := time.Duration(0); offset < 300*time.Millisecond; offset += 50 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			n, all := startQuiesced(t)
			defer n.stopAll()
			n.wait(offset)
			leader := n.leader(all...)
			n.moveToPartition(1, leader)
			n.wait(4300 * time.Millisecond)
			n.moveToPartition(0, leader)
			n.wait(9 * time.Second)
			if now := n.leader(all...); now != leader {
				t.Errorf("at %v: a short silence has made %s the leader instead of %s", offset, now, leader)
			}
			n.moveToPartition(1, leader)
			n.wait(5500 * time.Millisecond)
			others := slices.DeleteFunc(all, func(name string) bool { return name == leader })
			if n.leader(others...) == leader {
				t.Errorf("at %v: %s still leads after a long silence", offset, leader)
			}
		})
	}
}
