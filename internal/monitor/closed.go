package monitor

import (
	"sync"
	"time"

	"github.com/midge-nats/midge/protocol"
)

// maxClosedConnSubs is the maximum number of subscriptions recorded for a closed connection. It bounds the memory used by
// the list of closed connections.
const maxClosedConnSubs = 20

// closedConnRing is a ring buffer of the most recently closed connections. [M-4]
type closedConnRing struct {
	mu    sync.Mutex
	ring  []*connEntry // once the ring is full, ring[next] is the oldest entry
	next  int          // index in ring to overwrite next
	total uint64       // number of connections added, including those no longer in ring
}

func newClosedConnRing() *closedConnRing { return new(closedConnRing) }

// add records a closed connection. If the list already has maxLen entries, the oldest entry is overwritten.
func (l *closedConnRing) add(c *connEntry, reason protocol.CloseReason, maxLen int) {
	now := time.Now()
	c.Stop, c.Reason = &now, reason.String()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.total++
	if maxLen <= 0 {
		return
	}
	if len(l.ring) < maxLen {
		l.ring = append(l.ring, c)
		return
	}
	l.ring[l.next] = c
	l.next = (l.next + 1) % len(l.ring)
}

// all returns a copy of every entry, so that the caller can clear the fields that a request did not ask for.
func (l *closedConnRing) all() []*connEntry {
	l.mu.Lock()
	defer l.mu.Unlock()
	list := make([]*connEntry, len(l.ring))
	for i, c := range l.ring {
		copied := *c
		list[i] = &copied
	}
	return list
}
