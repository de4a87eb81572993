package drops

import (
	"container/heap"
	"iter"
	"maps"
	"slices"
	"time"
)

// An account's history ends when the account is purged or removed, so that the next tenant of the name reads nothing of
// it. The items in memory go at once. An archive keeps those of all accounts together, so it stores the time of the
// end, and searches skip what is older until the archive has erased it. [I-35]

// End ends the history of an account at the given time, and reports whether it had not ended then or later. A time from
// the future ends it now, and only once, although a cluster reports its last purge again at each start. [J-171]
func (h *History) End(account string, at time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	stamp := uint64(at.UnixNano())
	if h.futureEnds[account] == stamp {
		return false
	}
	if now := time.Now(); at.After(now) {
		h.futureEnds[account], at = stamp, now
	}
	if !h.endLocked(account, at) {
		return false
	}
	h.unsavedEnds[account] = true
	if h.archive.archive != nil {
		h.archive.archive.Notify()
	}
	return true
}

// RestoreEnd is like End, for an item of SaveEnds that the archive has kept.
func (h *History) RestoreEnd(x *Item) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.endLocked(x.Account, x.Time) && x.Seq != 0 {
		h.futureEnds[x.Account] = x.Seq
	}
}

func (h *History) endLocked(account string, at time.Time) bool {
	if !at.After(h.ends[account]) {
		return false
	}
	h.ends[account] = at
	delete(h.tallies, account)
	delete(h.evictedUpTo, account)
	h.departures.end(account, at)
	h.chargeLocked()
	h.numForgettings++
	h.archive.remove(func(x *Item) bool { return x.Account == account && !x.Time.After(at) })
	h.removeItemsLocked(account, func(x *Item) bool { return !x.Time.After(at) })
	return true
}

// removeItemsLocked removes those items of an account that match from the memory.
func (h *History) removeItemsLocked(account string, matches func(*Item) bool) {
	a := h.accounts[account]
	if a == nil {
		return
	}
	var kept []*Item
	isChanged := false
	for _, s := range a.fullest {
		for x := s.oldest; x != nil; x = x.next {
			if matches(x.Item) {
				isChanged = true
			} else {
				kept = append(kept, x.Item)
			}
		}
	}
	if !isChanged {
		return
	}
	// Searches read the lists without a lock, so they are built anew.
	heap.Remove(&h.fullest, a.index)
	delete(h.accounts, account)
	h.bytes -= a.bytes
	h.chargeLocked()
	for _, s := range a.fullest {
		delete(h.subjects, s.key)
	}
	for _, x := range kept {
		h.insertLocked(x, groupOf(x.Subject))
	}
}

// Purge is an end that holds for all servers, unlike the removal of an account from one server's configuration.
type Purge struct {
	Account string    `json:"acc"`
	Time    time.Time `json:"time"`
}

// RememberPurge keeps p for ListPurges, and reports whether it is later than the account's last one.
func (h *History) RememberPurge(p Purge) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !p.Time.After(h.purges[p.Account]) {
		return false
	}
	h.purges[p.Account] = p.Time
	return true
}

// PurgeOf returns when the account was last purged, or the zero time.
func (h *History) PurgeOf(account string) time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.purges[account]
}

// ListPurges returns the last purge of each account.
func (h *History) ListPurges() (list []Purge) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for account, at := range h.purges {
		list = append(list, Purge{account, at})
	}
	return list
}

// EndOf returns when the account's history has last ended, or the zero time.
func (h *History) EndOf(account string) time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.ends[account]
}

// SaveEnds passes each end that the archive lacks to save, until that returns false. An end has the form of an empty
// tally, which earlier releases do not show either. Its Seq is the account's entry in futureEnds.
func (h *History) SaveEnds(save func(*Item) bool) {
	h.mu.Lock()
	var items []*Item
	for account := range h.unsavedEnds {
		end := Record{Time: h.ends[account].UTC(), Seq: h.futureEnds[account]}
		items = append(items, &Item{Account: account, Entry: Entry{Record: end}, LeftOut: new(Omissions)})
	}
	h.mu.Unlock()
	for _, x := range items {
		if !save(x) {
			return
		}
		h.mu.Lock()
		if h.ends[x.Account].Equal(x.Time) {
			delete(h.unsavedEnds, x.Account)
		}
		h.mu.Unlock()
	}
}

// Accounts returns the names of the accounts that have items in memory, a tally or departures.
func (h *History) Accounts() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return sortedUnion(maps.Keys(h.accounts), maps.Keys(h.tallies), maps.Keys(h.departures.accounts))
}

func sortedUnion(sets ...iter.Seq[string]) (names []string) {
	for _, set := range sets {
		names = slices.AppendSeq(names, set)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
