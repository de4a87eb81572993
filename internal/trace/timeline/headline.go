package timeline

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/trace"
)

// maxNames is the number of consumers or streams that one clause of a headline names.
const maxNames = 3

// Status is the state of a whole picture, or of one of its rows.
type Status string

// The statuses. Only Done is shown in green.
const (
	Done    Status = "done"    // every consumer that matches has handled the message
	Open    Status = "open"    // one has yet to
	Failed  Status = "failed"  // one never will
	Unknown Status = "unknown" // none is known to be open or to have failed, but not all is known
)

// Headline says what has become of the messages of a picture. Names stand between backquotes.
type Headline struct {
	Status Status
	// Text is a sentence, or "" if no stream has stored a message.
	Text string
	// Slowest is a sentence about the consumer that took longest to handle it, or "" if none stands out.
	Slowest string
	// Took is the time from the first publish until the last consumer had handled its message, or 0 if that is unknown.
	Took time.Duration

	// Consumers counts those that are known to match, and Handled those of them that have handled their message.
	Consumers, Handled int

	// IsFollowed is set if anything is known of what happened after the storing.
	IsFollowed bool

	slowest *Consumer
}

// Headline returns the headline of the message and its effects.
func (m *Message) Headline() Headline { return Summarize([]*Message{m}) }

// tally collects what a headline says.
type tally struct {
	streams, unlisted []string
	uncopied          map[State][]string
	unfollowed        string      // a clause
	untold            int         // consumers that are not listed
	isWaiting         bool        // for something that is still followed
	open              []*Consumer // all that have not handled their message
	finishes          []time.Duration
	slowestServer     string // of the stream of the slowest consumer
	isUntimed         bool   // it is unknown when some consumer handled it
}

// Summarize returns the headline of the messages and their effects.
func Summarize(messages []*Message) Headline {
	var h Headline
	t := tally{uncopied: make(map[State][]string)}
	p := place(messages)
	walkMessages(messages, func(m *Message) {
		walkStored(m.Stored, func(s *Stored) { t.addStored(&h, s, p) })
	})
	if len(t.streams) == 0 {
		return Headline{Status: Done}
	}
	if t.isUntimed {
		h.Took, h.slowest = 0, nil
	}
	if t.hasOutlier(h.slowest) {
		h.Slowest = describeSlowest(h.slowest, slices.Max(t.finishes), t.slowestServer)
	} else {
		h.slowest = nil
	}
	h.Status = t.judge()
	h.Text = strings.Join(t.listClauses(&h), "; ") + "."
	return h
}

func (t *tally) addStored(h *Headline, s *Stored, p *placement) {
	switch {
	case s.CopiedBy == "":
		t.streams = append(t.streams, s.Stream)
		if !s.ListsConsumers {
			t.unlisted = append(t.unlisted, s.Stream)
		}
	case s.CopyState != Handled:
		t.uncopied[s.CopyState] = append(t.uncopied[s.CopyState], cmp.Or(s.Stream, unnamedCopy))
		t.isWaiting = t.isWaiting || s.CopyState == Waiting
	}
	if isOpen := slices.ContainsFunc(s.Consumers, (*Consumer).isOpen); isOpen && s.Unfollowed.IsZero() {
		t.isWaiting = true
	} else if isOpen {
		t.unfollowed = "what happened after " + wording.SpacedLatency(p.known[s]) + " is unknown" + unfollowedTexts[s.UnfollowedBy]
	}
	h.IsFollowed = h.IsFollowed || s.ListsConsumers || len(s.Consumers)+len(s.Copies)+len(s.Marks) > 0
	t.untold += s.MoreConsumers
	h.Consumers += s.MoreConsumers
	for _, c := range sortConsumers(s) {
		h.Consumers++
		if c.State != Handled {
			t.open = append(t.open, c)
			continue
		}
		h.Handled++
		t.isUntimed = t.isUntimed || c.settledAt().IsZero() || s.Time.IsZero()
		at := p.at(s, c.settledAt())
		own := at - p.stored[s]                       // the consumer of an effect is not slow because its message came late
		if s.HasTimeOfOrigin && len(c.Attempts) > 0 { // nor is that of a mirror
			own = between(c.Attempts[0].Start, c.settledAt())
		}
		if len(t.finishes) == 0 || own > slices.Max(t.finishes) {
			h.slowest, t.slowestServer = c, s.Server
		}
		h.Took = max(h.Took, at)
		t.finishes = append(t.finishes, own)
	}
}

// hasOutlier reports whether the slowest consumer is worth naming: it needed several attempts, or twice the median
// time.
func (t *tally) hasOutlier(slowest *Consumer) bool {
	if slowest == nil || slowest.lastAttempt() == nil {
		return false
	}
	slices.Sort(t.finishes)
	n := len(t.finishes)
	return slowest.lastAttempt().Number > 1 || t.finishes[n-1] > 2*t.finishes[(n-1)/2]
}

func (t *tally) judge() Status {
	switch {
	case slices.ContainsFunc(t.open, func(c *Consumer) bool { return c.State <= Lost }), len(t.uncopied[Lost]) > 0:
		return Failed
	case t.isWaiting:
		return Open
	case len(t.open)+len(t.unlisted)+len(t.uncopied)+t.untold > 0:
		return Unknown
	}
	return Done
}

func (t *tally) listClauses(h *Headline) []string {
	first := fmt.Sprintf("Handled by %d of %s", h.Handled, wording.Count(h.Consumers, "consumer"))
	if h.Took > 0 {
		first += " in " + wording.SpacedLatency(h.Took)
	}
	clauses := append([]string{first}, describeOpen(t.open)...)
	switch {
	case h.Consumers == 0 && len(t.unlisted) > 0:
		clauses = []string{"Stored in " + listNames(t.streams), "what consumers did with it is unknown"}
	case h.Consumers == 0:
		clauses = []string{"Stored in " + listNames(t.streams), "no consumer matches it"}
	case len(t.unlisted) > 0:
		clauses = append(clauses, "whether other consumers of "+listNames(t.unlisted)+" match is unknown")
	}
	if t.untold > 0 {
		clauses = append(clauses, "what "+wording.Count(t.untold, "other")+" did is unknown")
	}
	if names := t.uncopied[Lost]; len(names) > 0 {
		clauses = append(clauses, "it will not be copied to "+listNames(names))
	}
	if names := t.uncopied[Waiting]; len(names) > 0 {
		clauses = append(clauses, "it is not yet copied to "+listNames(names))
	}
	if names := t.uncopied[Untold]; len(names) > 0 {
		clauses = append(clauses, "whether it was copied to "+listNames(names)+" is unknown")
	}
	if t.unfollowed != "" {
		clauses = append(clauses, t.unfollowed)
	}
	return clauses
}

// unnamedCopy stands for the name of a mirror or source that is not known.
const unnamedCopy = "(another stream)"

var unfollowedTexts = map[string]string{
	trace.FollowTimeLimit:    ", because it was followed no longer",
	trace.FollowMessageLimit: ", because too much was being followed",
	trace.FollowLeaderChange: ", because the stream's leader changed",
	trace.FollowStopped:      ", because the stream or its server stopped",
	trace.FollowLost:         ", because events are missing",
}

// predicate is what a headline says of one consumer, and of several.
type predicate struct{ one, many string }

// describeOpen returns a clause for each kind of consumer that has not handled its message, the worst first.
func describeOpen(open []*Consumer) (clauses []string) {
	slices.SortStableFunc(open, func(a, b *Consumer) int { return int(a.State - b.State) })
	var kinds []predicate
	groups := make(map[predicate][]*Consumer)
	for _, c := range open {
		kind := c.predicate()
		if groups[kind] == nil {
			kinds = append(kinds, kind)
		}
		groups[kind] = append(groups[kind], c)
	}
	for _, kind := range kinds {
		var names []string
		for _, c := range groups[kind] {
			names = append(names, c.Name)
		}
		if len(names) > 1 {
			clauses = append(clauses, listNames(names)+" "+kind.many)
			continue
		}
		clause := quote(names[0]) + " " + kind.one
		if client := groups[kind][0].responsibleClient().String(); client != "" {
			clause += " (client " + quote(client) + ")"
		}
		clauses = append(clauses, clause)
	}
	return clauses
}

func (c *Consumer) predicate() predicate {
	last := c.lastAttempt()
	switch {
	case c.State == GivenUp:
		return predicate{"has given it up", "have given it up"}
	case c.State == Terminated:
		return predicate{"has terminated it", "have terminated it"}
	case c.State == Lost:
		return predicate{"had not handled it when it was removed", "had not handled it when it was removed"}
	case c.State == Skipped:
		return predicate{"was deleted or moved past it", "were deleted or moved past it"}
	case c.State == Untold:
		return predicate{"may or may not have handled it", "may or may not have handled it"}
	case last != nil && c.State == Waiting && last.End == Refused:
		return predicate{"has refused it", "have refused it"}
	case last != nil && c.State == Waiting && last.End == TimedOut:
		return predicate{"has let it time out", "have let it time out"}
	case last != nil || c.State == Working:
		return predicate{"has not acknowledged it yet", "have not acknowledged it yet"}
	case c.IsPush || c.IsHeldBack:
		return predicate{"has not delivered it", "have not delivered it"}
	}
	return predicate{"has not pulled it", "have not pulled it"}
}

// describeSlowest names the slowest consumer, and says where most of its time went: to waiting, or to which client. The
// server is that of its stream.
func describeSlowest(c *Consumer, total time.Duration, server string) string {
	text := "The slowest was " + quote(c.Name)
	count := c.lastAttempt().Number
	if count > 1 {
		text += ", with " + wording.CountThousands(count, "attempt")
	}
	longest := findLongest(c.Attempts)
	rest, isComplete := total, uint64(len(c.Attempts)) == count
	for _, a := range c.Attempts {
		rest -= a.duration()
		isComplete = isComplete && !a.Start.IsZero() && !a.Ended.IsZero()
	}
	switch {
	case longest.duration() == 0, !isComplete && rest > longest.duration(): // an unknown attempt may have taken longer
		return text + "."
	case isComplete && rest > total/2:
		text += ": the message waited for " + wording.SpacedLatency(rest) + ", and "
	default:
		text += ": "
	}
	return text + longest.describeDuration(server) + "."
}

// describeDuration says how long the attempt took. The stream's server measures that, so a client is said to have had
// the message for so long only if no link lies between them.
func (a Attempt) describeDuration(server string) string {
	client, took := "its client", wording.SpacedLatency(a.duration())
	if name := a.Client.String(); name != "" {
		client = "client " + quote(name)
	}
	if a.End == TimedOut && a.LateEnd == "" { // how long the client had it is unknown
		return "an attempt with " + client + " timed out after " + took
	}
	if server != "" && a.Client.Server == server {
		return client + " had it for " + took
	}
	return "an attempt with " + client + " took " + took + ", including the way there and back"
}

// quote puts a name between backquotes.
func quote(name string) string {
	const maxRunes = 60
	return "`" + strings.ReplaceAll(wording.Truncate(name, maxRunes), "`", "'") + "`"
}

// listNames lists the first of the names, and counts the others.
func listNames(names []string) string {
	var quoted []string
	for _, name := range names[:min(len(names), maxNames)] {
		quoted = append(quoted, quote(name))
	}
	if more := len(names) - maxNames; more > 0 {
		quoted = append(quoted, fmt.Sprintf("%d more", more))
	}
	last := len(quoted) - 1
	if last == 0 {
		return quoted[0]
	}
	return strings.Join(quoted[:last], ", ") + " and " + quoted[last]
}
