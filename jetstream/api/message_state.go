package api

import "time"

// DeliveryState says what a consumer has done with one message. [I-21]
type DeliveryState string

// The states of a message for a consumer.
const (
	StateFiltered       DeliveryState = "filtered"       // the consumer's filter does not match it
	StateBeforeStart    DeliveryState = "before_start"   // the consumer began after it, or was moved past it
	StateWaiting        DeliveryState = "waiting"        // it has not been delivered
	StateUnacknowledged DeliveryState = "unacknowledged" // it has been delivered, and awaits its acknowledgement
	StateAcknowledged   DeliveryState = "acknowledged"
	StateTerminated     DeliveryState = "terminated"
	StateMaxDeliveries  DeliveryState = "max_deliveries" // the consumer has given it up
	StateSettled        DeliveryState = "settled"        // the consumer is done with it, and the server no longer knows how
)

// The values of ConsumerMessageState.LastFailure.
const (
	FailedByNak     = "nak"
	FailedByTimeout = "timeout"
)

// ClientIdentity names a client of the asker's account.
type ClientIdentity struct {
	Name   string `json:"name,omitempty"`
	User   string `json:"user,omitempty"`
	Server string `json:"server,omitempty"`
}

// AttemptEnd says how a delivery has ended.
type AttemptEnd string

// The ends of an Attempt.
const (
	AttemptOpen         AttemptEnd = "open" // the consumer still waits for the client's answer
	AttemptAcknowledged AttemptEnd = "acknowledged"
	AttemptRefused      AttemptEnd = "refused"   // with a NAK
	AttemptTimedOut     AttemptEnd = "timed_out" // the ack wait has passed
	AttemptGivenUp      AttemptEnd = "given_up"  // the last one that max_deliver allows has failed; see LastFailure
	AttemptTerminated   AttemptEnd = "terminated"
	// AttemptUnknown means that it has ended in another way, as by the answer to an earlier one, or that the leader
	// does not know how.
	AttemptUnknown AttemptEnd = "unknown"
)

// Attempt is one delivery of a message by a consumer. Members that are unknown are zero. [I-21]
type Attempt struct {
	// Delivery is the delivery count, 1 for the first. A list of attempts may leave some out.
	Delivery uint64 `json:"delivery"`
	// Client got the delivery.
	Client *ClientIdentity `json:"client,omitempty"`
	Start  time.Time       `json:"start,omitzero"`
	// Duration is the time from Start to the end or, for an open attempt, to the time of the response.
	Duration time.Duration `json:"duration,omitempty"`
	End      AttemptEnd    `json:"end"`
	// AcknowledgedAfter is the time from Start to an acknowledgement that came after the attempt had failed.
	AcknowledgedAfter time.Duration `json:"acknowledged_after,omitempty"`
	// Implied is set if the acknowledgement that has ended the attempt may be that of a later message, and of another
	// client.
	Implied bool `json:"implied,omitempty"`
	// AckDenied is set if permissions are known to have refused the client's answer.
	AckDenied bool `json:"ack_denied,omitempty"`
}

// ConsumerMessageState is the state of one message for one consumer. Members that are unknown or do not apply are zero.
// [I-21]
type ConsumerMessageState struct {
	Name  string        `json:"name"`
	State DeliveryState `json:"state"`
	// Time is when the message was given up, terminated or acknowledged late or, if it is unacknowledged, when it was
	// first delivered.
	Time       *time.Time `json:"time,omitempty"`
	Deliveries uint64     `json:"deliveries,omitempty"`
	// Attempts are the deliveries that the leader knows of, the earliest first. Deliveries may be higher than their
	// number.
	Attempts []Attempt `json:"attempts,omitempty"`
	// NextDelivery is when an unacknowledged message is due again.
	NextDelivery *time.Time `json:"next_delivery,omitempty"`
	// Holder is the client that got the last delivery. For an acknowledged message, it is set only if the consumer has
	// several.
	Holder *ClientIdentity `json:"holder,omitempty"`
	// LastFailure is how the last delivery of a given-up message has failed: FailedByNak or FailedByTimeout.
	LastFailure string `json:"last_failure,omitempty"`
	// Reason is the beginning of the text with which the client has terminated the message. It needs a permit.
	Reason string `json:"reason,omitempty"`
	// Ahead is the number of messages that the consumer delivers before a waiting one.
	Ahead uint64 `json:"ahead,omitempty"`
	// AheadAtMost is set if Ahead is only an upper bound, because counting would hold up the stream.
	AheadAtMost bool `json:"ahead_at_most,omitempty"`
	// Filters are the filter subjects that a filtered message does not match. With Uncertain, they are set if they
	// alone decide whether the message was meant for the consumer.
	Filters []string `json:"filters,omitempty"`
	// Missed is set if the stream removed the message before the consumer was done with it. The consumer will not
	// deliver it.
	Missed bool `json:"missed,omitempty"`
	// Uncertain qualifies Missed and StateAcknowledged: the message may not have been meant for the consumer, as a rule
	// because its subject is no longer known.
	Uncertain bool `json:"uncertain,omitempty"`
	// MayBeRedelivered is set for an acknowledged message whose Attempts are forgotten, if it may have had several.
	MayBeRedelivered bool `json:"may_be_redelivered,omitempty"`
	// Retrying is set for a failed message that waits to be delivered again, or has been and is unacknowledged.
	Retrying bool `json:"retrying,omitempty"`
	// Dismissed qualifies StateTerminated: the message was given up or terminated, and then taken off the failed ones.
	Dismissed bool `json:"dismissed,omitempty"`
	// Skipped qualifies StateBeforeStart: the consumer was moved past the message, which may have been meant for it.
	Skipped bool `json:"skipped,omitempty"`
	// Implied is set if a message counts as acknowledged even if no client has received it, because the ack policy is
	// none or all.
	Implied bool `json:"implied,omitempty"`
	// Push is set for a push consumer that has not delivered the message.
	Push bool `json:"push,omitempty"`
	// AwaitsPull is set if only pull requests are needed to deliver a waiting message: the consumer is not paused, and
	// has not reached its max_ack_pending.
	AwaitsPull bool `json:"awaits_pull,omitempty"`
	// Ordered is set for an ordered consumer, whose client notices a gap and asks again with a new consumer.
	Ordered bool `json:"ordered,omitempty"`
	// Started is set for a settled message, unless the consumer is known to have gone back to it. It is when the
	// consumer was created or, as far as the leader knows, last reset. An earlier record of a drop does not tell how
	// the message was settled.
	Started *time.Time `json:"started,omitempty"`
	// StartedIfTerminated takes the place of Started for a message that may have been terminated, but not given up.
	StartedIfTerminated *time.Time `json:"started_if_terminated,omitempty"`
	// Detail is a clause that qualifies the state, such as the reason why it is only StateSettled.
	Detail string `json:"detail,omitempty"`
}
