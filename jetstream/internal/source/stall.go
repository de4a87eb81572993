package source

import (
	"bytes"

	"github.com/midge-nats/midge/jetstream/api"
)

// An origin may respond to every API request and still deliver nothing, typically because an account or a leafnode
// shares only some of the subjects that sourcing needs. This file recognizes the two ways in which that shows. [J-152]

const (
	// flowControlStallTimeout is how long heartbeats may go on naming a flow control request that has been answered.
	// The first heartbeats may have crossed the response.
	flowControlStallTimeout = originHeartbeat * 3 / 2
	// maxSilentConsumers is how many consumers in a row may send nothing before that is reported. One may just have
	// been lost with its link.
	maxSilentConsumers = 2
)

// stall holds the signs that messages, or the responses to them, do not get through.
type stall struct {
	flowControlReply []byte // the reply subject that the heartbeats name in Nats-Consumer-Stalled, or nil
	flowControlSince int64  // when the first of those heartbeats arrived, in Unix nanoseconds
	silentConsumers  int    // consumers that the origin has confirmed since anything last arrived on the deliver subject
	err              *api.Error
}

// checkFlowControlStall is called for each heartbeat. reply is the subject on which the consumer awaits a flow control
// response, or empty if it awaits none.
func (src *Source) checkFlowControlStall(reply []byte) {
	now := src.env.Clock.Real.Now()
	isHeldBack := src.waiting.hasMessages() || (src.durable && src.awaitingFirstMessage) // see respondToFlowControl
	switch s := &src.stall; {
	case len(reply) == 0 || isHeldBack:
		*s = stall{}
	case !bytes.Equal(reply, s.flowControlReply):
		*s = stall{flowControlReply: bytes.Clone(reply), flowControlSince: now}
	case now-s.flowControlSince > int64(flowControlStallTimeout):
		src.reportStall(api.ErrSourceConsumerFlowControlStalled, "$JS.FC.>")
	}
}

// checkDeliveryStall is called when the origin has confirmed a consumer, which then sends at least heartbeats.
func (src *Source) checkDeliveryStall() {
	src.stall.flowControlReply = nil
	src.stall.silentConsumers++
	if src.stall.silentConsumers <= maxSilentConsumers {
		return
	}
	err := api.ErrSourceConsumerSetupFailed
	if src.isMirror {
		err = api.ErrMirrorConsumerSetupFailed
	}
	src.reportStall(err.With("nothing arrives on the deliver subject of the origin's consumer"), src.deliverSubject)
}

// reportStall makes err the error in the stream info until the stall ends, and logs it once. subj is the subject that
// does not get through.
func (src *Source) reportStall(err *api.Error, subj string) {
	if src.stall.err == nil {
		src.env.Log.Warnf("JetStream stream '%s > %s' gets no messages from %q: %s: check the exports, imports and permissions for %.256q",
			src.env.Account.Name(), src.env.Stream, src.config.Name, err.Description, subj)
	}
	src.stall.err = err
}
