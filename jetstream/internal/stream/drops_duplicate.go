package stream

import (
	"bytes"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
)

// A comparison reads from the disk on the stream's goroutine, so a storm of duplicates must not cause one each.
const (
	maxComparisonsPerSecond   = 100
	maxComparedBytesPerSecond = 8 << 20
	// comparisonBurst is how much of these rates may be used at once.
	comparisonBurst = time.Second
)

// comparisonCost returns how much of these rates a comparison of numBytes uses.
func comparisonCost(numBytes int) time.Duration {
	return max(time.Second/maxComparisonsPerSecond, time.Duration(numBytes)*time.Second/maxComparedBytesPerSecond)
}

// compareWithOriginal returns how the duplicate m compares with the stored message that has its id. [I-1] [I-30]
func (s *Stream) compareWithOriginal(m *event.Drop) drops.Comparison {
	now := mono.Now()
	if s.comparisons.Level(now) >= comparisonBurst {
		return drops.DuplicateNotCompared
	}
	var original store.Record
	switch err := s.Messages.Load(m.Seq, &original); {
	case store.ReadFailure(err) != nil:
		s.comparisons.Add(now, comparisonBurst) // the store may have waited for another replica
		return drops.DuplicateUnreadable
	case err != nil:
		return drops.DuplicateOriginalGone
	}
	s.comparisons.Add(now, comparisonCost(len(original.Subject)+len(original.Header)+len(original.Payload)))
	sent, stored := m.Payload, original.Payload
	if s.Config().AllowMsgCounter { // the stored payload is the total
		sent, stored = protocol.HeaderValue(m.Header, "Nats-Incr"), protocol.HeaderValue(original.Header, "Nats-Incr")
	}
	switch {
	case !bytes.Equal(m.Subject, original.Subject):
		return drops.DuplicateOtherSubject
	case !bytes.Equal(sent, stored):
		return drops.DuplicateOtherPayload
	}
	return drops.DuplicateSame
}
