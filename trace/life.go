package trace

import "time"

// LifeType is the type of an event in the life of a stored message.
type LifeType string

// The event types, spelled as in the trace messages that streams publish.
const (
	LifeDeliver       LifeType = "deliver"
	LifeRedeliver     LifeType = "redeliver"
	LifeAck           LifeType = "ack"
	LifeNak           LifeType = "nak"
	LifeTerm          LifeType = "term"
	LifeMaxDeliveries LifeType = "max_deliveries"
	LifeExpire        LifeType = "expire"
	LifeDelete        LifeType = "delete"
	LifeMirror        LifeType = "mirror"
	LifeSource        LifeType = "source"
)

// Life is one event in the life of a message after a stream has stored it. [otel.md 10]
type Life struct {
	Type    LifeType
	Time    time.Time
	Account string
	Stream  string
	Subject string
	Seq     uint64

	// Consumer is the consumer's name, and Deliveries is the delivery count so far. Both are zero if no consumer is
	// involved. Acknowledged is set if the consumer expects an acknowledgement; it does not mean that one has arrived.
	Consumer     string
	Deliveries   uint64
	Acknowledged bool

	// Stored is when the message was stored, and Store is the span of that operation. [O-46]
	Stored time.Time
	Store  SpanContext
}
