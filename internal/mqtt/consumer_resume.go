package mqtt

// This file prepares the consumers of a resumed session for its new connection.

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"

	"github.com/midge-nats/midge/protocol"
)

// resumeConsumers prepares the session's consumers of messages, and updates their deliver subjects in the session.
//
// A server that is frozen or cut off stays subscribed to its consumers, so they have to be taken from it. The record is
// saved first. That fails if this server is the one that was frozen, and a later connection is the subscriber. It also
// tells the next owner of the session that an update may still be in transit.
func (c *Conn) resumeConsumers() error {
	a, s := c.account, c.session
	configs := slices.Collect(maps.Values(s.Consumers))
	infos := make([]response, len(configs))
	err := c.server.runInParallel(len(configs), func(i int) (err error) {
		infos[i], err = a.messages.loadOrRecreateConsumer(configs[i])
		return err
	})
	if err != nil {
		return err
	}
	if slices.ContainsFunc(infos, func(info response) bool { return info.PushBound }) {
		for i, info := range infos {
			if info.PushBound {
				configs[i].DeliverSubject = protocol.NextMQTTDeliverSubject(info.deliverSubject())
			}
		}
		if err := s.saveWithoutUnacked(); err != nil {
			return err
		}
	}
	return c.server.runInParallel(len(configs), func(i int) error { return a.resumeConsumer(configs[i], infos[i]) })
}

// saveWithoutUnacked saves the record without the unacknowledged deliveries, which would be out of date after a crash.
func (s *session) saveWithoutUnacked() error {
	open := s.Midge.Open
	s.Midge.Open = nil
	defer func() { s.Midge.Open = open }()
	return s.save()
}

// resumeConsumer prepares the consumer with the state info, which is empty if the consumer has just been created.
func (a *account) resumeConsumer(config *consumerConfig, info response) error {
	if info.Config == nil {
		return nil
	}
	if config.DeliverSubject != protocol.NextMQTTDeliverSubject(info.deliverSubject()) {
		return a.redirectConsumer(config, info)
	}
	err := a.moveConsumer(config, info)
	if !hasCode(err, codeConsumerNameInUse) {
		return err
	}
	// nats-server does not move a consumer that has a subscriber.
	info, err = a.messages.loadConsumer(config.Durable)
	if err != nil {
		return err
	}
	return a.redirectConsumer(config, info)
}

// redirectConsumer updates config.DeliverSubject for the consumer with the state info. If the consumer has
// unacknowledged messages and no subscriber, it gets a new deliver subject.
func (a *account) redirectConsumer(config *consumerConfig, info response) error {
	config.nextSeq = 0
	if !info.PushBound {
		config.nextSeq = info.Delivered.ConsumerSeq + 1
	}
	if info.AckPending > 0 && !info.PushBound {
		config.DeliverSubject = newDeliverSubject()
		return a.moveConsumer(config, info)
	}
	if current := info.deliverSubject(); current != "" {
		config.DeliverSubject = current
	}
	return nil
}

// moveConsumer gives the consumer with the state info the deliver subject in config, which makes it redeliver its
// unacknowledged messages at once.
func (a *account) moveConsumer(config *consumerConfig, info response) error {
	var update map[string]json.RawMessage // keeps whatever an operator has changed
	if err := json.Unmarshal(info.Config, &update); err != nil || update == nil {
		return err
	}
	update["deliver_subject"] = strconv.AppendQuote(nil, config.DeliverSubject)
	return a.messages.putConsumer(a.updateSlots, config, update)
}

// deliverSubject returns the deliver subject in the state of a consumer, or "" if a session cannot use it.
func (r *response) deliverSubject() string {
	var config consumerConfig
	if json.Unmarshal(r.Config, &config) != nil || !config.isValid() {
		return ""
	}
	return config.DeliverSubject
}
