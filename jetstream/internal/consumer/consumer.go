package consumer

import (
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/memory"
)

// Consumer is a cursor over a stream. Its mutable fields are owned by the stream's goroutine.
type Consumer struct {
	// Immutable after construction.
	stream            Stream
	env               *Env
	name              string
	created           time.Time
	startSeq          uint64 // the first stream sequence that the consumer may deliver
	lastPerSubjectEnd uint64 // a last_per_subject consumer delivers every message after this sequence
	strandedUpTo      uint64 // see layout.ConsumerMeta.Stranded
	refilteredUpTo    uint64 // see layout.ConsumerMeta.Refiltered
	exclusiveSeq      uint64 // see layout.ConsumerMeta.Exclusive
	redirectedAt      int64  // see layout.ConsumerMeta.Redirected
	plainAddress      string // see Env.identifiers
	fullAddress       string

	cfg            *api.ConsumerConfig
	state          store.Consumer
	filter         *store.Filter
	recountKeys    []string             // see listRecountKeys
	subs           []*core.Subscription // the first is for plain ack subjects, if the consumer expects acknowledgements
	namesake       namesakeCache
	samplePercent  int           // percent of acknowledgements published as metrics
	sampleInterval time.Duration // see diagnosis.SampleInterval
	maxAckPending  int           // maximum number of unacknowledged deliveries, or 0 for no limit

	nextSeq            uint64 // the stream sequence at which the search for the next message starts
	isSearching        bool   // that search has used up its step
	lastPerSubjectSeqs lastSeqsPerSubject
	pending            pendingCount // cached number of undelivered messages
	lastRemovedSeq     uint64       // the message of the last UpdateAfterRemoval
	closed             bool
	stateInStore       bool // the state is in the stream's store even though mem_storage is set
	// oldMetaMayExist is set while an old metadata file may remain to be removed. That happens when an update moves the
	// metadata into or out of the directory for short-lived consumers.
	oldMetaMayExist bool

	// InRunQueue is set by the stream while the consumer is queued for a call of Deliver.
	InRunQueue bool

	unstoredMarks   *store.Marks // they count while the state has none
	storeMarksTimer clock.Timer
	markChange      store.MarkChange // reusable
	missedUpTo      uint64           // the last sequence that store.Marks.MissedFrom stands for

	redelivery redeliveryState
	retry      retryState
	pulls      pullQueue
	push       pushState
	replay     replayState
	backlog    backlogState
	lost       lostDeliveries

	// What the leader remembers in order to explain the consumer and its messages. [I-12]
	evidence   evidence
	activity   activity
	observer   event.Observer
	inboxes    []*inbox             // the most recently used one last
	filterSubs []*core.Subscription // see announceFilters
	incidents  *incidents           // nil until there is one

	lastDeliveryTime, lastAckTime time.Time   // times of the last delivery and ack; zero if there was none
	idleTimer                     clock.Timer // deletes the consumer after its inactive threshold
	hasExpired                    bool        // idleTimer is deleting the consumer
	lastUsed                      int64       // real time of last use, Unix nanoseconds
	pauseTimer                    clock.Timer // ends a pause
	readRetryTimer                clock.Timer // retries delivery after a failed read
	deferred                      deferredChanges
	record                        store.Record // the message that was loaded last
	subjectBuf, headerBuf         []byte       // reusable buffers for the ack subject and the header block
}

// Name returns the consumer's name.
func (c *Consumer) Name() string { return c.name }

// Config returns the consumer's current configuration, which the caller must not modify.
func (c *Consumer) Config() *api.ConsumerConfig { return c.cfg }

// State returns the consumer's delivery and acknowledgement state. It may be used only on the stream's goroutine.
func (c *Consumer) State() *store.ConsumerState { return c.state.State() }

// Filters returns the filter subjects, or ">" if there are none.
func (c *Consumer) Filters() []string { return filtersOrAll(c.cfg) }

// Created returns when the consumer was created.
func (c *Consumer) Created() time.Time { return c.created }

// Closed reports whether the consumer has been closed.
func (c *Consumer) Closed() bool { return c.closed }

// NextSeq returns the stream sequence that follows the last message which was delivered or skipped.
func (c *Consumer) NextSeq() uint64 { return max(c.state.State().Delivered.Stream+1, c.startSeq) }

// ResetToStoredState resets the consumer to its stored state after a commit was rolled back. Deliveries that
// were rolled back are repeated.
func (c *Consumer) ResetToStoredState() {
	c.resumeFromState()
	c.observer.BeginTerm(c.startSeq)
	c.storeMarks()
	c.evidence.progress = diagnosis.Progress{}
	c.redelivery.resumeAckWaits(c)
	c.stream.WakeConsumer(c)
}

// resumeFromState sets the consumer's in-memory position from its stored state.
func (c *Consumer) resumeFromState() {
	c.nextSeq = c.NextSeq()
	c.pending = pendingCount{}
	c.lastRemovedSeq = 0
	c.loadLastPerSubjectSeqs()
	c.retry.lastDeliveries = nil
	c.resumeRetries()
	if c.Marks().MissedFrom != 0 && c.missedUpTo == 0 {
		c.missedUpTo = c.env.Messages.State().LastSeq
	}
}

// openState opens the consumer's state in the stream's store or, for a volatile consumer, creates it in memory.
func (c *Consumer) openState() (err error) {
	if c.IsVolatile() {
		c.state = memory.NewConsumer(c.name)
		return nil
	}
	c.state, err = c.env.Messages.Consumer(c.name)
	return err
}

// configure makes cfg the consumer's configuration, and derives the filter and limits from it.
func (c *Consumer) configure(cfg *api.ConsumerConfig) error {
	sample, err := cfg.Sampling()
	if err != nil {
		return err
	}
	c.cfg = cfg
	c.samplePercent = sample
	c.maxAckPending = cfg.MaxAckPending
	c.sampleInterval = diagnosis.SampleInterval(cfg)
	if c.maxAckPending < 0 {
		// A consumer with unlimited max_ack_pending is still subject to the server's or account's limit.
		c.maxAckPending = c.env.MaxAckPending()
	}
	c.withdrawCount()
	c.filter, c.recountKeys = store.NewFilter(cfg.Filters()...), listRecountKeys(cfg.Filters())
	c.pending = pendingCount{}
	return nil
}

// filtersOrAll returns the filter subjects, or ">" if there are none.
func filtersOrAll(cfg *api.ConsumerConfig) []string {
	if f := cfg.Filters(); len(f) > 0 {
		return f
	}
	return []string{">"}
}

// PublishActionAdvisory publishes the advisory that the consumer was created or deleted. subjectToken goes into the
// advisory's subject, for example "DELETED". The action argument goes into its body, for example "delete".
func (c *Consumer) PublishActionAdvisory(subjectToken, action string) {
	c.stream.PublishAdvisory(events.AdvisoryPrefix+"CONSUMER."+subjectToken+"."+c.env.Stream+"."+c.name,
		"advisory.v1.consumer_action", func(ev events.Advisory) any {
			return &events.ConsumerAdvisory{Advisory: ev, Stream: c.env.Stream, Consumer: c.name, Action: action}
		})
}

// Info returns the consumer's configuration and state as the API reports them. [J-33]
func (c *Consumer) Info() *api.ConsumerInfo {
	st := c.state.State()
	now := c.env.Clock.WallTime().UTC()
	c.pulls.removeAbandoned(c)
	numAckPending, numRedelivered := c.countUnacked()
	i := &api.ConsumerInfo{
		Stream: c.env.Stream, Name: c.name, Created: c.created, Config: c.cfg.Shown(), Time: now,
		Delivered:     api.SequenceInfo{Consumer: st.Delivered.Consumer, Stream: st.Delivered.Stream, Last: timeOrNil(c.lastDeliveryTime)},
		AckFloor:      api.SequenceInfo{Consumer: st.AckFloor.Consumer, Stream: st.AckFloor.Stream, Last: timeOrNil(c.lastAckTime)},
		NumAckPending: numAckPending, NumRedelivered: numRedelivered, NumWaiting: c.pulls.len(),
		NumPending: c.numPending() + c.countWaitingRetries(), PushBound: c.push.hasInterest,
	}
	if IsForMirrorOrSource(c.cfg) {
		origin := c.env.Messages.State()
		i.Origin = &api.OriginInfo{Created: c.env.Created, LastSeq: origin.LastSeq}
		if origin.Messages > 0 {
			i.Origin.FirstSeq, i.Origin.FirstTime = origin.FirstSeq, origin.FirstTime.UTC()
		}
	}
	if c.Paused() {
		i.Paused, i.PauseRemaining = true, c.PauseRemaining()
	}
	i.PriorityGroups = c.pulls.priorityGroupStates(c)
	return i
}

// Backlog returns how many messages are undelivered or unacknowledged.
func (c *Consumer) Backlog() uint64 {
	return c.numPending() + c.countWaitingRetries() + uint64(c.state.State().NumPending())
}

func timeOrNil(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	t = t.UTC()
	return &t
}

// IsForMirrorOrSource reports whether a consumer feeds a mirror or source.
func IsForMirrorOrSource(c *api.ConsumerConfig) bool { return c.Direct || c.Sourcing }
