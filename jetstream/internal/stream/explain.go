package stream

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/diagnosis"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/subjects"
)

// factsStepTime is how long one step of EachConsumerFacts may keep the stream from its messages. [I-3]
const factsStepTime = time.Millisecond

// EachConsumerFacts calls yield with the facts of each visible consumer whose name sorts after the given one, until yield returns
// false. It gathers them in steps, between which the stream works, and calls yield on the caller's goroutine. It returns
// ErrFollower or ErrStreamGone if this server does not serve the stream to the end. [I-11]
func (s *Stream) EachConsumerFacts(after string, isOperator bool, yield func(*diagnosis.Facts) bool) error {
	for isDone := false; !isDone; {
		var step []*diagnosis.Facts
		isLeader := false
		if err := s.Inspect(func() {
			if isLeader = s.IsLeader(); isLeader {
				step, isDone = s.gatherFacts(after, isOperator)
			}
		}); err != nil {
			return err
		}
		if !isLeader {
			return ErrFollower
		}
		for _, f := range step {
			if after = f.Consumer; !yield(f) {
				return nil
			}
		}
	}
	return nil
}

// gatherFacts is one step of EachConsumerFacts.
func (s *Stream) gatherFacts(after string, isOperator bool) (step []*diagnosis.Facts, isDone bool) {
	at, found := s.findVisibleConsumer(after)
	if found {
		at++
	}
	began := time.Now()
	for ; at < len(s.visibleConsumers) && (len(step) == 0 || time.Since(began) < factsStepTime); at++ {
		step = append(step, s.visibleConsumers[at].Facts(isOperator))
	}
	return step, at == len(s.visibleConsumers)
}

// OfflineConsumers returns the sorted file names of the consumers that could not be opened. Any goroutine may call it.
func (s *Stream) OfflineConsumers() []string {
	if names := s.offlineNames.Load(); names != nil {
		return slices.Clone(*names)
	}
	return nil
}

// ListSomeSubjects returns at most limit of the subjects that have messages. Call it on another goroutine than the stream's.
func (s *Stream) ListSomeSubjects(limit int) (list []string) {
	page := subjects.NewPage(">", 0, limit)
	for isDone := false; !isDone; {
		isDone = s.Messages.ReadSubjectPage(page)
	}
	for _, c := range page.Subjects {
		list = append(list, c.Subject)
	}
	return list
}

// ListNewestSubjects returns the distinct subjects of the messages at the n sequences that end with lastSeq. It reads from the newest
// on, and stops after maxBytes. Call it on another goroutine than the stream's.
func (s *Stream) ListNewestSubjects(lastSeq, n uint64, maxBytes int) (list []string) {
	var m store.Record
	for i := uint64(0); i < min(n, lastSeq) && maxBytes > 0; i++ {
		if s.Messages.Load(lastSeq-i, &m) == nil {
			list, maxBytes = append(list, string(m.Subject)), maxBytes-len(m.Header)-len(m.Payload)
		}
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// EnqueueNotice passes a notice to the named consumer, if this server leads the stream. Any goroutine may call it.
func (s *Stream) EnqueueNotice(consumer string, n *core.ConsumerNotice) {
	s.Enqueue(func() {
		if c := s.consumers[consumer]; c != nil {
			c.HandleNotice(n)
		}
	})
}
