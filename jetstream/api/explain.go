package api

import (
	"encoding/json"
	"slices"
	"time"
)

// Cause is the reason why a consumer is stuck, or CauseHealthy. [I-10]
type Cause string

// The causes. If several hold, the first is the root cause.
const (
	CauseNoLeader             Cause = "no_leader"
	CausePaused               Cause = "paused"
	CauseAckDenied            Cause = "ack_denied"
	CauseDeliveryLost         Cause = "delivery_lost"
	CausePullRefused          Cause = "pull_refused"
	CauseNoClient             Cause = "no_client"
	CauseAckLate              Cause = "ack_late"
	CauseMaxAckPending        Cause = "max_ack_pending"
	CauseFlowControl          Cause = "flow_control"
	CauseRedelivering         Cause = "redelivering"
	CauseFilterMatchesNothing Cause = "filter_matches_nothing"
	CauseNotStarted           Cause = "not_started"
	CauseFallingBehind        Cause = "falling_behind"
	CauseUnknown              Cause = "unknown" // none is known to hold, but the leader is too new to have seen one
	CauseHealthy              Cause = "healthy"
)

// Causes returns all causes, in their order.
func Causes() []Cause {
	return []Cause{
		CauseNoLeader, CausePaused, CauseAckDenied, CauseDeliveryLost, CausePullRefused, CauseNoClient, CauseAckLate, CauseMaxAckPending,
		CauseFlowControl, CauseRedelivering, CauseFilterMatchesNothing, CauseNotStarted, CauseFallingBehind, CauseUnknown, CauseHealthy,
	}
}

// StuckAfterKey is the key in a consumer's metadata that sets how long a message may wait before the consumer is stuck
// for lack of a client or of progress. Its value is a duration such as "26h". [I-16]
const StuckAfterKey = "midge.stuck_after"

// StuckAfter returns the duration under StuckAfterKey, or 0 if there is none or it is not valid.
func (c *ConsumerConfig) StuckAfter() time.Duration {
	d, err := time.ParseDuration(c.Metadata[StuckAfterKey])
	if err != nil {
		return 0
	}
	return max(d, 0)
}

// Diagnosis is the verdict on a consumer, mirror or source, with its cause. Its sentences quote names that clients have
// chosen.
type Diagnosis struct {
	Cause  Cause   `json:"cause"`
	Text   string  `json:"text"`
	Remedy string  `json:"remedy"` // empty for CauseHealthy, and if what to do is unknown
	Also   []Cause `json:"also"`   // the other causes that hold
	Notes  []Note  `json:"notes,omitempty"`
	Disclosure
}

// IsWell reports whether the cause is CauseHealthy, and no note is a problem.
func (d *Diagnosis) IsWell() bool { return d.Cause == CauseHealthy && !HasProblem(d.Notes) }

// NoteKind is the topic of a Note. Later versions may add kinds.
type NoteKind string

// The kinds of notes about a consumer, about a stream, and about a mirror or source.
const (
	NoteFilter     NoteKind = "filter"
	NoteRemoved    NoteKind = "removed"
	NoteGivenUp    NoteKind = "given_up"
	NoteTerminated NoteKind = "terminated"
	NoteRecreated  NoteKind = "recreated"
	NoteReset      NoteKind = "reset"
	NoteHeld       NoteKind = "held"
	NoteTimedOut   NoteKind = "timed_out"
	NotePaced      NoteKind = "paced"
	NoteInProgress NoteKind = "in_progress"
	NoteStranded   NoteKind = "stranded"
	NoteShared     NoteKind = "shared"
	NoteFinding    NoteKind = "finding" // added by the tools

	NoteRefused    NoteKind = "refused"
	NoteDuplicates NoteKind = "duplicates"
	NoteNoInterest NoteKind = "no_interest"
	NoteUnclaimed  NoteKind = "unclaimed"
	NoteMemory     NoteKind = "memory"

	NoteBlocked NoteKind = "blocked"
	NoteStalled NoteKind = "stalled"
)

// Note is something besides the cause that may explain missing, repeated or late messages. [I-15]
type Note struct {
	Kind    NoteKind `json:"kind"`
	Problem bool     `json:"problem"` // messages are being lost or kept out at present
	Text    string   `json:"text"`
	Remedy  string   `json:"remedy,omitempty"`
	Seq     uint64   `json:"seq,omitempty"` // of the last message that was lost
	Disclosure
}

// HasProblem reports whether one of the notes is a problem.
func HasProblem(notes []Note) bool {
	return slices.ContainsFunc(notes, func(n Note) bool { return n.Problem })
}

// HasRedaction reports whether one of the notes would say more to an asker with a permit.
func HasRedaction(notes []Note) bool {
	return slices.ContainsFunc(notes, func(n Note) bool { return n.Redacted })
}

// ConsumerSummary is the diagnosis of a consumer, with its backlog.
type ConsumerSummary struct {
	Stream   string `json:"stream"`
	Consumer string `json:"consumer"`
	Diagnosis
	// CauseOffset is the number of bytes at the start of Text that only describe the backlog.
	CauseOffset   int    `json:"cause_offset,omitempty"`
	NumPending    uint64 `json:"num_pending"`     // messages that wait for their first delivery
	NumAckPending int    `json:"num_ack_pending"` // delivered messages that are not acknowledged
	// Failed is left out if the consumer's server keeps no list of failed messages. [J-184]
	Failed *FailedCounts `json:"failed,omitempty"`
	// Unknown lists the causes that could not be checked, and UnknownReason says why. [I-12] [I-13]
	Unknown       []Cause `json:"unknown,omitempty"`
	UnknownReason string  `json:"unknown_reason,omitempty"`
}

// PendingMessage is a message that a consumer has delivered, and that is not acknowledged.
type PendingMessage struct {
	Seq            uint64          `json:"seq"`
	Subject        string          `json:"subject,omitempty"`
	ID             string          `json:"id,omitempty"` // its Nats-Msg-Id
	Deliveries     uint64          `json:"deliveries"`
	FirstDelivered *time.Time      `json:"first_delivered"` // nil if unknown
	NextDelivery   *time.Time      `json:"next_delivery"`   // nil if the last delivery was the final one
	Holder         *ClientIdentity `json:"holder"`          // nil if unknown
}

// MarshalJSON gives a message without a Nats-Msg-Id an empty id, to tell it from one whose subject and id are left out.
func (m PendingMessage) MarshalJSON() ([]byte, error) {
	type plain PendingMessage
	if m.Subject == "" {
		return json.Marshal(plain(m))
	}
	return json.Marshal(struct {
		plain
		ID string `json:"id"`
	}{plain(m), m.ID})
}

// ConsumerExplanation is the diagnosis of a consumer, with its oldest unacknowledged and failed messages.
type ConsumerExplanation struct {
	ConsumerSummary
	Disclosure
	Pending      []PendingMessage `json:"pending"`
	OldestFailed []FailedMessage  `json:"oldest_failed,omitempty"`
	Time         time.Time        `json:"time"` // by the server's clock
}

// ConsumerExplainResponse is the response to STREAM.EXPLAIN.<stream>.<consumer>, whose request has no body.
type ConsumerExplainResponse struct {
	Response
	*ConsumerExplanation
}

// IsRedacted reports whether subjects and ids are left out.
func (r *ConsumerExplainResponse) IsRedacted() bool {
	return r.ConsumerExplanation != nil && r.Redacted
}

// AllowStaleHeader lets any server answer a STREAM.NAMES with what it knows, if the cluster has no meta leader. A
// single server adds its offline streams. The value does not matter. [I-11]
const AllowStaleHeader = "Midge-Allow-Stale"

// StreamExplainRequest is the body of STREAM.EXPLAIN.<stream>.
type StreamExplainRequest struct {
	// After is the Next of the previous page. Unlike an offset, it skips nothing if consumers are deleted meanwhile.
	After string `json:"after,omitempty"`
}

// SourceSummary is the diagnosis of a stream's mirror or source.
type SourceSummary struct {
	Stream string `json:"stream"`
	Origin string `json:"origin"`
	Kind   string `json:"kind"` // "mirror" or "source"
	Diagnosis
	Lag uint64 `json:"lag"`
}

// StreamExplainResponse is one page of the diagnoses of a stream's sources and consumers, in this order.
type StreamExplainResponse struct {
	Response
	Disclosure
	// NoLeader is set if the stream has no leader. Its consumers are then unknown.
	NoLeader  *Diagnosis        `json:"no_leader,omitempty"`
	Notes     []Note            `json:"notes,omitempty"` // about the stream itself; only on the first page
	Sources   []SourceSummary   `json:"sources,omitempty"`
	Consumers []ConsumerSummary `json:"consumers,omitempty"`
	Next      string            `json:"next,omitempty"` // empty on the last page
}

// CauseReport has the causes of the consumers that one server leads. [I-14]
type CauseReport struct {
	Accounts []AccountCauses `json:"accounts,omitempty"`
	// Stuck lists the consumers that are not healthy, in the order of their causes. NumUnlisted more had no room.
	Stuck       []StuckConsumer `json:"stuck,omitempty"`
	NumUnlisted int             `json:"unlisted,omitempty"`
	// Problems lists the notes that are problems, except those of stuck consumers. NumUnlistedProblems more had no
	// room.
	Problems            []ProblemNote `json:"problems,omitempty"`
	NumUnlistedProblems int           `json:"unlisted_problems,omitempty"`
}

// ProblemNote is a note that is a problem. If Consumer is empty, it is about the stream, or about its mirror or
// sources.
type ProblemNote struct {
	Account  string `json:"account"` // as in AccountCauses.ID
	Stream   string `json:"stream"`
	Consumer string `json:"consumer,omitempty"`
	Note
}

// AccountCauses counts an account's consumers by their cause.
type AccountCauses struct {
	Name   string        `json:"name"`
	ID     string        `json:"id"`
	Counts map[Cause]int `json:"counts"`
	// NumProblems counts the account's notes that CauseReport.Problems lists or has no room for.
	NumProblems int `json:"problems,omitempty"`
}

// StuckConsumer is a consumer that is not healthy. If Consumer is empty, it stands for all those of a stream without a
// leader.
type StuckConsumer struct {
	Account string `json:"account"` // as in AccountCauses.ID
	ConsumerSummary
}
