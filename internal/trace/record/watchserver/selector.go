package watchserver

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/trace"
)

// selector holds the watches and aliases of one account. It is immutable, and implements core.Selector.
type selector struct {
	list []*Watch // a watch and its aliases are neighbors
}

// equal reports whether two selectors, which may be nil, select the same messages.
func (s *selector) equal(other *selector) bool {
	if s == nil || other == nil {
		return s == other
	}
	return slices.EqualFunc(s.list, other.list, func(x, y *Watch) bool {
		return x.original == y.original && x.config.Subject == y.config.Subject && x.derivation == y.derivation
	})
}

// Select implements core.Selector. Hot path: it allocates nothing for a message that is not selected. [D-25]
func (s *selector) Select(c *core.Conn, m *core.Msg) (matches bool) {
	var last *Watch
	for _, w := range s.list {
		isCandidate := (w.infix == "" || w.mayHaveInfix(m.Subject)) && w.mayMatch(m.Subject)
		if isCandidate && w.originalOrSelf() != last && w.matches(c, m.Subject) {
			last = w.originalOrSelf()
			last.record(c, m)
		}
	}
	return last != nil
}

// SelectRepublished implements core.Selector.
func (s *selector) SelectRepublished(p *core.Publisher, m *core.Msg, stream string) {
	var watches []*Watch
	var last *Watch
	for _, w := range s.list {
		takesAnySender := w.config.Client == "" && w.config.User == ""
		if w.originalOrSelf() != last && takesAnySender && w.matchesSubject(m.Subject) {
			last = w.originalOrSelf()
			if last.admitMsg(time.Now()) {
				watches = append(watches, last)
			}
		}
	}
	if len(watches) == 0 {
		return
	}
	watched := last.engine.follow(p.Observe(m, trace.Ingress{Kind: trace.JetStream, Name: stream}, ""))
	watched.watches, watched.result = watches, newResult(m)
	watched.result.Stream = stream
	for _, w := range watches {
		watched.askToFollow(w)
	}
}

// CountSkipped implements core.Selector. The watches that match the messages have skipped the one before them. Skipping
// the rest in one step keeps a busy subject fast.
func (s *selector) CountSkipped(c *core.Conn, subj []byte, n uint64) {
	var last *Watch
	for _, w := range s.list {
		if w.originalOrSelf() != last && w.matches(c, subj) {
			last = w.originalOrSelf()
			last.mu.Lock()
			last.stats.Skipped += n
			last.mu.Unlock()
		}
	}
}
