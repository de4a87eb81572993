package replica

import (
	"errors"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file/format"
)

// A replica on a full disk takes no messages, so the journal stays writable for the meta group and for
// entries that remove messages. It falls behind, and catches up from a snapshot, in which removals
// come first. [J-70]

// hasSpace reports whether the disk has space for size bytes of messages.
func (rep *Replica) hasSpace(size int) bool { return rep.opt.HasSpace == nil || rep.opt.HasSpace(size) }

// Accepts implements raft.Limiter.
func (rep *Replica) Accepts(text []byte) bool {
	if rep.hasSpace(len(text)) {
		return true
	}
	_, changes, err := stream.ParseEntry(text)
	return err != nil || !format.HasMessages(changes) // Apply reports a malformed entry
}

// IsFull implements raft.Limiter.
func (rep *Replica) IsFull(server string) bool {
	return rep.opt.IsFull != nil && rep.opt.IsFull(server)
}

// installPart installs a part of a snapshot on the stream's goroutine. Without space for its messages the
// transfer begins again, and so learns of later removals.
func (rep *Replica) installPart(index uint64, part []byte, first bool) ([]byte, error) {
	if !first && rep.machine.ExpectsMessages() && !rep.hasSpace(len(part)/2) { // it bypasses the journal
		return nil, store.ErrFull
	}
	return rep.machine.InstallSnapshot(index, part, first)
}

const (
	// stallTimeout is how long a leader waits for followers that have no space for its entries.
	stallTimeout = 3 * time.Second
	// electedStallTimeout replaces stallTimeout for a leader that does not serve yet. It outlasts the
	// reopening of the previous leader, which has those entries.
	electedStallTimeout = 15 * time.Second
)

var errStalled = errors.New("most servers of the stream have no space for the messages that it has accepted as their leader")

// stall is a leader's commit index, and since when later entries have been waiting.
type stall struct {
	index uint64
	since time.Time // zero while none wait
}

// YieldIfStalled closes a leader whose entries are not committed, since no purge could pass them. The
// others then elect a leader without those entries. It is called each second while most replicas are on
// full disks.
func (rep *Replica) YieldIfStalled() {
	rep.opt.Groups.Enqueue(func() {
		if rep.group == nil {
			return
		}
		st, timeout := rep.group.Status(), stallTimeout
		if rep.term == 0 {
			timeout = electedStallTimeout
		}
		switch {
		case st.State != "LEADER" || st.Committed == st.Last.Index:
			rep.stall = stall{}
		case rep.stall.since.IsZero() || rep.stall.index != st.Committed:
			rep.stall = stall{st.Committed, time.Now()}
		case time.Since(rep.stall.since) > timeout:
			rep.closeFailed(errStalled)
		}
	})
}
