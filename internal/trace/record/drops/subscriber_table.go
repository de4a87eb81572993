package drops

// This file keeps the subscribers that have gone. They are no failures, so they have memory of their own, and displace
// no record.

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// The limits on the subscribers that have gone. [I-56]
const (
	// subscriberMemory is how long a subscriber explains the messages that nobody gets. An MQTT session does so until
	// it expires.
	subscriberMemory = 24 * time.Hour

	maxSubscriberBytes    = 2 << 20
	maxAccountSubscribers = 1024
	// maxRepeatedDepartures is how often the same client is kept, so that one that comes and goes does not displace the
	// others.
	maxRepeatedDepartures = 8

	// Of one connection's subscriptions in an account, those are kept that fit into maxPatternsBytes.
	maxPatternBytes  = 256
	maxPatternsBytes = 32 << 10

	departureBytes = 248 // the memory of a Departure besides its texts
	stringBytes    = 16
)

// Departure is a Subscriber as a history keeps it. It is immutable.
type Departure struct {
	Account    string     `json:"acc"`
	Subscriber Subscriber `json:"subscriber"`
	// The subjects of its subscriptions. One without a wildcard is the very subject that was published, and often
	// that of one person, so only its digest is kept.
	Patterns []string `json:"patterns"`
	Digests  []uint64 `json:"digests,omitempty"`

	serial uint64 // 0 if it is from before a restart
}

// digestLiterals moves the patterns without a wildcard to Digests.
func (d *Departure) digestLiterals() {
	var patterns []string
	for _, p := range d.Patterns {
		if subject.HasWildcard(p) {
			patterns = append(patterns, p)
		} else {
			d.Digests = append(d.Digests, digestSubject(p))
		}
	}
	d.Patterns = patterns
}

func (d *Departure) size() int {
	n := departureBytes + len(d.Subscriber.Name) + len(d.Subscriber.User) + 8*len(d.Digests)
	for _, p := range d.Patterns {
		n += stringBytes + len(p)
	}
	return n
}

func (d *Departure) isRepeatOf(other *Departure) bool {
	isSameClient := d.Subscriber.Name == other.Subscriber.Name && d.Subscriber.User == other.Subscriber.User
	return isSameClient && slices.Equal(d.Patterns, other.Patterns) && slices.Equal(d.Digests, other.Digests)
}

// departureTable holds the departures of all accounts. When it is full, it evicts the oldest of the fullest account.
type departureTable struct {
	accounts map[string]*accountDepartures
	bytes    int
	serial   uint64
}

type accountDepartures struct {
	list  []*Departure // the oldest first
	bytes int
}

func (t *departureTable) add(d *Departure) {
	a := t.accounts[d.Account]
	if a == nil {
		a = new(accountDepartures)
		t.accounts[d.Account] = a
	}
	oldest, repeats := 0, 0
	for i, old := range slices.Backward(a.list) {
		if !old.isRepeatOf(d) {
			continue
		}
		if old.Subscriber.Time.Equal(d.Subscriber.Time) { // the disk had it twice
			return
		}
		oldest, repeats = i, repeats+1
	}
	a.list = append(a.list, d)
	a.bytes += d.size()
	t.bytes += d.size()
	if repeats >= maxRepeatedDepartures {
		t.remove(a, oldest)
	} else if len(a.list) > maxAccountSubscribers {
		t.remove(a, 0)
	}
	t.evictTo(maxSubscriberBytes)
}

func (t *departureTable) evictTo(maxBytes int) {
	for t.bytes > maxBytes {
		t.remove(t.findFullest(), 0)
	}
}

func (t *departureTable) findFullest() (fullest *accountDepartures) {
	for _, a := range t.accounts {
		if fullest == nil || a.bytes > fullest.bytes {
			fullest = a
		}
	}
	return fullest
}

func (t *departureTable) remove(a *accountDepartures, i int) {
	d := a.list[i]
	a.list = slices.Delete(a.list, i, i+1)
	a.bytes -= d.size()
	t.bytes -= d.size()
	if len(a.list) == 0 {
		delete(t.accounts, d.Account)
	}
}

// end removes the account's departures up to the given time.
func (t *departureTable) end(account string, at time.Time) {
	a := t.accounts[account]
	if a == nil {
		return
	}
	for i := len(a.list) - 1; i >= 0; i-- {
		if !a.list[i].Subscriber.Time.After(at) {
			t.remove(a, i)
		}
	}
}

// KeepSubscriber remembers that s had subscribed to the patterns in the account. It reorders patterns.
func (h *History) KeepSubscriber(account string, s Subscriber, patterns []string) {
	s.Party = *s.copyFor(account)
	d := &Departure{Account: account, Subscriber: s}
	slices.Sort(patterns)
	room := maxPatternsBytes
	for _, p := range slices.Compact(patterns) {
		if size := stringBytes + len(p); len(p) <= maxPatternBytes && size <= room {
			d.Patterns, room = append(d.Patterns, p), room-size
		}
	}
	if len(d.Patterns) == 0 {
		return
	}
	d.digestLiterals()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.departures.serial++
	d.serial = h.departures.serial
	h.departures.add(d)
	h.chargeLocked()
}

// FindSubscriber returns the last subscriber of subj in the account to have gone by the given time, or nil.
func (h *History) FindSubscriber(account, subj string, by time.Time) (found *Subscriber) {
	h.mu.Lock()
	var list []*Departure
	if a := h.departures.accounts[account]; a != nil {
		list = slices.Clone(a.list)
	}
	expiry := h.expiryLocked()
	h.mu.Unlock()
	digest := digestSubject(subj)
	for _, d := range list {
		s := d.Subscriber
		isRecent := by.Sub(s.Time) < subscriberMemory || s.isOfflineSessionAt(by)
		if !isRecent || s.Time.After(by) || s.Time.Before(expiry) {
			continue
		}
		if slices.Contains(d.Digests, digest) || slices.ContainsFunc(d.Patterns, func(p string) bool { return subject.Matches(subj, p) }) {
			found = ChooseLater(found, &s)
		}
	}
	return found
}

// ListDepartures returns the departures that were added after an earlier call had returned mark, the newest first. With
// the mark 0 it returns all.
func (h *History) ListDepartures(mark uint64) (list []*Departure, nextMark uint64) {
	h.mu.Lock()
	nextMark = h.departures.serial + 1
	if nextMark != mark {
		for _, a := range h.departures.accounts {
			for _, d := range a.list {
				if d.serial >= mark {
					list = append(list, d)
				}
			}
		}
	}
	h.mu.Unlock()
	slices.SortFunc(list, func(a, b *Departure) int { return b.Subscriber.Time.Compare(a.Subscriber.Time) })
	return list, nextMark
}

// RestoreDepartures adds the departures that an archive has kept. It reorders list.
func (h *History) RestoreDepartures(list []*Departure) {
	slices.SortFunc(list, func(a, b *Departure) int { return a.Subscriber.Time.Compare(b.Subscriber.Time) })
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, d := range list {
		if d.Subscriber.Time.After(h.ends[d.Account]) {
			d.digestLiterals() // 0.7.0 has saved them as they are
			h.departures.add(d)
			h.chargeLocked()
		}
	}
}
