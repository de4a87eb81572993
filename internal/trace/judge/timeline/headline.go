package timeline

import (
	"cmp"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/trace"
)

// Headline says what has become of the messages of a picture in their streams.
type Headline struct {
	*outcome.Verdict
	// Text is a sentence, or nil if no stream has stored a message.
	Text outcome.Phrase
	// Slowest is a sentence about the consumer that took longest to handle it, or nil if none stands out.
	Slowest outcome.Phrase
	// Took is the time from the first publish until the last consumer had handled its message, or 0 if that is unknown.
	Took time.Duration
	// IsFollowed is set if anything is known of what happened after the storing.
	IsFollowed bool

	slowest *Consumer
}

// Headline returns the headline of the message and its effects.
func (m *Message) Headline() Headline { return Summarize([]*Message{m}) }

// Summarize returns the headline of the messages and their effects.
func Summarize(messages []*Message) Headline {
	h := Headline{Verdict: outcome.Decide(outcome.Facts{Stored: ListFacts(messages)})}
	var t timing
	p := place(messages)
	walkMessages(messages, func(m *Message) {
		walkStored(m.Stored, func(s *Stored) {
			h.IsFollowed = h.IsFollowed || s.ListsConsumers || len(s.Consumers)+len(s.Copies)+len(s.Marks) > 0
			t.addStored(s, p)
		})
	})
	if !t.isUntimed {
		h.Took = t.took
		if t.hasOutlier() {
			h.slowest, h.Slowest = t.slowest, describeSlowest(t.slowest, slices.Max(t.finishes), t.slowestServer)
		}
	}
	h.Text = h.Verdict.Headline(h.Took)
	return h
}

// ListFacts returns what the verdict needs to know about the messages and their effects.
func ListFacts(messages []*Message) (list []outcome.Stored) {
	p := place(messages)
	walkMessages(messages, func(m *Message) {
		walkStored(m.Stored, func(s *Stored) { list = append(list, s.listFacts(p)) })
	})
	return list
}

// unnamedCopy stands for the name of a mirror or source that is not known.
const unnamedCopy = "(another stream)"

// removalCauses has the cause of each removal that does not name one.
var removalCauses = map[trace.LifeType]api.RemovalCause{
	trace.LifeExpire: api.RemovedByMaxAge, trace.LifeDelete: api.RemovedByDelete, trace.LifeFire: api.RemovedByFiring,
}

func (s *Stored) listFacts(p *placement) outcome.Stored {
	facts := outcome.Stored{
		Stream: s.Stream, Missing: outcome.Finding{Code: s.Missing, Name: cmp.Or(s.Stream, unnamedCopy), Detail: s.DiscardedBy},
		IsCopy: s.CopiedBy != "", HasCopies: len(s.Copies) > 0, IsWorkQueue: s.IsWorkQueue, IsDamaged: s.IsDamaged,
		IsSchedule: s.IsSchedule, HasEffect: s.HasEffect, ListsConsumers: s.ListsConsumers, MoreConsumers: s.MoreConsumers,
	}
	if mark := s.findRemoval(); mark != nil {
		facts.RemovedBy = cmp.Or(api.RemovalCause(mark.Detail), removalCauses[mark.Type], api.RemovedByUnknown)
	}
	for _, mark := range s.Marks {
		if mark.Type == trace.LifeRepublish && !mark.IsLast {
			facts.RepublishedOn = mark.Detail
		}
	}
	if !s.Unfollowed.IsZero() {
		facts.Unfollowed = &outcome.FollowEnd{After: p.known[s], Reason: s.UnfollowedBy}
	}
	for _, c := range sortConsumers(s) {
		facts.Consumers = append(facts.Consumers, outcome.Finding{Code: c.code(), Name: c.Name, Client: c.responsibleClient().String()})
	}
	return facts
}

// code returns the state, as far as the last attempt narrows that down.
func (c *Consumer) code() outcome.Code {
	if last := c.lastAttempt(); last != nil && last.End == outcome.NAK && c.State == outcome.Implied {
		return outcome.ImpliedAfterNAK
	}
	return c.State
}

// timing collects when the consumers were done.
type timing struct {
	finishes      []time.Duration // each since its message was stored
	took          time.Duration
	slowest       *Consumer
	slowestServer string // of its stream
	isUntimed     bool   // it is unknown when some consumer was done
}

func (t *timing) addStored(s *Stored, p *placement) {
	for _, c := range sortConsumers(s) {
		if !c.isDone() {
			continue
		}
		t.isUntimed = t.isUntimed || c.settledAt().IsZero() || s.Time.IsZero()
		at := p.at(s, c.settledAt())
		own := at - p.stored[s]                       // the consumer of an effect is not slow because its message came late
		if s.HasTimeOfOrigin && len(c.Attempts) > 0 { // nor is that of a mirror
			own = between(c.Attempts[0].Start, c.settledAt())
		}
		if len(t.finishes) == 0 || own > slices.Max(t.finishes) {
			t.slowest, t.slowestServer = c, s.Server
		}
		t.took = max(t.took, at)
		t.finishes = append(t.finishes, own)
	}
}

// hasOutlier reports whether the slowest consumer is worth naming: it needed several attempts, or twice the median
// time.
func (t *timing) hasOutlier() bool {
	if t.slowest == nil || t.slowest.lastAttempt() == nil {
		return false
	}
	slices.Sort(t.finishes)
	n := len(t.finishes)
	return t.slowest.lastAttempt().Number > 1 || t.finishes[n-1] > 2*t.finishes[(n-1)/2]
}

// describeSlowest names the slowest consumer, and says where most of its time went: to waiting, or to which client. The
// server is that of its stream.
func describeSlowest(c *Consumer, total time.Duration, server string) outcome.Phrase {
	text := outcome.Phrase{{Text: "The slowest was "}}.AddName(c.Name)
	count := c.lastAttempt().Number
	if count > 1 {
		text = text.Add(", with " + wording.CountThousands(count, "attempt"))
	}
	longest := findLongest(c.Attempts)
	rest, isComplete := total, uint64(len(c.Attempts)) == count
	for _, a := range c.Attempts {
		rest -= a.duration()
		isComplete = isComplete && !a.Start.IsZero() && !a.Ended.IsZero()
	}
	switch {
	case longest.duration() == 0, !isComplete && rest > longest.duration(): // an unknown attempt may have taken longer
		return text.Add(".")
	case isComplete && rest > total/2:
		text = text.Add(": the message waited for " + wording.Latency(rest) + ", and ")
	default:
		text = text.Add(": ")
	}
	return append(text, longest.describeDuration(server)...).Add(".")
}

// describeDuration says how long the attempt took. The stream's server measures that, so a client is said to have had
// the message for so long only if no link lies between them.
func (a Attempt) describeDuration(server string) outcome.Phrase {
	client, took := outcome.Phrase{{Text: "its client"}}, wording.Latency(a.duration())
	if name := a.Client.String(); name != "" {
		client = outcome.Phrase{{Text: "client "}}.AddName(name)
	}
	attempt := append(outcome.Phrase{{Text: "an attempt with "}}, client...)
	if a.End == outcome.TimedOut && a.LateEnd == 0 { // how long the client had it is unknown
		return attempt.Add(" timed out after " + took)
	}
	if server != "" && a.Client.Server == server {
		return client.Add(" had it for " + took)
	}
	return attempt.Add(" took " + took + ", including the way there and back")
}
