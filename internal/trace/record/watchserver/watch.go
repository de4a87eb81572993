package watchserver

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/pullmsg"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/protocol"
)

// Config configures a watch: the messages to trace, and the destinations of the results.
type Config struct {
	watch.Spec
	// Dest is the subject, in the system account, on which each watch.Result is published.
	Dest string
	// Export, if not nil, is called with each result. It must neither block nor modify the result. A watch without
	// Export is idle while Dest has no subscriber.
	Export func(*watch.Result)
	// LifeDest, if set, is the subject in the system account for the lifecycle events of the selected messages. They
	// are followed only while it has a subscriber, and never by a watch with a filter, which selects all of them.
	// [D-42]
	LifeDest string
}

// Watch traces the matching messages that enter at this server from clients and leafnodes, or that its streams
// republish. [D-20]
type Watch struct {
	// Immutable after construction.
	engine         *Engine
	config         Config
	dest           []byte
	prefix, suffix string // the subject before its first wildcard, and after its last
	infix          string // the text after the token with the first wildcard, up to the next wildcard
	// responseTimeout is how long a request waits for its response, or 0 if the watch does not follow responses.
	responseTimeout time.Duration
	// omitsAcks is set if the subject consists of wildcards alone, and so does not ask for acknowledgements and pulls.
	omitsAcks bool
	// These are set in an alias, which only selects messages for the original watch; see alias.go.
	original   *Watch
	accepts    func(subj []byte) bool
	derivation string

	hasEnded bool // guarded by openRequests.mu; see End
	// streamSources has the exporters' subjects that the watched account imports as the watched subject. Guarded by
	// Engine.mu.
	streamSources map[*core.Account][]watchedSubject

	// Guarded by mu.
	mu          sync.Mutex
	windowEnd   time.Time // end of the second in which results are counted against the rate
	used        int       // number of results in that second
	unconfirmed int       // number of those results whose outcome is unknown
	stats       watch.Stats
}

func newWatch(e *Engine, cfg Config) *Watch {
	w := &Watch{engine: e, config: cfg, dest: []byte(cfg.Dest)}
	w.omitsAcks = strings.Trim(cfg.Subject, "*.>") == ""
	w.prefix, w.suffix = subject.Affixes(cfg.Subject)
	if i := strings.IndexAny(cfg.Subject, "*>"); i >= 0 {
		_, w.infix, _ = strings.Cut(cfg.Subject[i:], ".")
		if end := strings.IndexAny(w.infix, "*>"); end >= 0 {
			w.infix = w.infix[:end]
		}
	}
	return w
}

// Start starts a watch. cfg must be valid, but its account need not exist yet.
func (e *Engine) Start(cfg Config) *Watch {
	w := newWatch(e, cfg)
	w.responseTimeout = cmp.Or(cfg.ResponseTimeout, watch.DefaultResponseTimeout)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.watches = append(e.watches, w)
	e.updateAllLocked()
	return w
}

// End is like Stop, and also forgets the watch's requests that await their response. They stay pending in its Stats.
// [I-43]
func (w *Watch) End() {
	w.Stop()
	w.engine.requests.forgetWatch(w)
}

// Stop makes the watch match no more messages. Results may still be published for messages that were matched earlier.
func (w *Watch) Stop() {
	e := w.engine
	e.mu.Lock()
	defer e.mu.Unlock()
	e.watches = slices.DeleteFunc(e.watches, func(other *Watch) bool { return other == w })
	e.updateAllLocked()
}

// Stats returns the watch's counts so far.
func (w *Watch) Stats() watch.Stats {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.stats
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
func (w *Watch) matches(c *core.Conn, subj []byte) bool {
	cfg := &w.config
	if !c.Kind().IsClient() && !c.Kind().IsLeafnode() {
		return false
	}
	if cfg.Client != "" && cfg.Client != c.Name() {
		return false
	}
	if w.originalOrSelf().omitsAcks && isAckOrPull(subj) {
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

// isAckOrPull reports whether a client sends on subj to get or to acknowledge the messages of a consumer. A pull may
// have the prefix of a JetStream domain or of an import. [D-39]
func isAckOrPull(subj []byte) bool {
	return subject.HasPrefix(subj, protocol.AckPrefix) || subject.HasPrefix(subj, "$JS.FC.") || bytes.Contains(subj, []byte("."+pullmsg.Operation))
}

func (w *Watch) matchesSubject(subj []byte) bool {
	return watchedSubject{pattern: w.config.Subject, accepts: w.accepts}.matches(subj)
}

// admitMsg reports whether to trace a matching message. A watch with a filter (Spec.Failed or Spec.Slower) does
// not count the message against its rate here, but in admitResult, when the outcome is known. [D-23]
func (w *Watch) admitMsg(now time.Time) bool {
	acc := w.engine.broker.SystemAccount()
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

// admitResult reports whether to publish the result of a traced message, and counts the message in the watch's
// Stats. partial is set if a limit ended the trace before the message reached all its receivers.
func (w *Watch) admitResult(r *watch.Result, partial bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stats.Pending--
	isTooFast := w.config.Slower > 0 && !r.MayBeSlowerThan(w.config.Slower)
	switch discard := w.discardsAsSuccess(r) || isTooFast; {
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

// discardsAsSuccess reports whether the watch wants only failures, and r is none. A watch that cannot learn which
// duplicates are other messages keeps them all.
func (w *Watch) discardsAsSuccess(r *watch.Result) bool {
	return w.config.Failed && !r.Failed && (w.takesLosses() || !r.MayBeRetry())
}

func (w *Watch) hasFilter() bool { return w.config.Failed || w.config.Slower > 0 }

// isRateLimitedLocked reports whether the watch has used up its rate for the current second.
func (w *Watch) isRateLimitedLocked(now time.Time) bool {
	if !now.Before(w.windowEnd) {
		w.windowEnd = now.Add(time.Second)
		w.used = 0
		w.unconfirmed = 0
	}
	return w.used >= w.config.Rate
}

// allowByRateLimitLocked counts r against the rate, or returns false if the rate does not allow r. Unconfirmed results
// may use only half of the rate: one slow server causes many of them, and they must not crowd out the certain losses.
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
