package meter

import (
	"math/rand/v2"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
)

const (
	// exactPerSecond is how many subjects a connection has folded each second before it is sampled. It leaves room for
	// a client that sends 1,000 messages a second unevenly.
	exactPerSecond = 2000
	// maxMeanGap is the average number of messages between two samples of a very fast client.
	maxMeanGap = 256
)

// Sampler chooses the messages of a fast client whose subjects are folded. The messages up to the next sample are
// counted in the flow of the last one, so the totals stay exact. The gaps are random, because a fixed one would always
// meet the same subject of a client that takes turns.
type Sampler struct {
	// Dropped messages have samples of their own, so that they do not count against a subject that has subscribers.
	delivered, dropped gap

	secondEnd  mono.Time
	numSamples int // in this second
}

// gap has the messages that follow a sample.
type gap struct {
	left       int // until the next sample
	msgs, size int // not yet added to the flow
	flow       *Flow
}

func (s *Sampler) gap(isDropped bool) *gap {
	if isDropped {
		return &s.dropped
	}
	return &s.delivered
}

// Skip counts a message, unless it is the next sample. It then returns false, and the caller has to call Sample.
func (s *Sampler) Skip(size int, isDropped bool, now mono.Time) bool {
	g := s.gap(isDropped)
	if g.left == 0 || now >= s.secondEnd {
		return false
	}
	g.left--
	g.msgs++
	g.size += size
	return true
}

// Sample makes f the flow of the next gap. The caller calls Commit first, and counts the sample itself.
func (s *Sampler) Sample(f *Flow, isDropped bool, now mono.Time) {
	if now >= s.secondEnd {
		*s = Sampler{secondEnd: now.Add(time.Second)}
	}
	s.numSamples++
	// The gaps grow slowly, so that a client that is just above the limit still has many samples.
	if mean := min((s.numSamples-exactPerSecond)/2, maxMeanGap); mean > 0 {
		*s.gap(isDropped) = gap{left: rand.IntN(2*mean + 1), flow: f}
	}
}

// IsPending reports whether Commit has anything to do.
func (s *Sampler) IsPending() bool { return s.delivered.msgs+s.dropped.msgs > 0 }

// Commit adds the skipped messages to their flows. The caller holds the lock of m, which is nil if it has been closed.
func (s *Sampler) Commit(m *Meter) {
	for _, g := range [...]*gap{&s.delivered, &s.dropped} {
		if g.msgs > 0 && g.flow.IsLive() {
			g.flow.Count(g.msgs, g.size)
			if g == &s.dropped {
				g.flow.CountDropped(g.msgs)
			}
			m.isSampled = true
		}
		g.msgs, g.size = 0, 0
	}
}
