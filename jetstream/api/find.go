package api

import "time"

// FindPrefix plus the name of a stream is the name of the request that takes a FindRequest. [I-20]
const FindPrefix = "STREAM.FIND."

// FindRequest asks for one step of a search, from newer to older messages. A message must match all fields that are
// set.
type FindRequest struct {
	// Seq is the only field that selects messages without a permit; see PermitDigestHeader.
	Seq     uint64      `json:"seq,omitempty"`
	ID      string      `json:"id,omitempty"`       // the Nats-Msg-Id
	TraceID string      `json:"trace_id,omitempty"` // of a traceparent header
	Header  *FindHeader `json:"header,omitempty"`
	Subject string      `json:"subject,omitempty"` // may have wildcards
	Since   time.Time   `json:"since,omitzero"`
	Until   time.Time   `json:"until,omitzero"`
	// CopiesOf selects the messages that this stream has taken from another. A mirror needs no permit for that.
	CopiesOf *FindOrigin `json:"copies_of,omitempty"`

	// Before is the FindResponse.Next of the previous step.
	Before uint64 `json:"before,omitempty"`
	// ConsumersAfter skips the consumers up to this name; see FoundMessage.MoreConsumers.
	ConsumersAfter string `json:"consumers_after,omitempty"`
	// Limit and MaxBytes lower the server's limits on the number of messages and on the size of the response.
	Limit    int `json:"limit,omitempty"`
	MaxBytes int `json:"max_bytes,omitempty"`
}

// AnyTraceID is the FindRequest.TraceID that selects each stored message with a trace id.
const AnyTraceID = "*"

// FindHeader is a header that a message must have. The case of the name does not matter.
type FindHeader struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// FindOrigin names messages of another stream of the account.
type FindOrigin struct {
	Stream   string   `json:"stream"`
	StreamID string   `json:"stream_id"` // see FindResponse.StreamID
	Seqs     []uint64 `json:"seqs"`
}

// FindResponse is the result of one step of a search.
type FindResponse struct {
	Response
	Disclosure
	// Refused is set if nothing was searched, because the request needs a permit and has none.
	Refused bool `json:"refused,omitempty"`
	// Imported is set if the request has come from another account than the stream's.
	Imported bool `json:"imported,omitempty"`
	// StreamID, Created and Domain distinguish the stream from others of the same name.
	StreamID string    `json:"stream_id,omitempty"`
	Created  time.Time `json:"created,omitzero"`
	Domain   string    `json:"domain,omitempty"`
	// InMemory is set for memory storage. ServerStarted is when the stream's server started, if it has only one.
	InMemory      bool      `json:"in_memory,omitempty"`
	ServerStarted time.Time `json:"server_started,omitzero"`
	// LeaderStarted is when the server of a memory stream's leader started. Earlier messages and records may be gone.
	LeaderStarted time.Time `json:"leader_started,omitzero"`
	// RemovedUpTo answers a search by trace id: the stream still has all messages that it has stored after that time.
	RemovedUpTo time.Time `json:"removed_up_to,omitzero"`
	// WorkQueue is set if the stream keeps a message until a consumer has taken it.
	WorkQueue bool `json:"work_queue,omitempty"`
	// Interest is set if it keeps a message until all its consumers have.
	Interest bool `json:"interest,omitempty"`
	// Now is the time by the stream's clock, which the times of its messages are by.
	Now time.Time `json:"now,omitzero"`

	Messages []FoundMessage `json:"messages,omitempty"`
	// Next is the FindRequest.Before of the next step, or 0 if the search is complete.
	Next uint64 `json:"next,omitempty"`
	// Searched counts the messages that this step has read, and BackTo is the time of the oldest of them.
	Searched uint64    `json:"searched,omitempty"`
	BackTo   time.Time `json:"back_to,omitzero"`
	// Damaged counts the messages that this step could not read.
	Damaged uint64 `json:"damaged,omitempty"`

	// CopiedTo names the account's streams that mirror or source this one, if Messages is not empty. MoreCopies is set
	// if not all names fit.
	CopiedTo   []string `json:"copied_to,omitempty"`
	MoreCopies bool     `json:"more_copies,omitempty"`
	// Republishes is set if Messages is not empty, and a stream of the account may store what this one republishes.
	Republishes bool `json:"republishes,omitempty"`
}

// The states of a FoundMessage. [I-22]
const (
	MessageStored  = "stored"
	MessageRemoved = "removed"
)

// FoundMessage is what a stream knows about one of its messages. It never has the payload. [I-3] [I-21]
type FoundMessage struct {
	Stream string `json:"stream"`
	Seq    uint64 `json:"seq"`
	// Subject, ID and Time are left out if they are unknown, as for most removed messages. The first two need a permit.
	Subject string    `json:"subject,omitempty"`
	ID      string    `json:"id,omitempty"`
	Time    time.Time `json:"time,omitzero"`
	// Size is that of the headers and the payload of a stored message, in bytes. It needs a permit.
	Size int `json:"size,omitempty"`
	// Traceparent is the header of that name, if it has the usual length. It needs a permit.
	Traceparent string `json:"traceparent,omitempty"`
	// TraceID takes its place for a removed message that was found by an id or sequence, if the stream remembers it.
	TraceID string `json:"trace_id,omitempty"`
	// Schedule is set if the message is a schedule that has yet to fire. It needs a permit.
	Schedule bool `json:"schedule,omitempty"`
	// Truncated is set if the end of Subject or ID was cut off, so that the response fits.
	Truncated bool `json:"truncated,omitempty"`
	// Damaged is set if the message is stored, but cannot be read.
	Damaged bool `json:"damaged,omitempty"`
	// Unverified is set if the message cannot be read, so that it may lie outside the request's Subject, Since and
	// Until.
	Unverified bool        `json:"unverified,omitempty"`
	CopyOf     *CopyOrigin `json:"copy_of,omitempty"`
	// RepublishOf is the message that a stream has republished as this one, according to its headers.
	RepublishOf *CopyOrigin `json:"republish_of,omitempty"`

	State    string `json:"state"`
	*Removal        // nil for a stored message; Unhandled is empty, because Consumers has it

	// Consumers is sorted by name. If MoreConsumers is set, a request with Seq and ConsumersAfter gets the next ones.
	Consumers     []ConsumerMessageState `json:"consumers"`
	MoreConsumers bool                   `json:"more_consumers,omitempty"`
	// Abandoned is set if a consumer that has been deleted may not have handled the message. A stream sets it only for
	// a removed message, and midge find adds what the history knows. A work queue keeps the message for another
	// consumer instead.
	Abandoned bool `json:"abandoned,omitempty"`
	// LeftAt is when a consumer was deleted that may have left the message. The history of that time tells if it has.
	LeftAt time.Time `json:"left_at,omitzero"`
	// CopiedElsewhere is set if a mirror or source in another account or domain is to get the message.
	CopiedElsewhere bool `json:"copied_elsewhere,omitempty"`
	// ConsumersRedacted is set if consumers with a filter are left out, because the request had no permit. [I-3]
	ConsumersRedacted bool `json:"consumers_redacted,omitempty"`
}

// IsInDomain reports whether the origin of a mirror or source is a stream of the same account in the given domain.
func (s *StreamSource) IsInDomain(domain string) bool {
	return s.External == nil || s.External.APIPrefix == "$JS."+domain+".API"
}

// CopyOrigin is the message from which a mirror or source has made a copy.
type CopyOrigin struct {
	Stream string `json:"stream"`
	Seq    uint64 `json:"seq"`
	// StreamID is the FindResponse.StreamID that the stream had, if that is known.
	StreamID string `json:"stream_id,omitempty"`
	Mirror   bool   `json:"mirror,omitempty"` // the copy is in a mirror, which keeps the sequence and the time
	// External is set if the stream may be in another account or domain.
	External bool `json:"external,omitempty"`
}
