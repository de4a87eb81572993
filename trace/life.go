package trace

import (
	"encoding/json"
	"time"
)

// FollowHeader asks the streams that store a traced message to follow it. Its value is for how long, such as "30s". It
// is a midge extension. [D-40]
const FollowHeader = "Midge-Trace-Follow"

// Limits on following stored messages. [D-41]
const (
	MaxFollowTime        = 5 * time.Minute
	MaxFollowedConsumers = 100 // for each message; mirrors and sources count too
	// FollowHeartbeat is the longest time for which a stream that follows a message sends no event.
	FollowHeartbeat = 2 * time.Second
)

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

// The further types of events that a stream sends only while it follows a message. [D-40]
const (
	LifeStored    LifeType = "stored"    // the first event; it has Matches
	LifeClient    LifeType = "client"    // the client of the consumer's last delivery has become known
	LifeTimeout   LifeType = "timeout"   // the ack wait of a delivery has ended
	LifeCopy      LifeType = "copy"      // the mirror or source in To has confirmed that it has the message
	LifeDiscard   LifeType = "discard"   // the mirror or source in To has not stored the message, and never will
	LifeFire      LifeType = "fire"      // the message was a schedule, which has produced its last message on To
	LifeSkip      LifeType = "skip"      // the consumer will not deliver the message any more
	LifeRemove    LifeType = "remove"    // the stream has removed the message before all consumers had finished with it
	LifeEnd       LifeType = "end"       // the last event; its Reason is one of the Follow constants
	LifeHeartbeat LifeType = "heartbeat" // about no message; see Life.Feed
)

// IsOnlyForFollowing reports whether t is one of those further types.
func (t LifeType) IsOnlyForFollowing() bool {
	switch t {
	case LifeStored, LifeClient, LifeTimeout, LifeCopy, LifeDiscard, LifeFire, LifeSkip, LifeRemove, LifeEnd, LifeHeartbeat:
		return true
	}
	return false
}

// The reasons of a LifeEnd event. After any but the first two, it is unknown what the consumers that had not finished
// have done.
const (
	FollowDone         = "done"          // all consumers that were followed have finished with the message
	FollowRemoved      = "removed"       // see LifeRemove
	FollowTimeLimit    = "time_limit"    // the time for following has passed
	FollowMessageLimit = "message_limit" // too many messages are followed
	FollowLeaderChange = "leader_change" // the server no longer leads the stream
	FollowStopped      = "stopped"       // the server has shut down, or the stream was deleted or moved
	FollowLost         = "lost"          // added by the reader: events are missing, or the server has fallen silent
)

// The reasons of a LifeSkip event.
const (
	SkipConsumerDeleted = "consumer_deleted"
	SkipPassedOver      = "passed_over" // the consumer was reset past the message, or its filters have changed
)

// Life is one event in the life of a message after a stream has stored it. [otel.md 10]
type Life struct {
	Type    LifeType  `json:"type"`
	Time    time.Time `json:"ts"`
	Account string    `json:"acc"`
	Stream  string    `json:"stream"`
	Seq     uint64    `json:"seq"`
	Subject string    `json:"subject"`

	// To is, for LifeRepublish, the subject on which the message was republished. For LifeCopy and LifeDiscard it is
	// the name of the stream that was to get the copy, if known.
	To string `json:"to,omitempty"`

	// Consumer is the consumer's name, and Deliveries is the delivery count so far. Both are zero if no consumer is
	// involved.
	Consumer   string `json:"consumer,omitempty"`
	Deliveries uint64 `json:"deliveries,omitempty"`
	// Acknowledged is set if the consumer expects an acknowledgement. It does not mean that one has arrived.
	Acknowledged bool `json:"expects_ack,omitempty"`
	// Client got the delivery that the event is about. It is zero if that is not known yet, or not to be shown.
	Client LifeClientInfo `json:"client,omitzero"`
	// Implied is set for a LifeAck that follows from the acknowledgement of a later message, and so has no Client. It
	// is set for a LifeCopy if the mirror or source is only known to be past the message, which it may have discarded.
	// It is set for the LifeDeliver of a followed message if ack_policy is none, unless the consumer is an ordered one.
	Implied bool `json:"implied,omitempty"`
	// IsLast is set for a LifeCopy if the other stream has no consumer, and for a LifeRepublish if no stream of the
	// account can store the message. No further work follows from either.
	IsLast bool `json:"last,omitempty"`
	// Delay is the time for which a LifeNak has postponed the next delivery.
	Delay time.Duration `json:"delay,omitempty"`

	// Reason is set for LifeEnd, LifeSkip and LifeRemove. For the last it is a cause such as "max_age", or empty.
	// For LifeDiscard it is the reason of the drop, such as "duplicate".
	Reason string `json:"reason,omitempty"`
	// Matches is set for LifeStored.
	Matches *LifeMatches `json:"matches,omitempty"`
	// MsgID is the message's Nats-Msg-Id. It is set only for spans.
	MsgID string `json:"-"`

	// FollowID is the "follow_id" of a watch's result about the message.
	FollowID string `json:"follow_id,omitempty"`
	// Feed identifies the events that one leader of a stream sends to one destination, and FeedSeq numbers them from 1.
	// By a gap or by silence, a reader notices that it has missed some. They are zero unless the message is followed.
	Feed    string `json:"feed,omitempty"`
	FeedSeq uint64 `json:"feed_seq,omitempty"`
	// Server is the name of the server that has sent the event. ParseLife sets it.
	Server string `json:"-"`

	// Stored is when the stream stored the message. [O-46]
	Stored time.Time `json:"-"`
	// Store identifies the OpenTelemetry span for storing the message. [O-46]
	Store SpanContext `json:"-"`
}

// LifeClientInfo names the client of a delivery. Any field may be empty.
type LifeClientInfo struct {
	Name   string `json:"name,omitempty"`
	User   string `json:"user,omitempty"` // only for watches
	Server string `json:"server,omitempty"`
}

// LifeMatches lists the consumers that were to get a message when it was stored.
type LifeMatches struct {
	Consumers []LifeConsumer `json:"consumers,omitempty"` // sorted by name
	// Omitted counts the further ones, which are not followed; see MaxFollowedConsumers.
	Omitted int `json:"omitted,omitempty"`
	// IsWorkQueue is set if the stream keeps the message until a consumer has taken it.
	IsWorkQueue bool `json:"work_queue,omitempty"`
}

// LifeConsumer is a consumer that a stored message matches.
type LifeConsumer struct {
	Name   string `json:"name"`
	IsPush bool   `json:"push,omitempty"`
	// IsHeldBack is set if the consumer was paused, or had reached its max_ack_pending.
	IsHeldBack bool `json:"held_back,omitempty"`
	// IsCopy is set if the consumer feeds a mirror or source. To is then the name of that stream, if known.
	IsCopy bool   `json:"copy,omitempty"`
	To     string `json:"to,omitempty"`
}

// ParseLife reads a message from a trace destination, and reports whether it is a lifecycle event. The body may be
// untrusted input.
func ParseLife(body []byte) (Life, bool) {
	var m struct {
		Server struct{ Name string }
		JS     Life
	}
	if json.Unmarshal(body, &m) != nil || m.JS.Type == "" {
		return Life{}, false
	}
	m.JS.Server = m.Server.Name
	return m.JS, true
}
