package api

import "time"

// RemovalCause is the reason why a message was removed from its stream. [I-22]
type RemovalCause string

// The causes of a removal.
const (
	RemovedByMaxAge            RemovalCause = "max_age"
	RemovedByTTL               RemovalCause = "ttl"
	RemovedByMaxMsgs           RemovalCause = "max_msgs"
	RemovedByMaxBytes          RemovalCause = "max_bytes"
	RemovedByMaxMsgsPerSubject RemovalCause = "max_msgs_per_subject"
	RemovedByRollup            RemovalCause = "rollup"
	// RemovedByAck means that no consumer of an interest stream or work queue needed the message any more. They may
	// also have terminated it, or have been deleted.
	RemovedByAck    RemovalCause = "acknowledged"
	RemovedByPurge  RemovalCause = "purge"
	RemovedByDelete RemovalCause = "delete"
	// RemovedWithStream means that the whole stream was deleted. Only the history has this cause.
	RemovedWithStream RemovalCause = "stream_delete"
	// RemovedByFiring means that the message was a schedule, and has produced its last message.
	RemovedByFiring RemovalCause = "fired"
	// RemovedByUnknown means that the removal preceded the term of the stream's leader, that later removals have
	// displaced its record, or that the sequence never had a message.
	RemovedByUnknown RemovalCause = "unknown"
)

// Removal is what a stream remembers about a sequence that has no message. [I-22]
type Removal struct {
	RemovedBy RemovalCause `json:"removed_by"`
	// RemovedAt is the time of the removal, or zero if RemovedBy is unknown. If RemovedAfter is not zero, the removal
	// lies between the two, which are at most a second or a sixteenth of their age apart.
	RemovedAt    time.Time `json:"removed_at,omitzero"`
	RemovedAfter time.Time `json:"removed_after,omitzero"`
	// Limit is the present value of the stream's limit that RemovedBy names, in nanoseconds for max_age. It is 0 if
	// there is none.
	Limit int64 `json:"limit,omitempty"`
	// RequestedBy is who asked for the purge or delete, if that is known.
	RequestedBy *RemovalRequester `json:"requested_by,omitempty"`
	// Rollup is the message whose Nats-Rollup header has caused the removal, if that is known.
	Rollup *RollupMessage `json:"rollup,omitempty"`
	// FiredSeq is the sequence of the message that a schedule has produced, if that is known.
	FiredSeq uint64 `json:"fired_seq,omitempty"`
	// Unhandled lists the consumers that had yet to handle the message, sorted by name. A consumer that was created
	// after the removal is another one, even if it has the same name.
	Unhandled []UnhandledConsumer `json:"unhandled,omitempty"`
	// UnhandledIncomplete is set if the same may be true of consumers that are not listed, or are gone.
	UnhandledIncomplete bool `json:"unhandled_incomplete,omitempty"`
}

// RollupMessage is a message that has replaced earlier ones. Only Seq is set once it is gone itself, or without a
// permit. [I-3]
type RollupMessage struct {
	Seq     uint64 `json:"seq"`
	Scope   string `json:"scope,omitempty"` // "all" or "sub"
	Subject string `json:"subject,omitempty"`
	ID      string `json:"id,omitempty"`
}

// RemovalRequester is the connection that has asked for a purge or delete.
type RemovalRequester struct {
	Kind string `json:"kind,omitempty"` // "Client", or "Leafnode" for a client behind the leafnode Name
	Name string `json:"name,omitempty"`
	User string `json:"user,omitempty"`
	// OtherAccount is set, and all else is empty, if the request came from an account that imports the API. [I-3]
	OtherAccount bool `json:"other_account,omitempty"`
}

// UnhandledConsumer is a consumer that had yet to handle a message when it was removed. [I-33]
type UnhandledConsumer struct {
	Name  string         `json:"name"`
	State UnhandledState `json:"state"`
}

// UnhandledState says how far a consumer had got with a message when it was removed.
type UnhandledState string

// The states of an UnhandledConsumer.
const (
	UnhandledWaiting        UnhandledState = "waiting"
	UnhandledUnacknowledged UnhandledState = "unacknowledged"
	// UnhandledIfMatching means that the message was waiting if it matched the consumer's filters. A large purge does
	// not read the subjects of its messages.
	UnhandledIfMatching UnhandledState = "unknown"
)
