package stream

import (
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/store/subjects"
	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/notice"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/store"
)

// factsStepTime is how long one step of EachConsumerFacts may keep the stream from its messages. [I-3]
const factsStepTime = time.Millisecond

// A work queue looks for the messages that no filter matches only up to these numbers, because it matches each subject
// on the stream's goroutine. [I-3]
const (
	maxClaimFilters  = 64
	maxClaimSubjects = 10_000
)

// EachConsumerFacts calls yield with the facts of each visible consumer whose name sorts after the given one, until
// yield returns false. It gathers them in steps, between which the stream works, and calls yield on the caller's
// goroutine. It returns ErrFollower or ErrStreamGone if this server does not serve the stream to the end. [I-11]
func (s *Stream) EachConsumerFacts(after string, asker disclosure.Asker, yield func(*diagnosis.Facts) bool) error {
	for isDone := false; !isDone; {
		var step []*diagnosis.Facts
		isLeader := false
		if err := s.Inspect(func() {
			isLeader = s.IsLeader()
			if isLeader {
				step, isDone = s.gatherFacts(after, asker)
			}
		}); err != nil {
			return err
		}
		if !isLeader {
			return ErrFollower
		}
		for _, f := range step {
			after = f.Consumer
			if !yield(f) {
				return nil
			}
		}
	}
	return nil
}

// gatherFacts is one step of EachConsumerFacts.
func (s *Stream) gatherFacts(after string, asker disclosure.Asker) (step []*diagnosis.Facts, isDone bool) {
	rest, began := searchedStream{s}.ConsumersAfter(after), time.Now()
	for len(step) < len(rest) && (len(step) == 0 || time.Since(began) < factsStepTime) {
		step = append(step, s.ConsumerFacts(rest[len(step)], asker))
	}
	return step, len(step) == len(rest)
}

// ConsumerFacts returns what is known about c. See Consumer.Facts. Call it on the stream's goroutine.
func (s *Stream) ConsumerFacts(c *consumer.Consumer, asker disclosure.Asker) *diagnosis.Facts {
	f := c.Facts(asker)
	f.HidesSubjects = !asker.SeesContent()
	f.Predecessor = s.findDeletion(c.Name(), asker)
	if s.mayCountClaims() {
		f.Stranded = c.CountStranded()
	}
	if s.remover.needsOnlyLatestValues(c.Name()) {
		f.Losses = slices.DeleteFunc(f.Losses, func(l diagnosis.Loss) bool {
			return l.Cause == api.RemovedByMaxMsgsPerSubject || l.Cause == api.RemovedByRollup
		})
	}
	return f
}

// Facts returns what is known about the stream itself. Call it on the stream's goroutine. [I-15]
func (s *Stream) Facts(asker disclosure.Asker) *diagnosis.StreamFacts {
	f := s.RefusalFacts(asker)
	if s.isForMQTT() {
		return f
	}
	if !f.IsFull() {
		f.Unclaimed = s.countUnclaimed()
	}
	if s.Config().Storage == api.MemoryStorage {
		f.Created, f.MemorySince = s.Created, s.SoleServerStart()
	}
	return f
}

// isForMQTT reports whether the stream is one in which the servers keep the state of MQTT.
func (s *Stream) isForMQTT() bool { return strings.HasPrefix(s.Name, "$MQTT_") }

// RefusalFacts returns the part of Facts that is about refused publishes. It is cheap enough to be polled.
func (s *Stream) RefusalFacts(asker disclosure.Asker) *diagnosis.StreamFacts {
	st := s.Messages.State()
	f := &diagnosis.StreamFacts{Name: s.Name, Now: clock.UnixTime(s.clock.Now()), LastSeq: st.LastSeq, Messages: st.Messages}
	if s.isForMQTT() { // their refusals are part of the protocol
		return f
	}
	cfg := s.Config()
	isBelowLimits := cfg.MaxBytes <= 0 && (cfg.MaxMsgs <= 0 || st.Messages < uint64(cfg.MaxMsgs))
	f.Refusals, f.HasRoom = slices.Clone(s.refusals), isBelowLimits || cfg.Discard != api.DiscardNew
	f.IsDrained = cfg.Retention != api.LimitsRetention && len(s.consumers) > 0
	f.AllowsSchedules = cfg.AllowMsgSchedules
	if f.IsFull() {
		f.Unclaimed = s.countUnclaimed()
	}
	for i := range f.Refusals {
		r := &f.Refusals[i]
		if !asker.SeesSenders() && r.Example.From != nil {
			r.IsRedacted = !asker.SeesContent() && r.Example.From.Kind == "Client"
			r.Example.From = nil
		}
		r.Example.From = asker.ShowParty(r.Example.From)
		if !asker.SeesContent() && r.Reason == drops.Duplicate { // the comparison would let the asker guess a payload
			r.Example.RemoveDetail()
			r.IsRedacted = true
		}
	}
	return f
}

// SoleServerStart returns when the stream's server started, or the zero time if the stream has several.
func (s *Stream) SoleServerStart() time.Time {
	if s.Config().Replicas > 1 {
		return time.Time{}
	}
	return s.Env.Started
}

// mayCountClaims reports whether the stream is a work queue in which each message is for one consumer and is removed
// when that has finished it, and whether it is small enough to match its subjects.
func (s *Stream) mayCountClaims() bool {
	return s.Config().Retention == api.WorkQueueRetention && len(s.consumers) <= maxClaimFilters && len(s.offlineReasons) == 0 &&
		!s.hasSourcingConsumers() && s.Messages.State().Subjects <= maxClaimSubjects
}

// countUnclaimed returns how many messages of a work queue with consumers match none of their filters, or 0 if that is
// too costly. A schedule is meant to wait for no consumer.
func (s *Stream) countUnclaimed() uint64 {
	if len(s.consumers) == 0 || !s.mayCountClaims() {
		return 0
	}
	var filters []string
	for _, c := range s.consumers {
		filters = append(filters, c.Filters()...)
	}
	if len(filters) > maxClaimFilters || slices.Contains(filters, ">") {
		return 0
	}
	st := s.Messages.State()
	claimed := s.Messages.NumPending(store.NewFilter(filters...), st.FirstSeq)
	for subj := range s.scheduler.bySubject {
		if !slices.ContainsFunc(filters, func(filter string) bool { return subject.Matches(subj, filter) }) {
			claimed += s.Messages.SubjectState(subj).Messages
		}
	}
	return st.Messages - min(st.Messages, claimed)
}

// SourceFacts returns what is known about the mirror or the sources. Call it on the stream's goroutine.
func (s *Stream) SourceFacts() (list []diagnosis.SourceFacts) {
	st := s.Messages.State()
	for _, src := range s.sources {
		f := diagnosis.SourceFacts{SourceInfo: src.Info(), IsMirror: src.IsMirror(), Config: src.Config(), Reach: src.Reach(), Heartbeat: src.Heartbeat()}
		f.IsEmpty = f.Seq == 0
		if f.IsMirror {
			f.IsEmpty = st.Messages == 0 && st.LastSeq == 0
		}
		f.FirstMissed, f.LastMissed = src.FindForeignSeqs()
		if src.IsBlocked() {
			f.Blockage, f.BlockedBy = s.sourceBlockage, s.sourceRefusal
			f.ErrorKind = s.sourceErrorKind
			f.IsBackPressure = f.BlockedBy != nil && drops.IsStreamFull(f.BlockedBy.Description) && s.Facts(disclosure.Operator()).MakesRoom()
		}
		list = append(list, f)
	}
	return list
}

// OfflineConsumers returns the sorted file names of the consumers that could not be opened. Any goroutine may call it.
func (s *Stream) OfflineConsumers() []string {
	if names := s.offlineNames.Load(); names != nil {
		return slices.Clone(*names)
	}
	return nil
}

// ListSomeSubjects returns at most limit of the subjects that have messages. Call it on another goroutine than the
// stream's.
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

// ListNewestSubjects returns the distinct subjects of the messages at the n sequences that end with lastSeq. It reads
// from the newest on, and stops after maxBytes. Call it on another goroutine than the stream's.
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
func (s *Stream) EnqueueNotice(consumer string, n *notice.Notice) {
	s.Enqueue(func() {
		if c := s.consumers[consumer]; c != nil {
			c.HandleNotice(n)
		}
	})
}
