package trace

import "time"

// LifeType is the type of an event in the life of a stored message.
type LifeType string

// The types of lifecycle events. The values are the strings used in the trace messages that streams publish.
const (
	LifeDeliver       LifeType = "deliver"
	LifeRedeliver     LifeType = "redeliver"
	LifeAck           LifeType = "ack"
	LifeNak           LifeType = "nak"
	LifeTerm          LifeType = "term"
	LifeMaxDeliveries LifeType = "max_deliveries" // the consumer gave up after max_deliver attempts
	LifeExpire        LifeType = "expire"
	LifeDelete        LifeType = "delete"
	LifeMirror        LifeType = "mirror"    // a mirror stored the message
	LifeSource        LifeType = "source"    // a stream stored the message from one of its sources
	LifeRepublish     LifeType = "republish" // the stream published the message on its republish subject
)

// Life is one event in the life of a message after a stream has stored it. [otel.md 10]
type Life struct {
	Type    LifeType
	Time    time.Time
	Account string
	Stream  string
	Subject string
	Seq     uint64

	// To is the subject on which the message was republished. It is set only for LifeRepublish.
	To string

	// Consumer is the consumer's name, and Deliveries is the delivery count so far. Both are zero if no consumer is
	// involved.
	Consumer   string
	Deliveries uint64
	// Acknowledged is set if the consumer expects an acknowledgement. It does not mean that one has arrived.
	Acknowledged bool

	// Stored is when the stream stored the message. [O-46]
	Stored time.Time
	// Store identifies the OpenTelemetry span for storing the message. [O-46]
	Store SpanContext
}
