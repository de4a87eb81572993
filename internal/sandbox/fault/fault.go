// Package fault describes the effect of an injected fault, for packages that apply one without depending on package
// sandbox.
package fault

import (
	"time"

	"github.com/midge-nats/midge/internal/core"
)

// Effect is the effect of an injected fault on one message.
type Effect struct {
	// Name identifies the fault in traces.
	Name string
	// ID and Action identify the fault in the record.
	ID     int
	Action string
	// LoseAck withholds the PUBACK or PUBREC from an MQTT client.
	LoseAck bool
	// Duplicate delivers the message twice.
	Duplicate bool
	// Delay, if positive, postpones the delivery.
	Delay time.Duration
	// Drop discards the message. The remaining fields apply only together with Drop.
	Drop bool
	// NoResponders tells the publisher that the message had no receiver.
	NoResponders bool
	// Response, if not nil, is published to the message's reply subject.
	Response []byte
	// Status, if not nil, is a header block that is published instead of Response, without a payload.
	Status []byte
	// Disconnect closes the publisher's connection.
	Disconnect bool
}

// Injector is implemented by the [core.Sandbox] of a test server. Package mqtt needs it, because a fault also affects
// the stored copies and the acknowledgement of an MQTT message.
type Injector interface {
	// ChooseMQTTFault returns the fault to inject into a message of the MQTT client c, or nil. The message need not be
	// recorded yet. hasAck is true if the client expects an acknowledgement.
	ChooseMQTTFault(c *core.Conn, subject string, hasAck bool) *Effect
	// RecordFault records that f was injected into m, both in the trace of m and in the sandbox.
	RecordFault(m *core.Msg, f *Effect)
	// DropMsg discards m, and then responds to the publisher or disconnects it if f says so.
	DropMsg(p *core.Publisher, m *core.Msg, f *Effect)
	// DelayMsg copies m, a recorded message of the client c, and calls publish with the copy after the delay. It
	// returns false if the queue is full or the server is shutting down.
	DelayMsg(c *core.Conn, m *core.Msg, delay time.Duration, publish func(*core.Publisher, *core.Msg)) bool
}
