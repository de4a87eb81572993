package events

import (
	"bytes"
	"encoding/json"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
)

// AdvisoryPrefix is the prefix of all advisory subjects.
const AdvisoryPrefix = "$JS.EVENT.ADVISORY."

// Advisory has the fields that all advisories and metrics share. [jetstream-api.md 10]
type Advisory struct {
	Type   string    `json:"type"`
	ID     string    `json:"id"`
	Time   time.Time `json:"timestamp"`
	Domain string    `json:"domain,omitempty"`
}

// ConsumerAdvisory reports an action on a consumer or on one of its messages. Fields that do not apply
// are omitted.
type ConsumerAdvisory struct {
	Advisory
	Stream      string        `json:"stream"`
	Consumer    string        `json:"consumer"`
	Action      string        `json:"action,omitempty"`
	ConsumerSeq uint64        `json:"consumer_seq,omitempty"`
	StreamSeq   uint64        `json:"stream_seq,omitempty"`
	AckTime     time.Duration `json:"ack_time,omitempty"`
	Deliveries  uint64        `json:"deliveries,omitempty"`
	Reason      string        `json:"reason,omitempty"`
}

// PauseAdvisory reports that a consumer was paused or resumed.
type PauseAdvisory struct {
	Advisory
	Stream   string    `json:"stream"`
	Consumer string    `json:"consumer"`
	Paused   bool      `json:"paused"`
	Until    time.Time `json:"pause_until"` // zero if no pause time is set
}

// RetryAdvisory reports that a client has had failed messages delivered again, or has dismissed them.
type RetryAdvisory struct {
	Advisory
	Stream   string          `json:"stream"`
	Consumer string          `json:"consumer"`
	Messages uint64          `json:"messages"`
	FirstSeq uint64          `json:"first_seq,omitempty"`
	LastSeq  uint64          `json:"last_seq,omitempty"`
	Client   json.RawMessage `json:"client,omitempty"`
}

// PinAdvisory reports that a client was pinned or unpinned.
type PinAdvisory struct {
	Advisory
	Account  string `json:"account,omitempty"`
	Stream   string `json:"stream"`
	Consumer string `json:"consumer"`
	Group    string `json:"group"`
	PinnedID string `json:"pinned_id,omitempty"`
	Reason   string `json:"reason,omitempty"`
}

// BatchAbandonedAdvisory reports that a stream has abandoned a batch of published messages before the batch was
// committed.
type BatchAbandonedAdvisory struct {
	Advisory
	Stream string `json:"stream"`
	Batch  string `json:"batch"`
	Reason string `json:"reason"`
}

// MessagesLostAdvisory reports that messages were lost to damage on disk.
type MessagesLostAdvisory struct {
	Advisory
	Stream string    `json:"stream"`
	Lost   *api.Lost `json:"lost"`
}

// ElectionAdvisory reports the new leader of a stream or consumer, or the loss of its quorum. [JC-70] [JC-71]
type ElectionAdvisory struct {
	Advisory
	Account  string         `json:"account,omitempty"` // set only when published in the system account
	Stream   string         `json:"stream"`
	Consumer string         `json:"consumer,omitempty"`
	Leader   string         `json:"leader,omitempty"`
	Replicas []*api.Replica `json:"replicas"`
}

// AuditAdvisory describes an API request.
type AuditAdvisory struct {
	Advisory
	Server   string          `json:"server"`
	Client   json.RawMessage `json:"client"`
	Subject  string          `json:"subject"`
	Request  string          `json:"request,omitempty"`
	Response string          `json:"response"`
}

// DescribeClient returns an advisory's description of a client, given the Nats-Request-Info header of its request. It
// omits the user JWT, as nats-server does. [J-151]
func DescribeClient(requestInfo json.RawMessage) json.RawMessage {
	var members map[string]json.RawMessage
	if !bytes.Contains(requestInfo, []byte(`"jwt"`)) || json.Unmarshal(requestInfo, &members) != nil {
		return requestInfo
	}
	delete(members, "jwt")
	text, _ := json.Marshal(members) // cannot fail: the values are valid JSON
	return text
}

// StreamAdvisory describes an action on a stream.
type StreamAdvisory struct {
	Advisory
	Stream string `json:"stream"`
	Action string `json:"action"`
}

// SnapshotAdvisory reports the start or the end of a stream's backup (snapshot) or restore.
type SnapshotAdvisory struct {
	Advisory
	Stream string           `json:"stream"`
	State  *api.StreamState `json:"state,omitempty"`
	Start  *time.Time       `json:"start,omitempty"`
	End    *time.Time       `json:"end,omitempty"`
	Bytes  int64            `json:"bytes,omitempty"`
	Client json.RawMessage  `json:"client,omitempty"`
	Error  string           `json:"error,omitempty"`
}

// APILimitAdvisory reports that an overloaded server has dropped API requests.
type APILimitAdvisory struct {
	Advisory
	Server  string `json:"server"`
	Dropped int    `json:"dropped"`
}

// MetaLeaderAdvisory reports that a JetStream domain has elected a new meta leader. [JC-72]
type MetaLeaderAdvisory struct {
	Advisory
	Leader   string         `json:"leader"` // the leader's peer id
	Replicas []*api.Replica `json:"replicas"`
	Cluster  string         `json:"cluster"`
}
