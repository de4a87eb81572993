package mqtt

// This file manages the consumers of a session, and receives their messages.

import (
	"bytes"
	"crypto/rand"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/acksubject"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
)

// consumerConfig is the configuration of a JetStream consumer. It is sent to the API and stored in the session's
// record.
type consumerConfig struct {
	Durable           string        `json:"durable_name,omitempty"`
	DeliverPolicy     string        `json:"deliver_policy"`
	AckPolicy         string        `json:"ack_policy"`
	AckWait           time.Duration `json:"ack_wait,omitempty"`
	FilterSubject     string        `json:"filter_subject"`
	ReplayPolicy      string        `json:"replay_policy"`
	MaxAckPending     int           `json:"max_ack_pending,omitempty"`
	MaxWaiting        int           `json:"max_waiting,omitempty"`
	DeliverSubject    string        `json:"deliver_subject,omitempty"` // empty for the consumer of a group
	InactiveThreshold time.Duration `json:"inactive_threshold,omitempty"`
	Replicas          int           `json:"num_replicas"`
	MemoryStorage     bool          `json:"mem_storage,omitempty"`

	nextSeq     uint64 // consumer sequence of the first delivery to the next subscriber; 0 if it is unknown
	isEphemeral bool   // see makeEphemeral
}

func (s *Server) newConsumerConfig(name, filter, deliverSubject string) *consumerConfig {
	set := s.settings.Load()
	return &consumerConfig{
		Durable: name, DeliverPolicy: "new", AckPolicy: "explicit", AckWait: set.AckWait, FilterSubject: filter, ReplayPolicy: "instant",
		MaxAckPending: set.MaxAckPending, DeliverSubject: deliverSubject, InactiveThreshold: set.InactiveThreshold, MemoryStorage: set.MemoryConsumers,
		nextSeq: 1,
	}
}

// makeEphemeral changes c so that the consumer exists only in memory, and ends with the stream's server.
func (c *consumerConfig) makeEphemeral() {
	c.isEphemeral = true
	c.MemoryStorage = true
	c.InactiveThreshold = outageGrace // the default could pass before a busy server has subscribed
}

// isValid reports whether a configuration from a record is safe to use in subjects.
func (c *consumerConfig) isValid() bool {
	return c != nil && isToken(c.Durable) && subject.ValidLiteral(c.DeliverSubject) &&
		(strings.HasPrefix(c.DeliverSubject, protocol.MQTTDeliverPrefix) || strings.HasPrefix(c.DeliverSubject, pubrelDeliverPrefix))
}

func isToken(s string) bool { return subject.ValidLiteral(s) && !strings.Contains(s, ".") }

func newDeliverSubject() string { return protocol.MQTTDeliverPrefix + rand.Text()[:22] }

// putConsumer creates or updates the consumer of config, while it holds one of the slots. The API gets the given form
// of the configuration.
func (s *stream) putConsumer(slots chan struct{}, config *consumerConfig, form any) error {
	prefix := "CONSUMER.DURABLE.CREATE"
	if config.isEphemeral {
		prefix = "CONSUMER.CREATE"
	}
	return s.callConsumerAPI(slots, prefix, config.Durable, object{"stream_name": s.name, "config": form})
}

// callConsumerAPI sends a request about the named consumer to the endpoint with the given prefix, while it holds one of
// the slots.
func (s *stream) callConsumerAPI(slots chan struct{}, prefix, name string, body object) error {
	a := s.account
	deadline := a.acquireRequestSlot(slots, a.requestDeadline())
	defer func() { <-slots }()
	_, err := a.requestJetStreamAPI(s, deadline, prefix+"."+s.name+"."+name, body)
	return err
}

// createConsumer creates a consumer. If the account's limit on unacknowledged messages is lower than the one in config,
// the account's limit is used.
func (s *stream) createConsumer(config *consumerConfig) error {
	err := s.putConsumer(s.account.creationSlots, config, config.forAPI())
	if hasCode(err, codeMaxAckPending) {
		config.MaxAckPending = 0
		return s.putConsumer(s.account.creationSlots, config, config.forAPI())
	}
	return err
}

// forAPI returns the form in which the API takes c. An ephemeral consumer has its name only in the request's subject.
func (c consumerConfig) forAPI() consumerConfig {
	if c.isEphemeral {
		c.Durable = ""
	}
	return c
}

func (s *stream) deleteConsumer(name string) error {
	if err := s.callConsumerAPI(s.account.deletionSlots, "CONSUMER.DELETE", name, nil); !errors.Is(err, errStreamNotCreated) {
		return ignoreCodes(err, codeConsumerNotFound)
	}
	return nil
}

// loadConsumer returns the state of a consumer.
func (s *stream) loadConsumer(name string) (response, error) {
	return s.account.requestJetStreamAPI(s, s.account.requestDeadline(), "CONSUMER.INFO."+s.name+"."+name, nil)
}

// loadUnboundConsumer returns the state of a session's consumer. It waits briefly for the consumer's previous
// subscriber to unsubscribe, because by then the consumer has received all acknowledgements from that server.
func (s *stream) loadUnboundConsumer(name string) (response, error) {
	a := s.account
	for end := time.Now().Add(takeoverWait); ; {
		info, err := s.loadConsumer(name)
		mustWait := err == nil && info.PushBound && !time.Now().After(end)
		if !mustWait || !a.server.sleepUnlessStopped(retryPause) {
			return info, err
		}
	}
}

// loadOrRecreateConsumer is like loadUnboundConsumer, but creates the consumer again if it is missing.
func (s *stream) loadOrRecreateConsumer(config *consumerConfig) (response, error) {
	info, err := s.loadUnboundConsumer(config.Durable)
	if hasCode(err, codeConsumerNotFound) {
		config.nextSeq = 1
		return response{}, s.createConsumer(config)
	}
	return info, err
}

// deliverySource identifies the delivery of a stored message by one consumer.
type deliverySource struct {
	Consumer string `json:"consumer,omitempty"`
	Seq      uint64 `json:"seq,omitempty"` // the message's stream sequence
}

// appendAckSubject appends the subject that acknowledges a message of the stream.
func (s *stream) appendAckSubject(b []byte, src deliverySource, consumerSeq uint64) []byte {
	b = append(append(append(append(b, protocol.AckPrefix...), s.name...), '.'), src.Consumer...)
	b = strconv.AppendUint(append(b, ".1."...), src.Seq, 10)
	return append(strconv.AppendUint(append(b, '.'), consumerSeq, 10), ".0.0"...)
}

// ackNumbers are the numbers in the reply subject of a consumer's delivery.
type ackNumbers struct {
	storedID
	deliveries, consumerSeq uint64
}

// parseAckSubject returns the numbers in the reply subject of a consumer's delivery. seq is 0 for any other subject.
func parseAckSubject(reply []byte) ackNumbers {
	n, _ := acksubject.Parse(core.TrimGatewayPrefix(reply))
	return ackNumbers{deliveries: n.Deliveries, consumerSeq: n.ConsumerSeq, storedID: storedID{seq: n.StreamSeq, time: uint64(n.Time)}}
}

// bindConsumer subscribes to the deliveries of a subscription's consumer, unless it has done so already.
func (c *Conn) bindConsumer(s *subscription, config *consumerConfig) {
	if s.binding == nil {
		a, name := c.account, config.Durable
		a.advisoriesOnce.Do(func() { a.subscribeHandler(consumerDeletedPrefix+a.messages.name+".*", "", a.handleConsumerDeleted) })
		a.connsByConsumer.Store(name, c)
		c.mu.Lock()
		s.progress.isRestarting, s.progress.nextConsumerSeq = false, config.nextSeq
		c.mu.Unlock()
		config.nextSeq = 0
		s.binding = a.subscribeHandler(config.DeliverSubject, "", func(p *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
			c.handleConsumerMsg(p, s, name, m)
			return true
		}, core.WithBatchedInterest)
	}
}

// removeInternalSub removes the internal subscription in *binding, if there is one.
func (c *Conn) removeInternalSub(binding **core.Subscription) {
	if *binding != nil {
		c.account.core.RemoveHandler(*binding)
		*binding = nil
	}
}

// unbindConsumer stops the deliveries of a subscription's consumer.
func (c *Conn) unbindConsumer(s *subscription) {
	c.account.connsByConsumer.CompareAndDelete(s.consumer, c)
	c.removeInternalSub(&s.binding)
	c.unbindGroup(s)
}

// unbindConsumers stops all deliveries to a closed connection. Only one connection of an account does this at a time.
// Otherwise thousands could queue up for the account's subscription lock, and stall the routes that also need that
// lock.
func (c *Conn) unbindConsumers() {
	c.account.unbindMu.Lock()
	defer c.account.unbindMu.Unlock()
	for _, s := range c.subs {
		c.unbindConsumer(s)
	}
	for key := range c.memberKinds {
		c.withdrawMember(key)
	}
	if c.session != nil {
		c.removeInternalSub(&c.session.pubrelBinding)
	}
}

// handleConsumerMsg queues a message that the named consumer of s has delivered. Hot path.
func (c *Conn) handleConsumerMsg(p *core.Publisher, s *subscription, consumer string, m *core.Msg) {
	n := parseAckSubject(m.Reply)
	src := deliverySource{consumer, n.seq}
	w := &c.window
	progress := &s.progress
	c.mu.Lock()
	defer c.unlockAndSendAcks(p)
	isOutdated := s.consumer != consumer || progress.isRestarting
	if c.closed || n.seq == 0 || isOutdated {
		return
	}
	// The sequence may go back, when a new leader repeats deliveries.
	if progress.nextConsumerSeq != 0 && n.consumerSeq > progress.nextConsumerSeq {
		progress.isRestarting = true
		c.server.deps.Broker.Go("mqtt consumer restart", func() { c.restartConsumer(s, consumer) })
		return
	}
	progress.nextConsumerSeq = n.consumerSeq + 1
	isBehind := progress.isBehind(n.storedID)
	if !isBehind {
		progress.newest = n.storedID
	}
	d := w.bySource[src]
	if d != nil && !d.isUnconfirmed {
		return
	}
	if d != nil || progress.isFinished(n.storedID) {
		w.queueAck(c.account.messages, src, n.consumerSeq)
		return
	}
	if isBehind && n.deliveries == 1 {
		return // from a former leader that was frozen; the present one repeats what is still due
	}
	d = newDelivery(s)
	d.dup = n.deliveries > 1 && !w.knowsOpen
	c.enqueueStoredLocked(p, d, src, n, m)
}

// enqueueStoredLocked queues d for the message m of a consumer. Hot path.
func (c *Conn) enqueueStoredLocked(p *core.Publisher, d *delivery, src deliverySource, n ackNumbers, m *core.Msg) {
	d.source = src
	d.storedAt = n.time
	d.consumerSeq = n.consumerSeq
	d.unloaded = c.window.prefetchedBytes > c.server.settings.Load().pacedPending()
	if !d.unloaded {
		c.fillFromStoredMsgLocked(d, m.DeliverSubject, m.Header(), m.Payload())
	}
	c.enqueueLocked(p, d)
}

// fillFromStoredMsgLocked copies a stored message into d. It leaves d empty if the subscription does not get the
// message.
func (c *Conn) fillFromStoredMsgLocked(d *delivery, storedSubject, header, payload []byte) {
	subj := bytes.TrimPrefix(storedSubject, []byte(c.account.messages.prefix))
	buf := borrowScratch()
	defer buf.release()
	buf.bytes = slices.Grow(buf.bytes, len(header))
	d.message = decodeStoredMessage(buf.bytes, subj, header, payload, max(parseQoS(protocol.HeaderValue(header, qosHeader)), 1))
	if subject.Matches(subj, d.sub.subject) && c.applySubscriptionOptionsLocked(d) == "" {
		d.copyMessage(&d.message)
	} else {
		d.message = message{}
	}
}

// loadFirstWaitingMsg reads the first waiting message, d, from the stream, and continues sending.
func (c *Conn) loadFirstWaitingMsg(d *delivery) {
	m, err := c.account.messages.loadMsg(c.account.messageDeadline(), object{"seq": d.source.Seq})
	if err != nil {
		c.fail(err)
		return
	}
	c.withLockIfOpen(func(p *core.Publisher) {
		w, sentQoS := &c.window, d.qos
		w.loading, d.unloaded = false, false
		if m != nil {
			w.adjustCounts(d, -1)
			c.fillFromStoredMsgLocked(d, []byte(m.Subject), m.Header, m.Payload)
			w.adjustCounts(d, 1)
		}
		if sentQoS > 0 { // the subscription's QoS may have changed since the first attempt
			d.qos = sentQoS
		}
		c.sendWaitingLocked(p)
	})
}
