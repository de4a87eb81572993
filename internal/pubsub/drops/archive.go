package drops

import (
	"slices"
	"time"
)

// maxQueuedBytes limits the memory of the items that wait for the archive. Further items are counted as unwritten.
const maxQueuedBytes = 8 << 20

// Archive keeps the items of a History on disk. It fetches them with History.TakeQueued, so no publisher ever waits for it.
// [I-32]
type Archive interface {
	// Notify tells the archive that items are queued. It is called under a lock, and must not block.
	Notify()
	// Scan passes the items that may match s to yield, the newest first, until yield returns false or the deadline of s has come.
	// It returns the time since which it has seen all that the archive was given.
	Scan(s *Search, yield func(*Item) bool) (since time.Time)
}

// archiveQueue holds the items that the archive has yet to take.
type archiveQueue struct {
	archive Archive // nil if there is none
	items   []*Item
	bytes   int
}

func (q *archiveQueue) push(x *Item) {
	if q.archive == nil {
		return
	}
	x.isQueued = true
	if q.bytes >= maxQueuedBytes {
		CountUnwritten(x)
		return
	}
	// Queue a copy without the link, through which a stalled disk would keep all later items in memory.
	unlinked := *x
	q.items, q.bytes = append(q.items, &unlinked), q.bytes+x.size()
	q.archive.Notify()
}

// SetArchive sets the archive that gets all further items; nil removes it. The items that are queued stay so.
func (h *History) SetArchive(a Archive) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.archive.archive = a
}

// TakeQueued returns the items that wait for the archive, the oldest first.
func (h *History) TakeQueued() []*Item {
	h.mu.Lock()
	defer h.mu.Unlock()
	items := h.archive.items
	h.archive.items, h.archive.bytes = nil, 0
	return items
}

// CountUnwritten counts items that the archive could not keep.
func CountUnwritten(items ...*Item) {
	for _, x := range items {
		if x.ledger != nil {
			x.ledger.unwritten.Add(x.messages())
		}
	}
}

// Restore fills the memory of an empty history with the newest items of a.
func (h *History) Restore(a Archive, deadline time.Time) {
	h.mu.Lock()
	room := h.maxBytes
	h.mu.Unlock()
	var items []*Item
	a.Scan(&Search{Deadline: deadline}, func(x *Item) bool {
		items, room = append(items, x), room-x.size()
		return room > 0
	})
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, x := range slices.Backward(items) {
		h.serial = max(h.serial, x.Serial)
		h.insertLocked(x, groupOf(x.Subject))
	}
}
