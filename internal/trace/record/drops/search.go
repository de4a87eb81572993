package drops

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// The number of records that a Query returns by default, and at most.
const (
	DefaultLimit = 100
	MaxLimit     = 1000
)

// maxLead is how far ahead of the clock an item may be, and still count as the newest.
const maxLead = time.Minute

// Normalize checks q, and brings its fields into the form that Matches and Search need.
func (q *Query) Normalize() error {
	switch {
	case q.Subject != "" && (len(q.Subject) > MaxSubjectBytes || !subject.Valid(q.Subject)):
		return fmt.Errorf("%.64q is not a valid subject", q.Subject)
	case q.TraceID != "" && (len(q.TraceID) != 32 || strings.Trim(q.TraceID, "0123456789abcdefABCDEF") != ""):
		return fmt.Errorf("a trace id has 32 hexadecimal digits, unlike %.64q", q.TraceID)
	case len(q.Stream) > MaxSubjectBytes || len(q.Domain) > MaxSubjectBytes || len(q.Reason) > maxNameBytes:
		return errors.New("the name of the stream, domain or reason is too long")
	case q.Seq != 0 && q.Stream == "":
		return errors.New("a sequence needs a stream")
	case q.Absence && !subject.ValidLiteral(q.Subject):
		return errors.New("absence needs a subject without wildcards")
	case q.Limit < 0:
		return errors.New("the limit cannot be negative")
	}
	if isShortened := len(q.ID) <= maxIDBytes && strings.Contains(q.ID, digestMark); !isShortened {
		q.ID = ShortID(q.ID)
	}
	q.TraceID, q.Limit = strings.ToLower(q.TraceID), min(cmp.Or(q.Limit, DefaultLimit), MaxLimit)
	return nil
}

// Matches reports whether the normalized query q selects x.
func (q *Query) Matches(x *Entry) bool {
	if q.Reason != x.Reason && (q.Reason != "" || x.isSummary() || x.Reason == Retried.String()) {
		return false
	}
	matchesIDs := (q.ID == "" || q.ID == x.ID) && (q.TraceID == "" || q.TraceID == x.TraceID)
	matchesPosition := (q.Stream == "" || q.Stream == x.Stream) && (q.Seq == 0 || x.Overlaps(cmp.Or(q.FirstSeq, q.Seq), q.Seq))
	if !matchesIDs || !matchesPosition {
		return false
	}
	if x.Time.Before(q.Since) || (!q.Until.IsZero() && x.Time.After(q.Until)) {
		return false
	}
	return q.Subject == "" || q.matchesSubject(x.Subject) || q.matchesSubject(x.StoredSubject) || q.matchesSubject(x.OriginalSubject())
}

func (q *Query) matchesSubject(s string) bool { return s != "" && subject.Matches(s, q.Subject) }

// Search is a search of one server's history, in memory and on disk.
type Search struct {
	Query               // normalized
	Accounts   []string // none selects all
	Watched    bool     // it is for the results of standing watches instead of drops
	WithCopies bool     // it is also for the records of other servers; see KeepCopy
	Deadline   time.Time
	// IsWithoutStreams is set if the server has no JetStream. Its start then cuts no history, because it may as well
	// be new, and it had no stream's records.
	IsWithoutStreams bool
	// IsVisible, if not nil, decides which matching records count. It applies before the limit. [I-3]
	IsVisible func(Entry) bool
}

func (s *Search) matches(x *Item) bool {
	isWantedKind := x.LeftOut == nil && s.Watched == (x.Result != nil) && (s.WithCopies || !x.isCopy())
	if !isWantedKind || (len(s.Accounts) > 0 && !slices.Contains(s.Accounts, x.Account)) {
		return false
	}
	return s.Matches(&x.Entry) && (s.IsVisible == nil || s.IsVisible(x.Entry))
}

// Found is the result of a Search.
type Found struct {
	Items []*Item `json:"items"`          // the newest first
	More  bool    `json:"more,omitempty"` // further items match
	Reach
	// Subscriber answers a query with Absence.
	Subscriber *Subscriber `json:"subscriber,omitempty"`
}

// Search returns the newest items that match s. It may read the disk until the deadline.
func (h *History) Search(s Search) Found {
	h.mu.Lock()
	archive, expiry := h.archive.archive, h.expiryLocked()
	var evictedUpTo time.Time
	if len(s.Accounts) == 1 {
		evictedUpTo = h.evictedUpTo[s.Accounts[0]]
		if a := h.erasures[s.Accounts[0]]; a != nil && a.horizon.After(evictedUpTo) {
			evictedUpTo = a.horizon
		}
	}
	h.mu.Unlock()
	if s.Since.Before(expiry) {
		s.Since = expiry
	}
	f := Found{Items: []*Item{}, Reach: Reach{Since: h.started}}
	for _, x := range h.Items(s.Accounts...) {
		if s.matches(x) {
			f.Items = append(f.Items, x)
		}
	}
	if archive != nil {
		n, copied := 0, make(map[[2]int64]bool)
		f.Reach = archive.Scan(&s, func(x *Item, isCopy bool) bool {
			if !s.matches(x) || h.IsForgotten(x) {
				return n <= s.Limit
			}
			switch key := [2]int64{x.Time.UnixNano(), int64(x.Serial)}; {
			case x.LostIf != "": // all but one are removed below
				f.Items = append(f.Items, x)
			case !isCopy:
				f.Items, n = append(f.Items, x), n+1
			case !copied[key]: // newer items may follow, so it does not count
				f.Items, copied[key] = append(f.Items, x), true
			}
			return n <= s.Limit
		})
	}
	// A history on an empty disk looks like that of a new server, but may follow one that is lost.
	f.IsCut = f.IsCut || !s.IsWithoutStreams
	if f.Since.Before(expiry) {
		f.Since, f.IsCut = expiry, true
	}
	if len(s.Accounts) == 1 && f.Since.Before(h.EndOf(s.Accounts[0])) {
		f.Since = h.EndOf(s.Accounts[0])
	}
	if f.Since.Before(h.started) && s.Since.Before(h.started) {
		f.Restarted = h.started.UTC()
	}
	if f.Since.Before(evictedUpTo) {
		f.Since, f.IsCut = evictedUpTo, true
	}
	f.Items = sortAndCompact(f.Items)
	if s.Reason == Unlisted.String() {
		f.Items = keepNewestUnlisted(f.Items)
	}
	f.More = len(f.Items) > s.Limit
	f.Items = f.Items[:min(len(f.Items), s.Limit)]
	f.Since = f.Since.UTC()
	return f
}

// sortAndCompact returns the items with the newest first. One that was in memory and on disk, or there twice, is
// returned once.
func sortAndCompact(items []*Item) []*Item {
	sortNewestFirst(items)
	return slices.CompactFunc(items, func(a, b *Item) bool { return compareNewestFirst(a, b) == 0 })
}

// sortNewestFirst sorts items by their time. Those from the future were kept while the clock was ahead. They come last,
// or they would hide all that has happened since.
func sortNewestFirst(items []*Item) {
	slices.SortFunc(items, compareNewestFirst)
	now := time.Now()
	if i := slices.IndexFunc(items, func(x *Item) bool { return x.Time.Sub(now) < maxLead }); i > 0 {
		copy(items, slices.Concat(items[i:], items[:i]))
	}
}

func compareNewestFirst(a, b *Item) int {
	return cmp.Or(b.Time.Compare(a.Time), cmp.Compare(b.Serial, a.Serial))
}
