package monitor

import (
	"sync"
	"time"

	"github.com/midge-nats/midge/protocol"
)

// closedSubs is how many subscriptions of a closed connection are kept, to limit the
// memory for them.
const closedSubs = 20

// closedList keeps the connections that ended last. [M-4]
type closedList struct {
	mu    sync.Mutex
	ring  []*connEntry // oldest at next once full
	next  int
	total uint64
}

func newClosedList() *closedList { return new(closedList) }

// add adds a connection, and drops the oldest one if the list already has most entries.
func (l *closedList) add(c *connEntry, reason protocol.CloseReason, most int) {
	now := time.Now()
	c.Stop, c.Reason = &now, reason.String()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.total++
	if most <= 0 {
		return
	}
	if len(l.ring) < most {
		l.ring = append(l.ring, c)
		return
	}
	l.ring[l.next] = c
	l.next = (l.next + 1) % len(l.ring)
}

// all returns copies, from which a page can remove fields.
func (l *closedList) all() []*connEntry {
	l.mu.Lock()
	defer l.mu.Unlock()
	list := make([]*connEntry, len(l.ring))
	for i, c := range l.ring {
		copied := *c
		list[i] = &copied
	}
	return list
}
