package raft

import (
	"fmt"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/jetstream/internal/raft/journal"
)

// The entries of a volatile state machine stay in memory, and are acknowledged without a write. The journal has only
// the member's ID, term, vote and the membership. A member that restarts has therefore lost all it has acknowledged,
// and recovers as after a power failure (recovery.go): it does not vote until it has a snapshot, or knows which member
// has the longest log.
//
// If no member has a log, the one with the highest DurableIndex begins a new one. A log that ends before that index
// does not count, because its member has missed a change that must survive. [JC-59]

// Volatile is a state machine whose entries may have to stay off the disk.
type Volatile interface {
	// IsVolatile reports whether they do. The result never changes.
	IsVolatile() bool
	// DurableIndex returns the index as of which the part of the state that survives a restart was last saved.
	DurableIndex() uint64
}

const (
	// volatileCompactBytes is how many bytes of entries are applied between two compactions of a volatile log while
	// memory is free. As many stay in the log, so that a new leader need not send a snapshot to a follower that is a
	// little behind.
	volatileCompactBytes = 256 << 10
	// entryOverheadBytes is roughly the memory that an entry takes in a log, in addition to its data.
	entryOverheadBytes = 128
	// indexBitsPerTerm sets where a new log begins; see newLogPosition.
	indexBitsPerTerm = 40
)

// volatileCompaction tracks when a volatile log is compacted.
type volatileCompaction struct {
	index        uint64 // the state machine's index at the last compaction
	appliedBytes int    // since then
}

func isVolatile(stateMachine StateMachine) bool {
	v, ok := stateMachine.(Volatile)
	return ok && v.IsVolatile()
}

// restartState returns the persistent state with which a volatile member restarts, given its current one.
func (g *Group) restartState(state []byte) []byte {
	s, err := parsePersistentState(state)
	if err != nil || s.removed {
		return state
	}
	s.commit = 0
	s.recovering = true
	s.unusable = true
	if len(g.members.list) > 0 { // no entries will lead from the log's base to the current membership
		s.members = g.members
	}
	return appendPersistentState(nil, &s)
}

// hasLostVolatileState reports whether this member has restarted, and has not installed a snapshot since.
func (g *Group) hasLostVolatileState() bool {
	return g.log.IsVolatile() && g.recovery != nil && g.catchUp.needed
}

// lostPosition returns the position that a member reports if hasLostVolatileState. Its term is 0, so it is behind that
// of any member with a log.
func (g *Group) lostPosition() journal.LogPosition {
	return journal.LogPosition{Index: g.stateMachine.(Volatile).DurableIndex()}
}

// findDurableIndex returns the highest DurableIndex that a recovering member knows of among the members without a log.
func (g *Group) findDurableIndex() (index uint64) {
	if !g.log.IsVolatile() {
		return 0
	}
	if g.hasLostVolatileState() {
		index = g.lostPosition().Index
	}
	for i := range g.members.list {
		if end, isKnown := g.recovery.findLogEnd(g.members.list[i].ID); isKnown && end.last.Term == 0 {
			index = max(index, end.last.Index)
		}
	}
	return index
}

// newLogPosition returns the base of a log that replaces a lost one. It is beyond every index of an earlier term, and
// differs between members. So a member that was unreachable and still has another log gets a snapshot.
func (g *Group) newLogPosition() journal.LogPosition {
	return journal.LogPosition{Index: (g.saved.term+1)<<indexBitsPerTerm + g.id, Term: g.saved.term}
}

// IsInFirstLog reports whether an index belongs to the log with which its group began, and not to one that replaces a
// lost log.
func IsInFirstLog(index uint64) bool { return index < 1<<indexBitsPerTerm }

// beginNewLogIfAllAreLost begins a new log if no member has one, and none has saved more than this member. The member
// then has the longest log, and wins the election.
func (g *Group) beginNewLogIfAllAreLost() {
	best, ok := g.findLongestLog()
	if !ok || g.recovery.leader != 0 || !g.IsVoter() || isBehind(g.lostPosition(), best) {
		return
	}
	at := g.newLogPosition()
	g.saved.unusable = false
	g.resetLogAndReopen(at, at.Index)
}

// compactIfVolatile is called after an entry of the given size has been applied. A volatile log does not wait for its
// state machine to be saved.
func (g *Group) compactIfVolatile(size int) error {
	c := &g.compaction
	c.appliedBytes += size + entryOverheadBytes
	if !g.log.IsVolatile() || !memlimit.ExceedsSlack(int64(c.appliedBytes), volatileCompactBytes) {
		return nil
	}
	return g.compactVolatile(c.index)
}

// emptyIfVolatile is called when the group quiesces. All members that can be reached then have all entries.
func (g *Group) emptyIfVolatile() {
	if !g.log.IsVolatile() {
		return
	}
	if err := g.compactVolatile(g.stateMachineIndex); err != nil {
		g.stopLocally(fmt.Errorf("group %s: %w", g.name, err))
	}
}

func (g *Group) compactVolatile(index uint64) error {
	g.compaction = volatileCompaction{index: g.stateMachineIndex}
	if err := g.CompactLog(index); err != nil {
		return fmt.Errorf("compact: %w", err)
	}
	return nil
}

// retainedLogLimit returns the log size above which compaction no longer waits for replicas that are behind.
func (g *Group) retainedLogLimit() int {
	if g.log.IsVolatile() {
		return memlimit.Cap(maxRetainedLogBytes/4, 16)
	}
	return maxRetainedLogBytes
}
