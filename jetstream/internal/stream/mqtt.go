package stream

// This file has the special rules for the streams in which MQTT keeps sessions and retained messages.

import (
	"cmp"

	"github.com/midge-nats/midge/protocol"
)

// acceptsMQTTDomain reports whether a message is meant for this stream's domain, and removes the header that says so.
// The MQTT streams of all domains have the same subjects, but the state of a session belongs in only one of them.
//
func (s *Stream) acceptsMQTTDomain(it *inboxItem) bool {
	domain := protocol.HeaderValue(it.header, protocol.IfDomainHeader)
	if domain == nil {
		return true
	}
	it.header = protocol.AppendWithoutHeader(nil, it.header, protocol.IfDomainHeader)
	return string(domain) == cmp.Or(s.Env.Domain, "_")
}

// mqttHeadroomBytes is how far the messages that freesMQTTStorage selects may exceed a storage limit.
const mqttHeadroomBytes = 1 << 20

// freesMQTTStorage reports whether MQTT has to store p before it can free storage: to resume or remove an existing session,
// to complete a delivery of QoS 2, or to remove a retained message. If a full account refused these messages, its devices
// could never fetch the backlog that fills it.
func (s *Stream) freesMQTTStorage(p *incomingMessage) bool {
	switch s.Name {
	case "$MQTT_sess":
		replaced := protocol.HeaderValue(p.header, "Nats-Expected-Last-Subject-Sequence")
		return replaced != nil && string(replaced) != "0"
	case "$MQTT_out", "$MQTT_rmsgs":
		return len(p.payload) == 0
	}
	return false
}

// redeliversInOrder reports whether redeliveries are sent without waiting for their commit, during which newer messages
// would overtake them. A resumed MQTT session must get its messages in order, and does not see delivery counts.
func (s *Stream) redeliversInOrder() bool { return s.Name == "$MQTT_msgs" }
