package mqtt

// This file closes a connection whose consumer somebody else has deleted. The client would otherwise miss all further
// messages of QoS 1 and 2 without noticing. Resuming the session creates the consumer again.

import (
	"bytes"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/mqtt/packet"
)

// consumerDeletedPrefix begins the subject of the advisory about a deleted consumer, which ends in STREAM.CONSUMER.
const consumerDeletedPrefix = "$JS.EVENT.ADVISORY.CONSUMER.DELETED."

var errConsumerDeleted = packet.NewError(packet.UnspecifiedError, "a consumer of the session was deleted")

// handleConsumerDeleted handles the advisory about a deleted consumer of the messages stream.
func (a *account) handleConsumerDeleted(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
	name := string(m.Subject[bytes.LastIndexByte(m.Subject, '.')+1:])
	if _, isBound := a.connsByConsumer.Load(name); isBound {
		if _, isPending := a.consumerChecks.LoadOrStore(name, nil); !isPending {
			a.server.deps.Broker.Go("mqtt consumer check", func() { a.closeIfConsumerMissing(name) })
		}
	}
	return true
}

// checkConsumersAfterReopening closes the connections whose ephemeral consumers have ended without an advisory, because
// the server's own stream was closed, for example while JetStream was disabled for the account.
func (a *account) checkConsumersAfterReopening() {
	if !a.hasOwnStreams.Load() {
		return
	}
	var names []string
	for name := range a.connsByConsumer.Range {
		names = append(names, name.(string))
	}
	_ = a.server.runInParallel(len(names), func(i int) error { // no call fails
		a.closeIfConsumerMissing(names[i])
		return nil
	})
}

// closeIfConsumerMissing closes the connection that is bound to the named consumer, if the API confirms the deletion.
// An advisory alone does not prove it, because clients can publish on its subject.
func (a *account) closeIfConsumerMissing(name string) {
	// A clean CONNECT on another server also deletes the consumers. Let its takeover close the connection first,
	// because the close reason decides whether the will is published.
	if !a.server.sleepUnlessStopped(retryPause) {
		return
	}
	a.consumerChecks.Delete(name)
	c, isBound := a.connsByConsumer.Load(name)
	if !isBound {
		return
	}
	_, err := a.requestJetStreamAPI(a.messages, a.requestDeadline(), "CONSUMER.INFO."+a.messages.name+"."+name, nil)
	if hasCode(err, codeConsumerNotFound) && a.connsByConsumer.CompareAndDelete(name, c) {
		c.(*Conn).fail(errConsumerDeleted)
	}
}
