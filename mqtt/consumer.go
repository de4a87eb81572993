package mqtt

// This file manages the consumers of a persistent session, and receives their messages.

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/mqtt/internal/packet"
	"github.com/midge-nats/midge/protocol"
)

// consumerConfig is the configuration of a JetStream consumer. It is sent to the API and stored in the session's
// record.
type consumerConfig struct {
	Durable           string        `json:"durable_name"`
	DeliverPolicy     string        `json:"deliver_policy"`
	AckPolicy         string        `json:"ack_policy"`
	AckWait           time.Duration `json:"ack_wait,omitempty"`
	FilterSubject     string        `json:"filter_subject"`
	ReplayPolicy      string        `json:"replay_policy"`
	MaxAckPending     int           `json:"max_ack_pending,omitempty"`
	DeliverSubject    string        `json:"deliver_subject"`
	InactiveThreshold time.Duration `json:"inactive_threshold,omitempty"`
	Replicas          int           `json:"num_replicas"`
	MemoryStorage     bool          `json:"mem_storage,omitempty"`
}

func (s *Server) newConsumerConfig(name, filter, deliverSubject string) *consumerConfig {
	set := s.settings.Load()
	return &consumerConfig{
		Durable: name, DeliverPolicy: "new", AckPolicy: "explicit", AckWait: set.AckWait, FilterSubject: filter, ReplayPolicy: "instant",
		MaxAckPending: set.MaxAckPending, DeliverSubject: deliverSubject, InactiveThreshold: set.InactiveThreshold, MemoryStorage: set.MemoryConsumers,
	}
}

// isValid reports whether a configuration from a record is safe to use in subjects.
func (c *consumerConfig) isValid() bool {
	return c != nil && isToken(c.Durable) && subject.ValidLiteral(c.DeliverSubject) &&
		(strings.HasPrefix(c.DeliverSubject, deliverPrefix) || strings.HasPrefix(c.DeliverSubject, pubrelDeliverPrefix))
}

func isToken(s string) bool { return subject.ValidLiteral(s) && !strings.Contains(s, ".") }

// deliverPrefix begins the deliver subjects of the consumers of messages.
const deliverPrefix = "$MQTT.sub."

func newDeliverSubject() string { return deliverPrefix + rand.Text()[:22] }

// putConsumer creates or updates a consumer.
func (s *stream) putConsumer(name string, config any) error {
	return s.callConsumerAPI("CONSUMER.DURABLE.CREATE", name, object{"stream_name": s.name, "config": config})
}

// callConsumerAPI sends a request about the named consumer to the endpoint with the given prefix.
func (s *stream) callConsumerAPI(prefix, name string, body object) error {
	a := s.account
	deadline := s.acquireRequestSlot(a.consumerSlots, a.requestDeadline())
	defer func() { <-a.consumerSlots }()
	_, err := a.requestJetStreamAPI(s, deadline, prefix+"."+s.name+"."+name, body)
	return err
}

// createConsumer creates a consumer. If the account's limit on unacknowledged messages is lower than the one in config,
// the account's limit is used.
func (s *stream) createConsumer(config *consumerConfig) error {
	err := s.putConsumer(config.Durable, config)
	if hasCode(err, codeMaxAckPending) {
		config.MaxAckPending = 0
		return s.putConsumer(config.Durable, config)
	}
	return err
}

func (s *stream) deleteConsumer(name string) error {
	if err := s.callConsumerAPI("CONSUMER.DELETE", name, nil); !errors.Is(err, errStreamNotCreated) {
		return ignoreCodes(err, codeConsumerNotFound)
	}
	return nil
}

// loadOrRecreateConsumer returns the state of a session's consumer, and creates the consumer again if it is missing. It waits
// briefly for the session's previous server to unsubscribe, because by then the consumer has received all
// acknowledgements from that server.
func (s *stream) loadOrRecreateConsumer(config *consumerConfig) (response, error) {
	a := s.account
	for end := time.Now().Add(takeoverWait); ; {
		info, err := a.requestJetStreamAPI(s, a.requestDeadline(), "CONSUMER.INFO."+s.name+"."+config.Durable, nil)
		if hasCode(err, codeConsumerNotFound) {
			return response{}, s.createConsumer(config)
		}
		if err != nil || !info.PushBound || time.Now().After(end) || !a.server.sleepUnlessStopped(retryPause) {
			return info, err
		}
	}
}

// resumeConsumer prepares a consumer of messages for a new connection, and updates config.DeliverSubject. If the
// consumer has unacknowledged messages, it gets a new deliver subject, which makes it redeliver them at once.
func (a *account) resumeConsumer(config *consumerConfig) error {
	info, err := a.messages.loadOrRecreateConsumer(config)
	if err != nil || info.Config == nil {
		return err
	}
	if info.AckPending == 0 || info.PushBound {
		var current consumerConfig
		if err = json.Unmarshal(info.Config, &current); err == nil && current.isValid() {
			config.DeliverSubject = current.DeliverSubject
		}
		return err
	}
	var update map[string]json.RawMessage // keeps whatever an operator has changed
	if err := json.Unmarshal(info.Config, &update); err != nil || update == nil {
		return err
	}
	config.DeliverSubject = newDeliverSubject()
	update["deliver_subject"] = strconv.AppendQuote(nil, config.DeliverSubject)
	return a.messages.putConsumer(config.Durable, update)
}

// deliverySource identifies the delivery of a stored message by one consumer.
type deliverySource struct {
	Consumer string `json:"consumer,omitempty"`
	Seq      uint64 `json:"seq,omitempty"` // the message's stream sequence
}

// ackSubject returns the subject that acknowledges a message of the stream.
func (s *stream) ackSubject(src deliverySource, consumerSeq uint64) []byte {
	b := append(append(append(append(make([]byte, 0, 80), protocol.AckPrefix...), s.name...), '.'), src.Consumer...)
	b = strconv.AppendUint(append(b, ".1."...), src.Seq, 10)
	return append(strconv.AppendUint(append(b, '.'), consumerSeq, 10), ".0.0"...)
}

// parseAckSubject returns the numbers in the reply subject of a consumer's delivery. seq is 0 for any other subject.
func parseAckSubject(reply []byte) (deliveries, seq, consumerSeq uint64) {
	if reply = core.TrimGatewayPrefix(reply); !subject.HasPrefix(reply, protocol.AckPrefix) {
		return 0, 0, 0
	}
	i := -4 // skip the four tokens before the numbers, or six if the subject includes domain and account
	if subject.TokenCount(reply) > 9 {
		i = -6
	}
	var numbers [3]uint64
	for token := range bytes.SplitSeq(reply, []byte(".")) {
		if i >= 0 && i < len(numbers) {
			numbers[i], _ = strconv.ParseUint(string(token), 10, 64) // 0 on error
		}
		i++
	}
	return numbers[0], numbers[1], numbers[2]
}

// bindConsumer subscribes to the deliveries of a subscription's consumer, unless it has done so already.
func (c *Conn) bindConsumer(s *subscription, config *consumerConfig) {
	if s.binding == nil {
		a, name := c.account, config.Durable
		a.advisoriesOnce.Do(func() { a.subscribeHandler(consumerDeletedPrefix+a.messages.name+".*", "", a.handleConsumerDeleted) })
		a.connsByConsumer.Store(name, c)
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
	if c.session != nil {
		c.removeInternalSub(&c.session.pubrelBinding)
	}
}

var errDeliveryLost = packet.NewError(packet.UnspecifiedError, "a delivery was lost between servers: reconnect to receive the messages in order")

// handleConsumerMsg queues a message that the named consumer of s has delivered. Hot path.
func (c *Conn) handleConsumerMsg(p *core.Publisher, s *subscription, consumer string, m *core.Msg) {
	deliveries, seq, consumerSeq := parseAckSubject(m.Reply)
	src, w := deliverySource{consumer, seq}, &c.window
	c.mu.Lock()
	defer c.unlockAndSendAcks(p)
	if c.closed || seq == 0 || s.consumer != consumer {
		return
	}
	// A lost delivery would be repeated only after AckWait, behind newer messages. Resuming the session restores the order.
	// The sequence may go back, when a new leader repeats deliveries.
	if s.lastConsumerSeq != 0 && consumerSeq > s.lastConsumerSeq+1 {
		c.fail(errDeliveryLost)
		return
	}
	s.lastConsumerSeq = consumerSeq
	switch d, known := w.bySource[src]; {
	case !known:
		d = &delivery{sub: s, source: src, consumerSeq: consumerSeq, dup: deliveries > 1 && !w.knowsOpen}
		d.quietUntil = time.Now().Add(c.server.settings.Load().AckWait / 2) // half, to allow for network delays
		if d.unloaded = w.prefetchedBytes > c.server.settings.Load().MaxPending; !d.unloaded {
			c.fillFromStoredMsgLocked(d, m.DeliverSubject, m.Header(), m.Payload())
		}
		c.enqueueLocked(p, d)
	case d == nil || d.isUnconfirmed:
		w.acks = append(w.acks, c.account.messages.ackSubject(src, consumerSeq))
	}
}

// fillFromStoredMsgLocked copies a stored message into d. It leaves d empty if the subscription does not get the
// message.
func (c *Conn) fillFromStoredMsgLocked(d *delivery, storedSubject, header, payload []byte) {
	subj := bytes.TrimPrefix(storedSubject, []byte(c.account.messages.prefix))
	d.message = decodeStoredMessage(subj, header, payload, max(parseQoS(protocol.HeaderValue(header, qosHeader)), 1))
	if subject.Matches(subj, d.sub.subject) && c.applySubscriptionOptionsLocked(d) == "" {
		d.message = d.clone()
	} else {
		d.message = message{}
	}
}

// loadFirstWaitingMsg reads the first waiting message, d, from the stream, and continues sending.
func (c *Conn) loadFirstWaitingMsg(d *delivery) {
	m, err := c.account.messages.loadMsg(c.account.requestDeadline(), object{"seq": d.source.Seq})
	if err != nil {
		c.fail(err)
		return
	}
	c.withLockIfOpen(func(p *core.Publisher) {
		w, sentQoS := &c.window, d.qos
		if w.loading, d.unloaded = false, false; m != nil {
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
