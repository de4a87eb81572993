package drops

import (
	"container/heap"
	"encoding/json"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/jetstream/api"
)

// DefaultMaxBytes is the memory of a History unless SetLimits sets another. [I-31]
const DefaultMaxBytes = 4 << 20

// The memory that the parts of a History take besides their texts, in bytes, including their share of maps and heaps.
const (
	itemBytes     = 464
	renamingBytes = 48
	partyBytes    = 80
	subjectBytes  = 176
	accountBytes  = 160
)

// weightBytes is the size for which an item counts once more when subjects are compared. They are not compared by
// bytes: of a thousand subjects with one record each, the oldest should go, and not the one with an id.
const weightBytes = 2 << 10

// Item is one element of a history: a dropped message, or the result of a standing watch. Its exported fields are
// immutable.
type Item struct {
	Account string `json:"acc"`
	// Serial orders the items of one server that have the same time.
	Serial uint64 `json:"serial"`
	Entry
	// Result is the watch.Result of a standing watch, and nil for a drop.
	Result json.RawMessage `json:"result,omitempty"`
	// LeftOut is set if the item is only a tally of its account's omissions, which takes them through a restart.
	LeftOut *Omissions `json:"left_out,omitempty"`

	ledger   *Ledger // nil for a watch's result, and for an item from before a restart
	isQueued bool    // it was meant for the archive; guarded by History.mu
	// isVolatile is set once the item is known to be about a memory stream. It is guarded by History.mu.
	isVolatile bool
}

// messages returns the number of dropped messages that the item stands for.
func (x *Item) messages() int64 {
	if !x.IsDrop() {
		return 0
	}
	return max(x.Messages, 1)
}

// isSoleWitness reports whether a message may look done without x.
func (x *Item) isSoleWitness() bool {
	isLinkedLoss := x.TraceID != "" && x.Result == nil && x.Reason != Retried.String() && (!x.IsDuplicate() || x.IsOtherMessage())
	return isLinkedLoss || x.Reason == ConsumerDeleted.String() || x.Reason == Unlisted.String()
}

func (x *Item) size() int {
	n := itemBytes + len(x.Subject) + len(x.StoredSubject) + len(x.ID) + len(x.LastID) + len(x.TraceID) + len(x.Stream) + len(x.Consumer)
	n += len(x.Detail) + len(x.Result)
	if r := x.Mapping; r != nil {
		n += renamingBytes + len(r.Subject) + len(r.Source)
	}
	for _, p := range [...]*Party{x.From, x.To} {
		if p != nil {
			n += partyBytes + len(p.Name) + len(p.User)
		}
	}
	return n
}

// History holds the records of all accounts of a server. When it is full, it evicts from the fullest account, there
// from the fullest subject, and there the oldest. It is safe for concurrent use. [I-30] [I-31]
type History struct {
	started time.Time
	limiter atomic.Pointer[limiter] // nil until the first drop

	// Guarded by mu.
	mu              sync.Mutex
	bytes, maxBytes int
	charge          memlimit.Records // the items, the archive's queue and the departures
	maxAge          time.Duration    // 0 for none
	serial          uint64
	accounts        map[string]*accountItems
	subjects        map[subjectKey]*subjectItems // one map for all accounts, because maps do not shrink
	fullest         ranking[*accountItems]
	archive         archiveQueue
	departures      departureTable
	tallies         map[string]*tally    // by account
	ends            map[string]time.Time // by account; see End
	futureEnds      map[string]uint64    // by account, the last time from the future that End was given, in Unix nanoseconds
	evictedUpTo     map[string]time.Time // by account, the newest evicted item that a verdict needs and no archive has
	unsavedEnds     map[string]bool      // the accounts whose end the archive lacks

	erasures       map[string]*accountErasures // by account
	purges         map[string]time.Time        // by account; see RememberPurge
	lastErasureAt  time.Time
	isUnswept      bool // the items in memory may include erased ones
	sweptAt        time.Time
	numForgettings uint64 // see NumForgettings
}

// accountItems holds the subjects of one account.
type accountItems struct {
	place
	name    string
	bytes   int
	fullest ranking[*subjectItems]
}

func (a *accountItems) outranks(b *accountItems) bool { return a.bytes > b.bytes }

// subjectKey identifies a subjectItems. The results of a watch are kept apart, so that they do not displace the
// subject's drops.
type subjectKey struct {
	account   *accountItems
	subject   string
	isWatched bool
}

// listedItem is an element of a subject's list. The link is not part of the Item, because an item that waits for a
// stalled disk would then keep all later ones in memory.
type listedItem struct {
	*Item
	next *listedItem // set once, under History.mu
}

// subjectItems is the list of one subject's items.
type subjectItems struct {
	place
	key            subjectKey
	oldest, newest *listedItem
	count, weight  int
}

func (s *subjectItems) outranks(o *subjectItems) bool {
	return s.weight > o.weight || (s.weight == o.weight && s.oldest.Serial < o.oldest.Serial)
}

// NewHistory returns an empty history with the default limits.
func NewHistory() *History {
	h := &History{
		started: time.Now(), maxBytes: DefaultMaxBytes,
		accounts: make(map[string]*accountItems), subjects: make(map[subjectKey]*subjectItems), tallies: make(map[string]*tally),
		ends: make(map[string]time.Time), futureEnds: make(map[string]uint64), unsavedEnds: make(map[string]bool),
		erasures: make(map[string]*accountErasures), purges: make(map[string]time.Time), evictedUpTo: make(map[string]time.Time),
		departures: departureTable{accounts: make(map[string]*accountDepartures)},
	}
	h.charge.Shed = h.shed
	return h
}

// Close takes the history out of the memory budget, which would keep it alive. It remains usable.
func (h *History) Close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.charge.Close()
}

// shed evicts items and departures until at most keepBytes are left, of which the departures get up to a quarter.
func (h *History) shed(keepBytes int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.departures.evictTo(int(keepBytes / 4))
	h.evictToLocked(int(keepBytes) - h.departures.bytes)
}

// chargeLocked brings the history's part of the budget up to date. Most queued items are in the history too.
func (h *History) chargeLocked() {
	h.charge.Set(int64(max(h.bytes, h.archive.bytes) + h.departures.bytes))
}

func (h *History) ensureLimiter() *limiter {
	if h.limiter.Load() == nil {
		h.limiter.CompareAndSwap(nil, new(limiter))
	}
	return h.limiter.Load()
}

// SetLimits sets the history's memory in bytes, and the age beyond which it shows no item, or 0 for none.
func (h *History) SetLimits(maxBytes int, maxAge time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.maxBytes, h.maxAge = maxBytes, maxAge
	h.evictToLocked(h.maxBytes)
}

// KeepWatched adds the result of a standing watch, with the record by which a search finds it. Such a watch limits its
// own rate.
func (h *History) KeepWatched(account string, x Record, result []byte) {
	x.prepare(account)
	h.add(&Item{Account: account, Entry: Entry{Record: x}, Result: result})
}

func (h *History) add(x *Item) {
	group := groupOf(x.Subject)
	h.mu.Lock()
	defer h.mu.Unlock()
	if x.Result != nil && h.isErasedLocked(x) { // a result has the time of its message, but comes later
		return
	}
	// The last records of a stream have the time of its deletion, and a purge of the account may overtake them. [I-35]
	if x.RemovedBy == api.RemovedWithStream && !x.Time.After(h.ends[x.Account]) {
		return
	}
	h.serial++
	x.Serial = h.serial
	if x.ledger != nil {
		h.tallyLocked(x.Account).follow(x.ledger)
	}
	h.archive.push(x)
	h.insertLocked(x, group)
}

// insertLocked appends x to the items of the subject as which it counts.
func (h *History) insertLocked(x *Item, group string) {
	size, a := x.size(), h.accounts[x.Account]
	added := size
	if a == nil {
		a = &accountItems{name: x.Account}
		h.accounts[a.name] = a
		heap.Push(&h.fullest, a)
		added += accountBytes
	}
	key := subjectKey{a, group, x.Result != nil}
	listed := &listedItem{Item: x}
	s := h.subjects[key]
	if s == nil {
		s = &subjectItems{key: key, oldest: listed}
		h.subjects[key] = s
		heap.Push(&a.fullest, s)
		added += subjectBytes + len(group)
	} else {
		s.newest.next = listed
	}
	s.newest = listed
	s.count = s.count + 1
	s.weight = s.weight + 1 + size/weightBytes
	a.bytes += added
	h.bytes += added
	heap.Fix(&a.fullest, s.index)
	heap.Fix(&h.fullest, a.index)
	h.evictToLocked(h.maxBytes)
}

// evictToLocked removes items until they take at most maxBytes.
func (h *History) evictToLocked(maxBytes int) {
	for h.bytes > maxBytes {
		a := h.fullest[0]
		s := a.fullest[0]
		x := s.oldest
		if x.ledger != nil && !x.isQueued {
			x.ledger.evicted.Add(x.messages())
		}
		mayBeUnwritten := !x.isQueued || x.isVolatile || (x.ledger != nil && x.ledger.unwritten.Load() > 0)
		if mayBeUnwritten && x.isSoleWitness() && x.Time.After(h.evictedUpTo[a.name]) {
			h.evictedUpTo[a.name] = x.Time
		}
		freed := x.size()
		s.count, s.weight = s.count-1, s.weight-1-freed/weightBytes
		if s.count > 0 {
			s.oldest = x.next
			heap.Fix(&a.fullest, 0)
		} else {
			heap.Pop(&a.fullest)
			delete(h.subjects, s.key)
			freed += subjectBytes + len(s.key.subject)
		}
		a.bytes -= freed
		if len(a.fullest) > 0 {
			heap.Fix(&h.fullest, 0)
		} else {
			heap.Pop(&h.fullest)
			delete(h.accounts, a.name)
			freed += accountBytes
		}
		h.bytes -= freed
	}
	h.chargeLocked()
}

// Items returns the items in memory of the named accounts, or of all if there are no names, in no particular order.
func (h *History) Items(accounts ...string) (items []*Item) {
	lists, since := h.copyLists(accounts)
	// No lock is needed, because eviction leaves the links between items as they are.
	for _, s := range lists {
		for x := s.oldest; ; x = x.next {
			if !x.Time.Before(since) {
				items = append(items, x.Item)
			}
			if x == s.newest {
				break
			}
		}
	}
	return items
}

// itemList is the part of a subject's list that existed at some time.
type itemList struct{ oldest, newest *listedItem }

// copyLists returns the accounts' lists, and the time before which items are too old.
func (h *History) copyLists(accounts []string) (lists []itemList, since time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.sweepLocked()
	var selected []*accountItems
	if len(accounts) == 0 {
		selected = h.fullest
	}
	for _, name := range accounts {
		if a := h.accounts[name]; a != nil {
			selected = append(selected, a)
		}
	}
	for _, a := range selected {
		for _, s := range a.fullest {
			lists = append(lists, itemList{s.oldest, s.newest})
		}
	}
	return lists, h.expiryLocked()
}

// MaxAge returns for how long the history keeps a record at most, or 0 if there is no such limit.
func (h *History) MaxAge() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.maxAge
}

// expiryLocked returns the time before which items are too old, which is zero if there is no such limit.
func (h *History) expiryLocked() time.Time {
	if h.maxAge == 0 {
		return time.Time{}
	}
	return time.Now().Add(-h.maxAge)
}
