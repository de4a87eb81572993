package timeline

import (
	"cmp"
	"slices"
	"time"
)

// placement puts the times of all messages of a picture on one scale, which begins with the first publish. Within a
// stream, the differences between times are exact. Between servers, only the order of cause and effect is certain.
type placement struct {
	published map[*Message]time.Duration
	stored    map[*Stored]time.Duration
	// known is up to when the fate of a stored message is known.
	known map[*Stored]time.Duration
	// isSkewed is set if an effect seemed to come before its cause.
	isSkewed bool
}

func place(messages []*Message) *placement {
	p := &placement{published: make(map[*Message]time.Duration), stored: make(map[*Stored]time.Duration), known: make(map[*Stored]time.Duration)}
	for _, m := range messages {
		p.placeMessage(m, between(messages[0].Published, m.Published))
	}
	return p
}

func (p *placement) placeMessage(m *Message, at time.Duration) {
	p.published[m] = at
	for _, s := range m.Stored {
		p.placeStored(s, at+s.After, at+min(m.Age, maxDuration))
	}
	for _, effect := range m.Effects {
		p.placeMessage(effect, at+p.measureAcross(m.Published, effect.Published))
	}
}

func (p *placement) placeStored(s *Stored, at, now time.Duration) {
	p.stored[s] = at
	known := max(at, now)
	if !s.Unfollowed.IsZero() {
		known = p.at(s, s.Unfollowed)
	}
	for _, c := range s.Consumers {
		if last := c.lastAttempt(); last != nil {
			known = max(known, p.at(s, last.Start), p.at(s, last.Ended))
		}
	}
	p.known[s] = known
	for _, c := range s.Copies {
		p.placeStored(c, min(at+p.measureAcross(s.Time, c.Time), maxDuration), now)
	}
}

// measureAcross returns the time between a cause and its effect, which may be on two servers.
func (p *placement) measureAcross(cause, effect time.Time) time.Duration {
	p.isSkewed = p.isSkewed || (!effect.IsZero() && effect.Before(cause))
	return between(cause, effect)
}

// at returns the place of a time of the stream that has s.
func (p *placement) at(s *Stored, t time.Time) time.Duration { return p.stored[s] + between(s.Time, t) }

// between returns the time from one moment to a later one, or 0 if one is unknown or the order is wrong.
func between(from, to time.Time) time.Duration {
	if from.IsZero() || to.IsZero() {
		return 0
	}
	return max(0, min(maxDuration, to.Sub(from)))
}

// sortConsumers returns the consumers of s with the worst first, and then the slowest.
func sortConsumers(s *Stored) []*Consumer {
	return slices.SortedStableFunc(slices.Values(s.Consumers), func(a, b *Consumer) int {
		return cmp.Or(cmp.Compare(a.State, b.State), b.settledAt().Compare(a.settledAt()), cmp.Compare(a.Name, b.Name))
	})
}
