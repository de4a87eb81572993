package replica

import (
	"errors"
	"time"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
	"github.com/midge-nats/midge/jetstream/internal/raft"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store"
)

// A replica on a full disk refuses entries that contain messages, so that the journal stays writable for the meta
// group and for entries that remove messages. The replica falls behind, and later catches up from a snapshot, which
// applies removals before it adds messages. [J-70]

// hasSpace reports whether the disk has space for size bytes of messages.
func (rep *Replica) hasSpace(size int) bool {
	return rep.opt.HasSpace == nil || rep.IsVolatile() || rep.opt.HasSpace(size)
}

// HasSpaceForEntry implements raft.SpaceLimiter.
func (rep *Replica) HasSpaceForEntry(text []byte) bool {
	if rep.hasSpace(len(text)) {
		return true
	}
	_, changes, err := stream.ParseEntry(text)
	// Accept a malformed entry here, so that Apply reports the error.
	return err != nil || !format.HasMessages(changes)
}

// IsDiskFull implements raft.SpaceLimiter.
func (rep *Replica) IsDiskFull(server string) bool {
	return rep.opt.IsFull != nil && !rep.IsVolatile() && rep.opt.IsFull(server)
}

// installSnapshotPart installs a part of a snapshot on the stream's goroutine. If the disk has no space for the part's
// messages, it returns store.ErrFull. The transfer then restarts with a newer snapshot, which includes any removals
// made in the meantime.
func (rep *Replica) installSnapshotPart(index uint64, part []byte, first bool) ([]byte, error) {
	// hasSpace assumes that messages are written twice, to the journal and to the store. A snapshot is written only to
	// the store, so pass half its size.
	if !first && rep.stateMachine.ExpectsMessages() && !rep.hasSpace(len(part)/2) {
		return nil, store.ErrFull
	}
	request, err := rep.stateMachine.InstallSnapshot(index, part, first)
	if rep.IsVolatile() && err == nil && request == nil && raft.IsInFirstLog(index) {
		rep.Stream.Memory.NoteNothingLost()
	}
	// The others have lost their messages and begun a new log. Reopening leaves this replica empty too.
	if rep.IsVolatile() && errors.Is(err, catchup.ErrReplicaAhead) {
		rep.opt.Groups.Enqueue(func() { rep.closeAfterFailure(err) })
	}
	return request, err
}

const (
	// stallTimeout is how long a leader waits for followers that have no space for its entries.
	stallTimeout = 3 * time.Second
	// electedStallTimeout replaces stallTimeout for a newly elected leader that does not serve the stream yet. It is
	// longer, to give the previous leader time to reopen its replica, whose log has the uncommitted entries.
	electedStallTimeout = 15 * time.Second
)

var errStalled = errors.New("most servers of the stream have no space for the messages that it has accepted as their leader")

// commitStall tracks how long a leader has been unable to commit its pending entries.
type commitStall struct {
	index uint64    // the commit index at which the leader is stuck
	since time.Time // when the wait began; zero if all entries are committed
}

// CloseIfStalled closes a leading replica that cannot get its entries committed. Those entries would block all later
// ones, even a purge that frees space. Once this replica is closed, the others elect a leader without those entries.
// CloseIfStalled is called each second while most replicas are on full disks.
func (rep *Replica) CloseIfStalled() {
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
			rep.stall = commitStall{}
		case rep.stall.since.IsZero() || rep.stall.index != st.Committed:
			rep.stall = commitStall{st.Committed, time.Now()}
		case time.Since(rep.stall.since) > timeout:
			rep.closeAfterFailure(errStalled)
		}
	})
}
