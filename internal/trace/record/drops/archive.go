package drops

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/memlimit"
)

// maxQueuedBytes limits the memory of the items that wait for the archive. Further items are counted as unwritten.
const maxQueuedBytes = 8 << 20

// Archive keeps the items of a History on disk. It fetches them with History.TakeQueued, so recording never waits for
// it. [I-32]
type Archive interface {
	// Notify tells the archive that items are queued. It is called under a lock, and must not block.
	Notify()
	// Scan passes the items that may match s to yield, the newest first, until yield returns false or the deadline of s
	// has come. Between them come the copies from earlier results of History.FairestFirst, which may be older.
	Scan(s *Search, yield func(x *Item, isCopy bool) bool) Reach
	// AwaitWrites returns when the items and erasures so far outlast a kill, or after maxWait.
	AwaitWrites(maxWait time.Duration)
}

// Reach says how much of a history a search has covered.
type Reach struct {
	// Since is when the history begins, or how far back the search has come if its time has run out.
	Since time.Time `json:"since"`
	// IsCut is set if records from before Since may have been discarded.
	IsCut bool `json:"cut,omitempty"`
	// Restarted is when the server has last started, if the search went further back. A server records nothing while it
	// does not run, and a crash loses its last records.
	Restarted time.Time `json:"restarted,omitzero"`
	// Incomplete says why a part of the disk was not searched. [I-1]
	Incomplete string `json:"incomplete,omitempty"`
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
	if q.bytes >= memlimit.CapRecords(maxQueuedBytes) {
		CountUnwritten(x)
		return
	}
	q.items = append(q.items, x)
	q.bytes += x.size()
	q.archive.Notify()
}

// remove drops the items that match. Their bytes count until the archive takes the rest.
func (q *archiveQueue) remove(matches func(*Item) bool) {
	q.items = slices.DeleteFunc(q.items, matches)
}

// SetArchive sets the archive that gets all further items, and those in memory that no archive was given; nil removes
// it. The items that are queued stay so.
func (h *History) SetArchive(a Archive) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.archive.archive = a
	if a == nil {
		return
	}
	h.sweepLocked()
	var items []*Item
	for _, s := range h.subjects {
		for x := s.oldest; x != nil; x = x.next {
			if !x.isQueued {
				items = append(items, x.Item)
			}
		}
	}
	slices.SortFunc(items, compareNewestFirst)
	for _, x := range slices.Backward(items) {
		h.archive.push(x)
	}
}

// TakeQueued returns the items that wait for the archive, the oldest first.
func (h *History) TakeQueued() []*Item {
	h.mu.Lock()
	defer h.mu.Unlock()
	items := h.archive.items
	h.archive.items, h.archive.bytes = nil, 0
	h.chargeLocked()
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

// FairestFirst returns the items in memory, ordered so that any number of the first ones are a fair choice: the
// accounts take turns, in each the subjects, and each subject begins with its newest. [I-31]
func (h *History) FairestFirst() []*Item {
	items := h.Items()
	slices.SortFunc(items, compareNewestFirst)
	items = interleave(items, func(x *Item) turnKey { return turnKey{x.Account, groupOf(x.Subject), x.Result != nil} })
	return interleave(items, func(x *Item) turnKey { return turnKey{account: x.Account} })
}

// turnKey identifies the items that share their turns in interleave.
type turnKey struct {
	account, subject string
	isWatched        bool
}

// interleave returns the first item of each key, then the second of each, and so on. It is a counting sort by turn.
func interleave(items []*Item, keyOf func(*Item) turnKey) []*Item {
	counts, turns := make(map[turnKey]int), make([]int, len(items))
	starts := make([]int, len(items)+1) // by turn, the position of its next item
	for i, x := range items {
		key := keyOf(x)
		turns[i] = counts[key]
		counts[key]++
		starts[turns[i]+1]++
	}
	for turn := range items {
		starts[turn+1] += starts[turn]
	}
	sorted := make([]*Item, len(items))
	for i, x := range items {
		sorted[starts[turns[i]]] = x
		starts[turns[i]]++
	}
	return sorted
}

// Restore fills the memory with the newest items of a, back to its latest copies at least, and takes the tallies from
// them.
func (h *History) Restore(a Archive, deadline time.Time) {
	h.mu.Lock()
	room, expiry := h.maxBytes, h.expiryLocked()
	h.mu.Unlock()
	var items []*Item
	tallies, hasCopies := make(map[string]Omissions), false
	a.Scan(&Search{Query: Query{Since: expiry}, Deadline: deadline}, func(x *Item, isCopy bool) bool {
		hasCopies = hasCopies || isCopy
		if h.IsForgotten(x) {
			return true
		}
		if x.LeftOut == nil {
			items, room = append(items, x), room-x.size()
		} else if _, isKnown := tallies[x.Account]; !isKnown {
			tallies[x.Account] = *x.LeftOut
		}
		return room > 0 || isCopy || !hasCopies
	})
	items = sortAndCompact(items)
	h.mu.Lock()
	defer h.mu.Unlock()
	for account, o := range tallies {
		t := h.tallyLocked(account)
		t.other.add(o)
		t.saved = o
	}
	for _, x := range slices.Backward(items) {
		h.serial, x.isQueued = max(h.serial, x.Serial), true
		h.insertLocked(x, groupOf(x.Subject))
	}
}
