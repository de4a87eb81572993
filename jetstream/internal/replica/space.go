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

// hasSpace reports whether the disk has space for messages of some bytes.
func (m *Member) hasSpace(size int) bool { return m.opt.HasSpace == nil || m.opt.HasSpace(size) }

// Accepts implements quorum.Limiter.
func (m *Member) Accepts(text []byte) bool {
	if m.hasSpace(len(text)) {
		return true
	}
	_, changes, err := stream.Parse(text)
	return err != nil || !format.HasMessages(changes) // Redo reports a malformed entry
}

// IsFull implements quorum.Limiter.
func (m *Member) IsFull(server string) bool { return m.opt.IsFull != nil && m.opt.IsFull(server) }

// installPart installs a part of a snapshot on the stream's goroutine. Without space for its messages the
// transfer begins again, and so learns of later removals.
func (m *Member) installPart(index uint64, part []byte, first bool) ([]byte, error) {
	if !first && m.copy.ExpectsMessages() && !m.hasSpace(len(part)/2) { // it bypasses the journal
		return nil, store.ErrFull
	}
	return m.copy.Install(index, part, first)
}

const (
	// stallTimeout is how long a leader waits for followers that have no space for its entries.
	stallTimeout = 3 * time.Second
	// electedStallTimeout is that for one that does not serve yet. It waits until the leader before it,
	// which has those entries, is open again.
	electedStallTimeout = 15 * time.Second
)

var errStalled = errors.New("most servers of the stream have no space for the messages that it has accepted as their leader")

// stall is a leader's commit index, and since when entries wait behind it.
type stall struct {
	index uint64
	since time.Time // zero while none wait
}

// YieldIfStalled closes a leader whose entries are not committed, since no purge could pass them. The
// others then elect a leader without those entries. It is called each second while most replicas are on
// full disks.
func (m *Member) YieldIfStalled() {
	m.opt.Groups.Enqueue(func() {
		if m.group == nil {
			return
		}
		st, timeout := m.group.Status(), stallTimeout
		if m.term == 0 {
			timeout = electedStallTimeout
		}
		switch {
		case st.State != "LEADER" || st.Committed == st.Last.Index:
			m.stall = stall{}
		case m.stall.since.IsZero() || m.stall.index != st.Committed:
			m.stall = stall{st.Committed, time.Now()}
		case time.Since(m.stall.since) > timeout:
			m.closeFailed(errStalled)
		}
	})
}
