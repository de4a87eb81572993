package stream

// This file has the special rules for the streams in which MQTT keeps sessions and retained messages.

import (
	"cmp"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/protocol"
)

// acceptsMQTTDomain reports whether a message is meant for this stream's JetStream domain. It also removes the header
// that names the intended domain. The MQTT streams of all domains have the same subjects, but the state of a session
// belongs in only one of them.
func (s *Stream) acceptsMQTTDomain(it *inboxItem) bool {
	domain := protocol.HeaderValue(it.header, protocol.IfDomainHeader)
	if domain == nil {
		return true
	}
	it.header = protocol.AppendWithoutHeader(nil, it.header, protocol.IfDomainHeader)
	return string(domain) == cmp.Or(s.Env.Domain, "_")
}

// mqttHeadroomBytes is how far a storage limit may be exceeded by the messages that MQTT must store in order to free
// space; see isNeededToFreeMQTTStorage.
const mqttHeadroomBytes = 1 << 20

// isNeededToFreeMQTTStorage reports whether p is a write that MQTT needs in order to free storage. Such a write resumes
// or removes an existing session, completes a QoS 2 delivery, or removes a retained message. If a full account refused
// these writes, its MQTT clients could never consume the messages that fill the account.
func (in *ingester) isNeededToFreeMQTTStorage(p *incomingMessage) bool {
	switch in.stream.Name {
	case "$MQTT_sess":
		replaced := protocol.HeaderValue(p.header, "Nats-Expected-Last-Subject-Sequence")
		return replaced != nil && string(replaced) != "0"
	case "$MQTT_out", "$MQTT_rmsgs":
		return len(p.payload) == 0
	}
	return false
}

// redeliversInOrder reports whether the stream sends redeliveries at once, instead of waiting for their delivery counts
// to be committed. Only MQTT's message stream does. Waiting would let newer messages overtake the redeliveries, but a
// resumed MQTT session must get its messages in order. Losing a count is harmless, because MQTT clients never see it.
//
func (s *Stream) redeliversInOrder() bool { return s.Name == "$MQTT_msgs" }

// resumeMQTTDeliveries prepares a consumer that a new leader has opened. Deliveries and acknowledgements may have been
// lost with the previous one. A session would get those messages only after the ack wait, behind newer ones.
//
// The members of a shared subscription keep their messages instead, although they could not renew the ack waits while
// there was no leader.
func (s *Stream) resumeMQTTDeliveries(c *consumer.Consumer) {
	switch {
	case !s.isReplicated() || !s.redeliversInOrder():
	case c.Config().Push():
		c.RedeliverPending()
	default:
		c.RestartAckWaits()
	}
}

// removeMessagesOfCleanSessions removes the messages that were waiting for clean sessions when the server crashed. On a
// standalone server, their consumers leave no file from which recovery could learn of them.
func (s *Stream) removeMessagesOfCleanSessions() {
	if s.Name == "$MQTT_msgs" && !s.Env.Clustered && s.Config().Retention == api.InterestRetention {
		s.remover.startUnneededRemoval(removeUnneeded, []string{">"})
	}
}

// ignoresUnwanted reports whether p is an MQTT message that no session wants, so that its size does not matter.
func (in *ingester) ignoresUnwanted(p *incomingMessage) bool {
	s := in.stream
	return s.Name == "$MQTT_msgs" && string(protocol.HeaderValue(p.header, protocol.IfWantedHeader)) == "true" && s.lacksInterest(p.subject)
}

// storesMQTTProperties reports whether the stream's headers are the properties of MQTT messages, which only max_payload
// limits.
func (s *Stream) storesMQTTProperties() bool {
	return s.Name == "$MQTT_msgs" || s.Name == "$MQTT_rmsgs" || s.Name == "$MQTT_qos2in"
}
