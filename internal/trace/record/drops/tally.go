package drops

import "time"

// tally holds the omissions of one account. It outlasts the account's ledger, and with an archive the process. [I-31]
type tally struct {
	ledger *Ledger   // the one that has last kept a record, or nil
	other  Omissions // of earlier ledgers and runs, and what the archive has evicted
	saved  Omissions // the sum that the archive was last given
}

func (h *History) tallyLocked(account string) *tally {
	t := h.tallies[account]
	if t == nil {
		t = new(tally)
		h.tallies[account] = t
	}
	return t
}

// follow makes l the account's ledger. It is another one after the account was removed and added again.
func (t *tally) follow(l *Ledger) {
	if t.ledger != l {
		t.ledger.AddOmissionsTo(&t.other)
		t.ledger = l
	}
}

func (t *tally) sum() Omissions {
	o := t.other
	t.ledger.AddOmissionsTo(&o)
	return o
}

// AddOmissionsTo adds to o what the history lacks of an account, whose ledger is l or nil.
func (h *History) AddOmissionsTo(o *Omissions, account string, l *Ledger) {
	h.mu.Lock()
	defer h.mu.Unlock()
	t := h.tallies[account]
	if t != nil {
		o.add(t.sum())
	}
	if t == nil || t.ledger != l { // l has no record yet
		l.AddOmissionsTo(o)
	}
}

// CountEvicted counts an item that the archive has removed to make room.
func (h *History) CountEvicted(x *Item) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if x.Result == nil && !x.Time.Before(h.ends[x.Account]) {
		h.tallyLocked(x.Account).other.Evicted += x.messages()
	}
}

// TakeTallies returns an item for each account that has omissions. Unless all is true, it returns only those that have
// changed since the last call.
func (h *History) TakeTallies(all bool) (items []*Item) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := time.Now().UTC()
	for account, t := range h.tallies {
		if sum := t.sum(); sum != t.saved || (all && sum.Total() > 0) {
			t.saved, items = sum, append(items, &Item{Account: account, Entry: Entry{Record: Record{Time: now}}, LeftOut: &sum})
		}
	}
	return items
}
