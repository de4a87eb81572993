package advisory

import (
	"encoding/json"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
)

// Prefix begins the subjects of advisories.
const Prefix = "$JS.EVENT.ADVISORY."

// Event is what all advisories and metrics have in common. [jetstream-api.md 10]
type Event struct {
	Type   string    `json:"type"`
	ID     string    `json:"id"`
	Time   time.Time `json:"timestamp"`
	Domain string    `json:"domain,omitempty"`
}

// ConsumerEvent reports what was done to a consumer, or what became of a message.
// Members that an event does not have are left out.
type ConsumerEvent struct {
	Event
	Stream      string        `json:"stream"`
	Consumer    string        `json:"consumer"`
	Action      string        `json:"action,omitempty"`
	ConsumerSeq uint64        `json:"consumer_seq,omitempty"`
	StreamSeq   uint64        `json:"stream_seq,omitempty"`
	AckTime     time.Duration `json:"ack_time,omitempty"`
	Deliveries  uint64        `json:"deliveries,omitempty"`
	Reason      string        `json:"reason,omitempty"`
}

// PauseEvent reports that a consumer was paused or resumed.
type PauseEvent struct {
	Event
	Stream   string    `json:"stream"`
	Consumer string    `json:"consumer"`
	Paused   bool      `json:"paused"`
	Until    time.Time `json:"pause_until"` // zero for none
}

// PinEvent reports that a pull was pinned, or is not any more.
type PinEvent struct {
	Event
	Account  string `json:"account,omitempty"`
	Stream   string `json:"stream"`
	Consumer string `json:"consumer"`
	Group    string `json:"group"`
	PinnedID string `json:"pinned_id,omitempty"`
	Reason   string `json:"reason,omitempty"`
}

// BatchEvent reports that a batch was abandoned.
type BatchEvent struct {
	Event
	Account string `json:"account,omitempty"`
	Stream  string `json:"stream"`
	Batch   string `json:"batch"`
	Reason  string `json:"reason"`
}

// LostEvent reports that messages are damaged.
type LostEvent struct {
	Event
	Stream string    `json:"stream"`
	Lost   *api.Lost `json:"lost"`
}

// ElectionEvent reports who leads a stream or a consumer, or that nobody can. [JC-70] [JC-71]
type ElectionEvent struct {
	Event
	Account  string         `json:"account,omitempty"` // in the system account
	Stream   string         `json:"stream"`
	Consumer string         `json:"consumer,omitempty"`
	Leader   string         `json:"leader,omitempty"`
	Replicas []*api.Replica `json:"replicas"`
}

// AuditEvent describes an API call.
type AuditEvent struct {
	Event
	Server   string          `json:"server"`
	Client   json.RawMessage `json:"client"`
	Subject  string          `json:"subject"`
	Request  string          `json:"request,omitempty"`
	Response string          `json:"response"`
}

// StreamEvent describes what was done to a stream.
type StreamEvent struct {
	Event
	Stream string `json:"stream"`
	Action string `json:"action"`
}

// SnapshotEvent describes a snapshot or a restore.
type SnapshotEvent struct {
	Event
	Stream string           `json:"stream"`
	State  *api.StreamState `json:"state,omitempty"`
	Start  *time.Time       `json:"start,omitempty"`
	End    *time.Time       `json:"end,omitempty"`
	Bytes  int64            `json:"bytes,omitempty"`
	Client json.RawMessage  `json:"client,omitempty"`
	Error  string           `json:"error,omitempty"`
}

// LimitEvent describes calls that were dropped.
type LimitEvent struct {
	Event
	Server  string `json:"server"`
	Dropped int    `json:"dropped"`
}

// DomainEvent reports who leads the list of streams. [JC-72]
type DomainEvent struct {
	Event
	Leader   string         `json:"leader"` // its peer id
	Replicas []*api.Replica `json:"replicas"`
	Cluster  string         `json:"cluster"`
}
