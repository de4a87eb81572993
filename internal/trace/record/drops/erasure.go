package drops

// Erasing a message erases its records. The history also keeps the erasure itself, as
// digests, for the records that are not at hand: those on disk, those of other servers, and the result of a watch that
// is still under way. [I-46]

import (
	"bytes"
	"hash/fnv"
	"maps"
	"slices"
	"strconv"
	"time"
)

// maxErasures is how many erasures of one account a history keeps. When it lets go of one, it forgets all of the
// account's records up to that time, because it could not tell any more which of them are erased.
const maxErasures = 4096

// minSweepPause lets the erasures of a series share a pass over the items, which takes milliseconds.
const minSweepPause = time.Second

// Erasure selects the records of an erased message. It has no text of that message.
type Erasure struct {
	Account string    `json:"acc"`
	Time    time.Time `json:"time"` // later records are not affected
	// Keys are the digests of the message's place in its stream, its subject, and its id. All are 0 if the erasure
	// stands for all records of the account.
	Keys [3]uint64 `json:"keys,omitzero"`
	// Transformed is the source of the stream's subject transform, if it has one. The message may have been published
	// on any subject that matches it.
	Transformed string `json:"transformed,omitempty"`

	serial uint64 // 0 if it is from before a restart
}

// NewErasure returns the erasure of a message at the present time. id may be empty.
func NewErasure(account, stream string, seq uint64, subject, id string) Erasure {
	return Erasure{Account: account, Time: time.Now().UTC(), Keys: [3]uint64{digestPlace(stream, seq), digestSubject(subject), digestID(ShortID(id))}}
}

func digestPlace(stream string, seq uint64) uint64 {
	return digest("place", stream+" "+strconv.FormatUint(seq, 10))
}

func digestSubject(s string) uint64 { return digest("subject", truncate(s, MaxSubjectBytes)) }
func digestID(short string) uint64  { return digest("id", short) }

// digest returns the key for a text of some kind, or 0 if the text is empty. Servers exchange and store these keys, so
// they must not change.
func digest(kind, text string) uint64 {
	if text == "" {
		return 0
	}
	h := fnv.New64a()
	_, _ = h.Write([]byte(kind + " " + text)) // a hash takes everything
	return h.Sum64()
}

// ErasedSubjects holds the subjects of some erasures. The zero value is empty.
type ErasedSubjects struct {
	Latest time.Time // the time of the latest erasure

	times map[uint64]time.Time // by digest; 0 stands for all subjects
}

// Add adds the subject of e.
func (s *ErasedSubjects) Add(e Erasure) {
	if s.times == nil {
		s.times = make(map[uint64]time.Time)
	}
	if e.Time.After(s.Latest) {
		s.Latest = e.Time
	}
	if e.Time.After(s.times[e.Keys[1]]) {
		s.times[e.Keys[1]] = e.Time
	}
}

// Has reports whether a message on the subject may have been erased at the given time or later.
func (s *ErasedSubjects) Has(subject string, since time.Time) bool {
	return !s.times[digestSubject(subject)].Before(since) || !s.times[0].Before(since)
}

// traceQuotesIDs begins the same error in a trace, which quotes two ids. Any erasure removes such a result of a watch.
const traceQuotesIDs = "last msgid mismatch: "

// accountErasures holds the latest erasures of one account.
type accountErasures struct {
	list    []Erasure            // in the order of their arrival; never empty
	latest  map[uint64]time.Time // by key
	horizon time.Time            // all records up to this time are erased
}

// add reports whether e is new.
func (a *accountErasures) add(e Erasure) bool {
	if !e.Time.After(a.horizon) || !e.Time.After(a.latest[e.Keys[0]]) {
		return false
	}
	if e.Keys == [3]uint64{} {
		a.horizon = e.Time
	}
	for _, key := range e.Keys {
		if key != 0 && e.Time.After(a.latest[key]) {
			a.latest[key] = e.Time
		}
	}
	a.list = append(a.list, e)
	if len(a.list) > maxErasures {
		a.removeOldest()
	}
	return true
}

func (a *accountErasures) removeOldest() {
	e := a.list[0]
	a.list = a.list[1:]
	if e.Time.After(a.horizon) {
		a.horizon = e.Time
	}
	for _, key := range e.Keys {
		if !a.latest[key].After(a.horizon) {
			delete(a.latest, key)
		}
	}
}

// covers reports whether x may be about an erased message. a may be nil.
func (a *accountErasures) covers(x *Item) bool {
	if a == nil || x.LeftOut != nil {
		return false
	}
	has := func(key uint64) bool {
		at, isKnown := a.latest[key]
		return isKnown && !x.Time.After(at)
	}
	switch {
	case !x.Time.After(a.horizon), has(digestID(x.ID)), has(digestID(x.LastID)):
		return true
	case bytes.Contains(x.Result, []byte(traceQuotesIDs)) && !x.Time.After(a.list[len(a.list)-1].Time):
		return true
	case x.isSummary(): // it has nothing of a message
		return false
	case x.Seq != 0:
		return has(digestPlace(x.Stream, x.Seq))
	case x.ID != "": // it is another message, whatever its subject
		return false
	}
	return has(digestSubject(x.Subject)) || has(digestSubject(x.StoredSubject)) || has(digestSubject(x.OriginalSubject()))
}

// isErasedLocked reports whether x may be about an erased message.
func (h *History) isErasedLocked(x *Item) bool {
	if x.Time.After(h.lastErasureAt) {
		return false
	}
	return h.erasures[x.Account].covers(x) || h.isStoredAtErasedPlaceLocked(x)
}

// Erase removes the records of erased messages, and returns those of the erasures that were new. A time from the
// future counts as now.
func (h *History) Erase(list ...Erasure) (added []Erasure) { return h.erase(list, false) }

// RestoreErasures is like Erase, for erasures that the archive has kept.
func (h *History) RestoreErasures(list []Erasure) { h.erase(list, true) }

func (h *History) erase(list []Erasure, isRestored bool) (added []Erasure) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := time.Now().UTC()
	for _, e := range list {
		if e.Time.After(now) {
			e.Time = now
		}
		if !isRestored {
			e.serial = h.numForgettings + 1
		}
		a := h.erasures[e.Account]
		if a == nil {
			a = &accountErasures{latest: make(map[uint64]time.Time)}
		}
		if a.add(e) {
			added = append(added, e)
			h.erasures[e.Account], h.isUnswept = a, true
			if e.Time.After(h.lastErasureAt) {
				h.lastErasureAt = e.Time
			}
			h.numForgettings++
		}
	}
	if len(added) == 0 {
		return nil
	}
	h.archive.remove(h.isErasedLocked)
	if time.Since(h.sweptAt) > minSweepPause {
		h.sweepLocked()
	}
	if h.archive.archive != nil {
		h.archive.archive.Notify()
	}
	return added
}

// sweepLocked removes the erased items from the memory. It must precede each read of them.
func (h *History) sweepLocked() {
	if !h.isUnswept {
		return
	}
	for _, a := range slices.Clone(h.fullest) { // any account may have the result of a watch
		h.removeItemsLocked(a.name, h.isErasedLocked)
	}
	h.isUnswept, h.sweptAt = false, time.Now()
}

// AwaitWrites returns when the archive, if there is one, has stored the records and erasures so far, or after maxWait.
func (h *History) AwaitWrites(maxWait time.Duration) {
	h.mu.Lock()
	archive := h.archive.archive
	h.mu.Unlock()
	if archive != nil {
		archive.AwaitWrites(maxWait)
	}
}

// ListErasures returns the erasures that were added after an earlier call had returned mark. With the mark 0 it returns
// all, and for each account one that stands for those that were let go.
func (h *History) ListErasures(mark uint64) (list []Erasure, nextMark uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	nextMark = h.numForgettings + 1
	if mark == nextMark {
		return nil, mark
	}
	for account, a := range h.erasures {
		first := len(a.list)
		for first > 0 && a.list[first-1].serial >= mark {
			first--
		}
		if first == 0 && !a.horizon.IsZero() {
			list = append(list, Erasure{Account: account, Time: a.horizon})
		}
		list = append(list, a.list[first:]...)
	}
	return list, nextMark
}

// IsForgotten reports whether x is erased, or from before the end of its account's history.
func (h *History) IsForgotten(x *Item) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	end := h.ends[x.Account]
	hasEnded := !end.IsZero() && !x.Time.After(end)
	return hasEnded || h.isErasedLocked(x)
}

// NumForgettings returns a number that grows with each erasure and each end of a history.
func (h *History) NumForgettings() uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.numForgettings
}

// ListForgetfulAccounts returns the accounts for whose items IsForgotten can be true. It can also be true for
// the items of other accounts for which HasStreamEvent is.
func (h *History) ListForgetfulAccounts() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return sortedUnion(maps.Keys(h.erasures), maps.Keys(h.ends))
}
