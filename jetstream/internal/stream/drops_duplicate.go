package stream

import (
	"bytes"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
)

// A comparison reads from the disk on the stream's goroutine, so a storm of duplicates must not cause one each.
const (
	maxComparisonsPerSecond   = 100
	maxComparedBytesPerSecond = 8 << 20
	// comparisonBurst is how much of these rates may be used at once.
	comparisonBurst = int64(time.Second)
	// maxComparisonDebt is more than the largest message costs. Beyond it, the clock was set back.
	maxComparisonDebt = int64(time.Minute)
)

// comparisonBudget limits the comparisons of duplicates with their originals. Times are in Unix nanoseconds.
type comparisonBudget struct{ repaidAt int64 }

func (b *comparisonBudget) isSpent(now int64) bool {
	if b.repaidAt < now || b.repaidAt > now+maxComparisonDebt {
		b.repaidAt = now
	}
	return b.repaidAt >= now+comparisonBurst
}

func (b *comparisonBudget) spend(numBytes int) {
	b.repaidAt += max(int64(time.Second)/maxComparisonsPerSecond, int64(numBytes)*int64(time.Second)/maxComparedBytesPerSecond)
}

// compareWithOriginal returns the detail for the record of the duplicate m, which tells a retry from another message with the
// same id. [I-1] [I-30]
func (s *Stream) compareWithOriginal(m *droppedMessage) string {
	if s.comparisons.isSpent(s.clock.Now()) {
		return drops.DuplicateNotCompared
	}
	var original store.Record
	switch err := s.Messages.Load(m.seq, &original); {
	case store.ReadFailure(err) != nil:
		s.comparisons.spend(maxComparedBytesPerSecond) // the store may have waited for another replica
		return drops.DuplicateUnreadable
	case err != nil:
		return drops.DuplicateOriginalGone
	}
	s.comparisons.spend(len(original.Subject) + len(original.Header) + len(original.Payload))
	sent, stored := m.payload, original.Payload
	if s.Config().AllowMsgCounter { // the stored payload is the total
		sent, stored = protocol.HeaderValue(m.header, "Nats-Incr"), protocol.HeaderValue(original.Header, "Nats-Incr")
	}
	switch {
	case !bytes.Equal(m.subject, original.Subject):
		return drops.DuplicateOtherSubject
	case !bytes.Equal(sent, stored):
		return drops.DuplicateOtherPayload
	}
	return drops.DuplicateSame
}
