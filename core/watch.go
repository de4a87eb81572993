package core

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/pubsub/watch"
)

// WatchConfig configures a watch: the messages to trace, and the destinations of the results.
type WatchConfig struct {
	watch.Spec
	// Dest is the subject, in the system account, on which each watch.Result is published.
	Dest string
	// Export, if not nil, is called with each result. It must neither block nor modify the result. A watch without
	// Export is idle while Dest has no subscriber.
	Export func(*watch.Result)
}

// Watch traces the matching messages that enter at this server from clients and leafnodes, or that its streams republish. [D-20]
type Watch struct {
	// Immutable after construction.
	broker         *Broker
	config         WatchConfig
	dest           []byte
	prefix, suffix string // the subject before its first wildcard, and after its last
	infix          string // the text after the token with the first wildcard, up to the next wildcard
	// responseTimeout is how long a request waits for its response, or 0 if the watch does not follow responses.
	responseTimeout time.Duration
	// These are set in an alias, which only selects messages for the original watch; see watch_alias.go.
	original   *Watch
	accepts    func(subj []byte) bool
	derivation string

	hasEnded bool // guarded by followedRequests.mu; see End
	// streamSources has the exporters' subjects that the watched account imports as the watched subject. Guarded by Broker.mu.
	streamSources map[*Account][]watchedSubject

	// Guarded by mu.
	mu          sync.Mutex
	windowEnd   time.Time // end of the second in which results are counted against the rate
	used        int       // number of results in that second
	unconfirmed int       // number of those results whose outcome is unknown
	stats       watch.Stats
}

func newWatch(b *Broker, cfg WatchConfig) *Watch {
	w := &Watch{broker: b, config: cfg, dest: []byte(cfg.Dest), prefix: cfg.Subject, suffix: cfg.Subject}
	if i := strings.IndexAny(cfg.Subject, "*>"); i >= 0 {
		w.prefix, w.suffix = cfg.Subject[:i], cfg.Subject[strings.LastIndexAny(cfg.Subject, "*>")+1:]
		_, w.infix, _ = strings.Cut(cfg.Subject[i:], ".")
		if end := strings.IndexAny(w.infix, "*>"); end >= 0 {
			w.infix = w.infix[:end]
		}
	}
	return w
}

// StartWatch starts a watch. cfg must be valid, but its account need not exist yet.
func (b *Broker) StartWatch(cfg WatchConfig) *Watch {
	w := newWatch(b, cfg)
	w.responseTimeout = cmp.Or(cfg.ResponseTimeout, watch.DefaultResponseTimeout)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.watches = append(b.watches, w)
	b.updateAllWatchesLocked()
	return w
}

// End is like Stop, and also forgets the watch's requests that await their response. They stay pending in its Stats. [I-43]
func (w *Watch) End() {
	w.Stop()
	w.broker.requests.forgetWatch(w)
}

// Stop makes the watch match no more messages. Results may still be published for messages that were matched earlier.
func (w *Watch) Stop() {
	b := w.broker
	b.mu.Lock()
	defer b.mu.Unlock()
	b.watches = slices.DeleteFunc(b.watches, func(other *Watch) bool { return other == w })
	b.updateAllWatchesLocked()
}

// updateAccountWatchesLocked updates the list of watches of acc.
func (b *Broker) updateAccountWatchesLocked(acc *Account, known exporterSubjects) {
	var list []*Watch
	for _, w := range b.watches {
		list = w.appendWithAliases(list, acc, known)
	}
	b.watchVersion++
	switch {
	case b.sandbox != nil:
		// The sandbox records every message, so use the tables of a watch that rules out no subject.
		set := newWatchSet([]*Watch{{}}, b.watchVersion)
		set.list = list
		acc.watches.Store(set)
	case len(list) == 0:
		acc.watches.Store(nil)
	default:
		acc.watches.Store(newWatchSet(list, b.watchVersion))
	}
}

// watchSet holds the watches of an account. It is immutable.
type watchSet struct {
	list    []*Watch
	version uint64 // higher than that of every earlier set
	// Bit i%32 of first[b] is set if list[i] may match a subject whose first byte is b. Likewise, inner is for the byte
	// at innerIndex, and last is for the final byte.
	first, inner, last [256]uint32
	// innerIndex is the position of the last character of the watches' shortest literal prefix, such as the "u" of
	// "orders.eu.>". Related subjects begin alike, and tend to differ there.
	innerIndex uint
}

func newWatchSet(list []*Watch, version uint64) *watchSet {
	shortest := slices.MinFunc(list, func(a, b *Watch) int { return len(a.prefix) - len(b.prefix) }).prefix
	s := &watchSet{list: list, version: version, innerIndex: uint(max(len(strings.TrimSuffix(shortest, "."))-1, 0))}
	for i, w := range list {
		for b := range s.first {
			if w.prefix == "" || int(w.prefix[0]) == b {
				s.first[b] |= 1 << (i % 32)
			}
			if w.prefix == "" || int(w.prefix[s.innerIndex]) == b {
				s.inner[b] |= 1 << (i % 32)
			}
			if w.suffix == "" || int(w.suffix[len(w.suffix)-1]) == b {
				s.last[b] |= 1 << (i % 32)
			}
		}
	}
	return s
}

// Stats returns the watch's counts so far.
func (w *Watch) Stats() watch.Stats {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.stats
}

// SetSharesSystemAccountFunc sets the function that reports whether a server shares this server's system account. A watch follows
// a message over a leafnode connection only to such a server. [D-22]
func (b *Broker) SetSharesSystemAccountFunc(isMember func(serverID string) bool) {
	b.isSystemMember.Store(&isMember)
}

// MayBeWatched reports whether a watch of the account could match subj, in which case Conn.RecordIfWatched must see the
// message. It is inlined, and costs the same for any number of watches. [D-25]
func (a *Account) MayBeWatched(subj []byte) bool {
	s := a.watches.Load()
	return s != nil && s.innerIndex < uint(len(subj)) && s.first[subj[0]]&s.inner[subj[s.innerIndex]]&s.last[subj[len(subj)-1]] != 0
}

// mayMatch rules out most subjects at a fraction of the cost of matches. [D-25]
func (w *Watch) mayMatch(subj []byte) bool {
	start := len(subj) - len(w.suffix)
	return (w.suffix == "" || (start >= 0 && string(subj[start:]) == w.suffix)) && (w.prefix == "" || subject.HasPrefix(subj, w.prefix))
}

// mayHaveInfix is a quick check for patterns such as "*.eu.>", for which mayMatch rules out nothing. It compares the
// first and the last byte of w.infix, which must not be empty.
func (w *Watch) mayHaveInfix(subj []byte) bool {
	last := len(w.infix)
	for i := len(w.prefix); i+last < len(subj); i++ {
		if subj[i] == subject.Separator {
			return subj[i+1] == w.infix[0] && subj[i+last] == w.infix[last-1]
		}
	}
	return false
}

// matches reports whether the watch selects a message that c has sent to subj.
func (w *Watch) matches(c *Conn, subj []byte) bool {
	cfg := &w.config
	if !isClientOrLeafnode(c.Kind()) || (cfg.Client != "" && cfg.Client != c.Name()) {
		return false
	}
	g := c.Grant()
	// Other servers send their reports and results on these subjects. Watching such a message would produce another
	// report, in an endless loop.
	if g.Account.IsSystem() && c.Kind().IsLeafnode() && subject.HasPrefix(subj, "$SYS.TRACE.") {
		return false
	}
	return (cfg.User == "" || cfg.User == g.User || cfg.User == g.UserName) && w.matchesSubject(subj)
}

func (w *Watch) matchesSubject(subj []byte) bool {
	return watchedSubject{pattern: w.config.Subject, accepts: w.accepts}.matches(subj)
}

// shouldTrace reports whether to trace a matching message. A watch with a filter (Spec.Failed or Spec.Slower) does
// not count the message against its rate here, but in shouldPublish, when the outcome is known. [D-23]
func (w *Watch) shouldTrace(now time.Time) bool {
	acc := w.broker.systemAccount.Load()
	hasReceiver := w.config.Export != nil || (acc != nil && acc.HasInterest(w.dest))
	w.mu.Lock()
	defer w.mu.Unlock()
	if !hasReceiver || w.isRateLimitedLocked(now) {
		w.stats.Skipped++
		return false
	}
	if !w.hasFilter() {
		w.used++
	}
	w.stats.Pending++
	return true
}

// shouldPublish reports whether to publish the result of a traced message, and counts the message in the watch's
// Stats. partial is set if a limit ended the trace before the message reached all its receivers.
func (w *Watch) shouldPublish(r *watch.Result, partial bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stats.Pending--
	isTooFast := w.config.Slower > 0 && !r.MayBeSlowerThan(w.config.Slower)
	switch discard := (w.config.Failed && !r.Failed) || isTooFast; {
	case discard && !partial:
		w.stats.Filtered++
	case discard || (w.hasFilter() && !w.allowByRateLimitLocked(r)):
		w.stats.Skipped++
	default:
		w.stats.Reported++
		return true
	}
	return false
}

func (w *Watch) hasFilter() bool { return w.config.Failed || w.config.Slower > 0 }

// isRateLimitedLocked reports whether the watch has used up its rate for the current second.
func (w *Watch) isRateLimitedLocked(now time.Time) bool {
	if !now.Before(w.windowEnd) {
		w.windowEnd, w.used, w.unconfirmed = now.Add(time.Second), 0, 0
	}
	return w.used >= w.config.Rate
}

// allowByRateLimitLocked counts r against the rate, or returns false if the rate does not allow r. Unconfirmed results may use
// only half of the rate: one slow server causes many of them, and they must not crowd out the certain losses.
func (w *Watch) allowByRateLimitLocked(r *watch.Result) bool {
	if w.isRateLimitedLocked(time.Now()) {
		return false
	}
	if r.IsOutcomeUnknown() {
		if 2*w.unconfirmed >= w.config.Rate {
			return false
		}
		w.unconfirmed++
	}
	w.used++
	return true
}

// countBurstAsSkipped counts the messages of the current burst (consecutive messages to one subject) as skipped by the
// watches that match them. A traced message never starts a burst, so these watches have already skipped the burst's
// first message. Skipping the rest in one step keeps a busy subject fast.
func (p *Publisher) countBurstAsSkipped(watches []*Watch) {
	var last *Watch
	for _, w := range watches {
		if w.originalOrSelf() != last && w.matches(p.conn, p.burst.subject) {
			last = w.originalOrSelf()
			last.mu.Lock()
			last.stats.Skipped += p.burst.repeatCount
			last.mu.Unlock()
		}
	}
}
