package consumer

import (
	"errors"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/acksubject"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
)

// New creates a consumer.
func New(s Stream, env *Env, name string, cfg *api.ConsumerConfig, p Preparation) (*Consumer, error) {
	c := &Consumer{stream: s, env: env, name: name, created: time.Now().UTC(), stateInStore: env.Replicated && cfg.MemoryStorage && !cfg.Direct}
	if err := c.configureAndOpenState(cfg); err != nil {
		return nil, err
	}
	c.findInitialPosition(p)
	c.exclusiveSeq = c.findExclusiveSeq()
	st := stateStartingAt(c.startSeq)
	st.Marks = c.newMarks()
	if err := c.saveInitialState(st); err != nil {
		return nil, err
	}
	c.nextSeq = c.startSeq
	if err := c.startTimersAndSubscribe(); err != nil {
		return c, err
	}
	c.storeMarks()
	if c.Paused() {
		c.publishPauseAdvisory(true)
	}
	return c, nil
}

// Open recovers a consumer from its stored metadata and state.
func Open(s Stream, env *Env, meta *layout.ConsumerMeta) (*Consumer, error) {
	c := &Consumer{stream: s, env: env, name: meta.Name, created: meta.Created, startSeq: meta.Start, lastPerSubjectEnd: meta.Resume, stateInStore: meta.Stored}
	c.refilteredUpTo, c.strandedUpTo = meta.Refiltered, meta.Stranded
	c.exclusiveSeq, c.redirectedAt = meta.Exclusive, meta.Redirected
	if err := c.configureAndOpenState(meta.Config); err != nil {
		return nil, err
	}
	st := c.state.State()
	if st.Delivered.Stream == 0 && c.startSeq > 1 {
		c.resetToStartAt(c.startSeq)
	}
	if lastSeq := max(env.Messages.State().LastSeq, c.startSeq-1); st.Delivered.Stream > lastSeq {
		clamped := st.Clone()
		clamped.Clamp(lastSeq)
		c.propose(StateChange{Kind: Reset, State: &clamped})
	}
	c.expectLostDeliveries()
	return c, c.startFromStoredState()
}

// Restore creates a consumer with a given state, such as one from a backup.
func Restore(s Stream, env *Env, meta *layout.ConsumerMeta, st store.ConsumerState) (*Consumer, error) {
	c := &Consumer{stream: s, env: env, name: meta.Name, created: meta.Created, startSeq: max(meta.Start, 1), lastPerSubjectEnd: meta.Resume}
	c.refilteredUpTo, c.strandedUpTo = meta.Refiltered, meta.Stranded
	c.exclusiveSeq, c.redirectedAt = s.LastSeq()+1, env.Clock.Now()
	if err := c.configureAndOpenState(meta.Config); err != nil {
		return nil, err
	}
	if err := c.saveInitialState(&st); err != nil {
		return nil, err
	}
	return c, c.startFromStoredState()
}

// configureAndOpenState installs a configuration and opens the consumer's delivery state.
func (c *Consumer) configureAndOpenState(cfg *api.ConsumerConfig) error {
	c.observer = event.NewObserver(c, &c.env.Shared)
	if err := c.configure(cfg); err != nil {
		return err
	}
	if cfg.MemoryStorage && !cfg.Direct && cfg.Durable != "" { // it outlasts a restart all the same [J-73]
		c.oldMetaMayExist = true // its directory changes when the stream is scaled
		c.stateInStore = true
	}
	return c.openState()
}

// resetToStartAt resets the state so that all messages before seq count as delivered and acknowledged.
func (c *Consumer) resetToStartAt(seq uint64) {
	c.propose(StateChange{Kind: Reset, State: stateStartingAt(seq)})
}

// stateStartingAt returns the initial state of a consumer whose first message is at seq.
func stateStartingAt(seq uint64) *store.ConsumerState {
	before := store.SeqPair{Stream: seq - 1}
	return &store.ConsumerState{Delivered: before, AckFloor: before}
}

// startFromStoredState starts the consumer at the position in its state.
func (c *Consumer) startFromStoredState() error {
	var inferred *store.Marks
	if !c.HasStoredMarks() && c.unstoredMarks == nil {
		inferred = c.newMarks()
		c.unstoredMarks = inferred
	}
	c.restartEvidence()
	c.resumeFromState()
	if err := c.startTimersAndSubscribe(); err != nil {
		return err
	}
	c.recallOutcomes(inferred)
	c.storeMarks()
	c.redelivery.resumeAckWaits(c)
	return nil
}

// restartEvidence discards the evidence, and notes since when the consumer has collected it.
func (c *Consumer) restartEvidence() {
	deliveries := c.state.State().Delivered.Consumer
	c.evidence = evidence{resumedAt: c.env.Clock.Now(), resumedDeliveries: deliveries, hasDelivered: deliveries > 0}
}

// RedeliverPending makes the consumer deliver its unacknowledged messages again, in order and before any new one.
func (c *Consumer) RedeliverPending() { c.redelivery.queueAllPending(c) }

// RestartAckWaits gives the unacknowledged messages a whole ack wait from now, except those that have had a NAK.
func (c *Consumer) RestartAckWaits() {
	var seqs []uint64
	for p := range c.state.State().EachPending {
		if !c.isPutOff(p) {
			seqs = append(seqs, p.StreamSeq)
		}
	}
	for _, seq := range seqs {
		c.redelivery.removeFromQueue(seq)
		c.extendAckWait(acksubject.Numbers{StreamSeq: seq})
	}
}

// startTimersAndSubscribe sets up the consumer's timers and subscriptions, and wakes it.
func (c *Consumer) startTimersAndSubscribe() error {
	c.idleTimer.Fire = func(int64) { c.deleteIfIdle() }
	c.pauseTimer.Fire = func(int64) { c.endPause() }
	c.backlog.retryTimer.Fire = func(int64) { c.retryBacklogged() }
	c.deferred.timer.Fire = func(int64) { c.proposeDeferred() }
	c.readRetryTimer.Fire = func(int64) { c.stream.WakeConsumer(c) }
	c.storeMarksTimer.Fire = func(int64) { c.storeMarks() }
	c.observer.BeginTerm(c.startSeq)
	c.beginActivity()
	c.redelivery.init(c)
	c.pulls.init(c)
	c.push.init(c)
	c.replay.init(c)
	if err := c.subscribe(); err != nil {
		return err
	}
	c.push.watchInterest()
	c.notifyIfLostWithLeader()
	c.setPauseTimer()
	c.resetIdleTimer()
	c.stream.WakeConsumer(c)
	return nil
}

// MessageKind is the kind of message that a client sends to a consumer.
type MessageKind uint8

// The kinds of messages.
const (
	ackMessage             MessageKind = iota // an acknowledgement, on the ack subject of a delivery
	keptAckMessage                            // one that has been kept from the consumer's namesakes
	pullMessage                               // a request for messages
	unreachablePullMessage                    // one whose reply subject had no subscriber when it arrived
	flowMessage                               // the response to a flow control request
)

// Message is an acknowledgement, pull request or flow control response that a client has sent to a consumer. Its slices
// are valid only until the stream has finished its current batch of input.
type Message struct {
	Kind                            MessageKind
	Subject, Reply, Header, Payload []byte
	// Arrived is when it reached this server, in the stream's time, or 0 if that is unknown. It may then have waited
	// for the commit of other messages.
	Arrived int64
}

// subscribe subscribes to the consumer's subjects for acknowledgements, pull requests and flow control responses.
func (c *Consumer) subscribe() error {
	plain, full := c.env.identifiers(c.name)
	c.plainAddress, c.fullAddress = plain, full
	listen := func(subj string, kind MessageKind) error {
		sub, err := c.env.Account.AddHandler(subj, "", func(p *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
			// Only here can a client without a subscription be told from one that unsubscribes right after its request.
			if kind == pullMessage && len(m.Reply) > 0 && !c.env.Account.HasInterest(m.Reply) {
				return c.stream.EnqueueForConsumer(c, unreachablePullMessage, p, m)
			}
			if m.IsKeptFromLeafnodes() {
				return c.stream.EnqueueForConsumer(c, keptAckMessage, p, m)
			}
			return c.stream.EnqueueForConsumer(c, kind, p, m)
		}, core.WithBatchedInterest)
		if err == nil {
			c.subs = append(c.subs, sub)
		}
		return err
	}
	if c.cfg.AckPolicy != api.AckNone {
		if err := errors.Join(listen(protocol.AckPrefix+plain+plainAckTokens, ackMessage),
			listen(protocol.AckPrefix+full+fullAckTokens, ackMessage)); err != nil {
			return err
		}
	}
	if c.cfg.FlowControl {
		if err := errors.Join(listen(api.FlowPrefix+plain+flowTokens, flowMessage),
			listen(api.FlowPrefix+full+flowTokens, flowMessage)); err != nil {
			return err
		}
	}
	c.announceFilters()
	return listen(c.env.PullSubject(c.name), pullMessage)
}

// Handle processes an acknowledgement, a pull request or a flow control response.
func (c *Consumer) Handle(m Message) {
	if c.closed {
		return
	}
	switch m.Kind {
	case ackMessage:
		c.handleAck(&m)
	case keptAckMessage:
		c.handleKeptAck(&m)
	case pullMessage, unreachablePullMessage:
		c.recordPullInbox(m.Reply, m.Kind == pullMessage)
		c.handlePull(&m)
	case flowMessage:
		c.handleFlowResponse(&m)
	}
}

// Close stops the consumer and ends its waiting pull requests. It returns false if the consumer was already closed.
func (c *Consumer) Close() bool {
	if c.closed {
		return false
	}
	c.closed = true
	c.observer.Close()
	c.env.predecessors.names.Add(c.name)
	c.withdrawCount()
	c.notifyIfLostWithLeader()
	c.Unsubscribe()
	for _, t := range []*clock.Timer{&c.idleTimer, &c.pauseTimer, &c.readRetryTimer, &c.backlog.retryTimer, &c.deferred.timer, &c.storeMarksTimer} {
		c.env.Clock.StopTimer(t)
	}
	c.redelivery.stop(c)
	c.push.stop()
	c.replay.stop(c)
	c.pulls.endAll(c, api.ConsumerDeleted, false)
	return true
}

// Unsubscribe ends the subscriptions of a consumer that is about to be closed.
func (c *Consumer) Unsubscribe() {
	for _, sub := range c.subs {
		c.env.Account.RemoveHandler(sub)
	}
	c.subs = nil
	c.withdrawFilters()
}

// EndWaitingPulls ends all waiting pull requests with the given status. If reportPending is true, each status message
// includes how many messages and bytes the request had left.
func (c *Consumer) EndWaitingPulls(status string, reportPending bool) {
	c.pulls.endAll(c, status, reportPending)
}
