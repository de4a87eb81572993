package drops

import (
	"container/heap"
	"slices"
	"time"
)

// An account's history ends when the account is purged or removed, so that the next tenant of the name reads nothing of
// it. The items in memory go at once. An archive keeps those of all accounts together, so it stores the time of the
// end, and searches skip what is older. [I-35]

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
	h.departures.end(account, at)
	h.archive.remove(func(x *Item) bool { return x.Account == account && !x.Time.After(at) })
	a := h.accounts[account]
	if a == nil {
		return true
	}
	heap.Remove(&h.fullest, a.index)
	delete(h.accounts, account)
	h.bytes -= a.bytes
	var later []*Item
	for _, s := range a.fullest {
		delete(h.subjects, s.key)
		for x := s.oldest; x != nil; x = x.next {
			if x.Time.After(at) {
				later = append(later, x.Item)
			}
		}
	}
	for _, x := range later {
		h.insertLocked(x, groupOf(x.Subject))
	}
	return true
}

// EndOf returns when the account's history has last ended, or the zero time.
func (h *History) EndOf(account string) time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.ends[account]
}

// hasEnded reports whether x is from before the end of its account's history.
func (h *History) hasEnded(x *Item) bool {
	end := h.EndOf(x.Account)
	return !end.IsZero() && !x.Time.After(end)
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
func (h *History) Accounts() (names []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for name := range h.accounts {
		names = append(names, name)
	}
	for name := range h.tallies {
		names = append(names, name)
	}
	for name := range h.departures.accounts {
		names = append(names, name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
