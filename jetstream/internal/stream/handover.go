package stream

import (
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/store"
)

// This file keeps a stream's consumers reachable, and their pulls open, while the stream passes to another replica
// (replica/transfer.go) or is reopened (suspend.go). [JC-122]

var (
	leadershipChangeHeader = statusHeader(api.LeadershipChange)
	noRespondersHeader     = statusHeader("503")
)

// maxHandoverBytes limits the size of an encoded Handover.
const maxHandoverBytes = 64 << 20

var errHandoverTooLarge = errors.New("the state of the consumers is too large")

// Handover is the state that a stream's consumers have only in the leader's memory.
type Handover struct {
	consumers    []consumer.Handover
	isInexact    bool // the pulls count deliveries that were never sent, and for which their clients would wait
	decodedBytes int
}

// Encode returns the parts that another replica needs. None is much larger than a consumer's configuration and 128 KB
// of pulls. It returns false if no replica may take h over, so that its pulls must be ended.
func (h *Handover) Encode() (parts []json.RawMessage, ok bool) {
	size := 0
	for i := range h.consumers {
		if h.consumers[i].IsEmpty() {
			continue
		}
		text, err := json.Marshal(&h.consumers[i])
		size += len(text)
		if err != nil || size > maxHandoverBytes || h.isInexact {
			return nil, false
		}
		parts = append(parts, text)
	}
	return parts, true
}

// Decode adds a part that Encode has returned.
func (h *Handover) Decode(part json.RawMessage) error {
	h.decodedBytes += len(part)
	if h.decodedBytes > maxHandoverBytes {
		return errHandoverTooLarge
	}
	var c consumer.Handover
	err := json.Unmarshal(part, &c)
	if err == nil {
		h.consumers = append(h.consumers, c)
	}
	return err
}

// SubscribeForConsumers subscribes the inbox to the subjects of all consumers, whether or not they are open. The caller
// ends the subscriptions.
func (s *Stream) SubscribeForConsumers() (subs []*core.Subscription) {
	e := s.entrance
	for _, subj := range s.consumerEnv.WildcardSubjects() {
		sub, err := s.Env.Account.AddHandler(subj, "", func(p *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
			return e.stream.Load().EnqueueForConsumer(nil, 0, p, m)
		}, core.WithBatchedInterest)
		if err == nil { // otherwise the domain is no valid token, and no consumer has such a subject either
			subs = append(subs, sub)
		}
	}
	return subs
}

// handleConsumerMessage passes a message to its consumer. Only the subject names the consumer of a message that has
// come through SubscribeForConsumers, or has been held back.
func (s *Stream) handleConsumerMessage(it *inboxItem) {
	if s.divert != nil && s.intercept(it) {
		return
	}
	c, m := it.consumer, consumer.Message{Kind: it.messageKind, Subject: it.subject, Reply: it.reply, Header: it.header, Payload: it.payload}
	if it.arrived != 0 {
		m.Arrived = s.clock.StreamTimeAt(it.arrived)
	}
	if c == nil {
		var name string
		name, m.Kind = consumer.ParseSubject(it.subject)
		c = s.consumers[name]
	}
	if c != nil && !c.Closed() {
		c.Handle(m)
		return
	}
	if !m.IsPull() {
		return
	}
	switch {
	case s.IsLeader() && c == nil:
		s.Send(m.Reply, nil, nil, noRespondersHeader, nil) // as if there had been no wildcard subscription
	case !s.IsLeader() && c != nil:
		s.SendNow(m.Reply, nil, nil, leadershipChangeHeader, nil) // the pull was in the inbox when this leader was deposed
	}
}

// HoldDeliveries keeps the consumers from delivering until ResumeDeliveries, whether or not this replica leads yet.
func (sm *StateMachine) HoldDeliveries() { sm.stream.holdsDeliveries = true }

// ResumeDeliveries ends the effect of HoldDeliveries.
func (sm *StateMachine) ResumeDeliveries() {
	s := sm.stream
	s.holdsDeliveries = false
	for _, c := range s.consumers {
		s.WakeConsumer(c)
	}
}

// HandOver is called before Follow on a leader that has transferred the leadership. It returns the state of the
// consumers, and the subscriptions to the stream's subjects, which the caller must end. The replica goes on serving
// direct gets.
func (sm *StateMachine) HandOver() (Handover, []*core.Subscription) {
	sm.stream.hasHandedOver = true
	return sm.stream.handOverConsumers(), sm.stream.takeSubscriptions(isForPublishes)
}

func (s *Stream) handOverConsumers() (h Handover) {
	for _, c := range s.consumers {
		h.consumers = append(h.consumers, c.HandOver()...)
	}
	isMessage := func(e postCommitEffect) bool { return e.kind == effectMessage }
	h.isInexact = slices.ContainsFunc(s.effects, isMessage) ||
		slices.ContainsFunc(s.waitingTurns, func(t turnAwaitingCommit) bool { return slices.ContainsFunc(t.effects, isMessage) })
	return h
}

// TakeOver makes the consumers of this leader continue where those of the previous one have stopped.
func (sm *StateMachine) TakeOver(h Handover) { sm.stream.takeOverConsumers(h) }

func (s *Stream) takeOverConsumers(from Handover) {
	s.clock.UpdateTimelines()
	for i := range from.consumers {
		h := &from.consumers[i]
		m := h.Meta
		isDirect := m != nil && m.Config != nil && m.Config.Direct
		if isDirect && s.consumers[h.Name] == nil {
			// After an error, the mirror or source misses its heartbeats and creates the consumer again.
			s.logFailure(s.RestoreConsumer(m, store.ConsumerState{Delivered: h.Delivered, AckFloor: h.Delivered}))
		}
		if c := s.consumers[h.Name]; c != nil {
			c.TakeOver(h)
			continue
		}
		for _, p := range h.Pulls {
			s.Send(p.Reply, nil, nil, statusHeader(api.ConsumerDeleted), nil)
		}
	}
}

// AwaitConsumers waits until some server has opened the consumers of h, which this replica must have closed. It gives
// up after the timeout, or when the stream stops. Any goroutine but the stream's may call it.
func (s *Stream) AwaitConsumers(h Handover, timeout time.Duration) {
	waiting := h.consumers
	s.Env.Interest.Changed.Await(timeout, s.quit, func() bool {
		// No leader opens a direct consumer by itself.
		for len(waiting) > 0 && (waiting[0].Meta != nil || s.Env.Account.HasSubscription([]byte(s.consumerEnv.PullSubject(waiting[0].Name)), "")) {
			waiting = waiting[1:]
		}
		return len(waiting) == 0
	})
}

// Redirect disposes of what no leader has taken over. It tells the clients of pulls to pull again, and publishes
// acknowledgements once more, which does no harm if the leader has got them too. It ignores publishes. Any goroutine
// may call it. [JC-123]
func (s *Stream) Redirect(h Handover, held []catchup.HeldMessage) {
	acc, p := s.Env.Account, s.Env.Broker.NewPublisher(core.KindJetStream)
	defer p.EndBatch()
	endPull := func(reply []byte) {
		p.PublishForStream(s.outputIntent(), acc, reply, nil, nil, leadershipChangeHeader, nil)
	}
	for _, from := range held {
		if !from.ForConsumer {
			continue
		}
		m := consumer.Message{Reply: from.Reply, Payload: from.Payload}
		_, m.Kind = consumer.ParseSubject(from.Subject)
		if m.IsPull() {
			endPull(m.Reply)
			m.Reply, m.Payload = nil, nil // what is left of +NXT is a plain acknowledgement
		}
		if m.IsAck() {
			p.PublishWithIntent(core.IntentState, acc, from.Subject, m.Reply, nil, m.Payload)
		}
	}
	for i := range h.consumers {
		for _, subject := range h.consumers[i].ListWaitingSubjects() {
			endPull(subject)
		}
	}
}
