package raft

import (
	"slices"
	"testing"
	"time"
)

// The server with the slowest disk is not part of an entry's majority, even if it is the leader. [D-30]
func TestTimedEntryNamesFirstMajority(t *testing.T) {
	for slow, want := range [][]string{{"N2", "N3"}, {"N1", "N3"}, {"N1", "N2"}} {
		c := newManyGroups(t, 1)
		g, reports := c.findLeader(c.names[0]), 0
		g.TrackCommitTiming(g.lastIndex+1, func(written, committed time.Time, majority []string) {
			reports++
			if !slices.Equal(majority, want) {
				t.Errorf("N%d is slow: the majority is %v", slow+1, majority)
			}
			if written.IsZero() || (slow == 0 && written.Before(committed)) || (slow > 0 && committed.Before(written)) {
				t.Errorf("N%d is slow: written at %v, committed at %v", slow+1, written, committed)
			}
		})
		c.servers[slow].host.batchBeingWritten = new(Batch)
		c.proposeAll()
		c.deliverUntilIdle(t)
		c.servers[slow].host.batchBeingWritten = nil
		c.deliverUntilIdle(t)
		if reports != 1 || len(g.timed) != 0 {
			t.Errorf("N%d is slow: %d reports, %d entries are still timed", slow+1, reports, len(g.timed))
		}
	}
}
