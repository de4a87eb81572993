package failover

import (
	"time"

	"github.com/midge-nats/midge/internal/core"
)

// Index finds the clustered streams of an account. Its methods return nil if there is none, and neither block nor
// allocate.
type Index interface {
	// Lookup returns the stream that stores the messages on subject.
	Lookup(acc *core.Account, subject []byte) *core.StreamInfo
	// LookupName returns the named stream.
	LookupName(acc *core.Account, name []byte) *core.StreamInfo
}

// Cluster knows the servers of streams.
type Cluster interface {
	// Describe returns the present state of a stream. It must not block.
	Describe(account, stream string) Stream
	// CountOnline returns the number of JetStream servers that are online. It must not block.
	CountOnline() int
	// ConfirmLeader makes one attempt to find the stream's leader, and returns nil if it fails. It gives up once
	// canceled returns true.
	ConfirmLeader(q *Question, canceled func() bool) *Confirmation
}

// Stream is the state of a stream. The zero value stands for a deleted one.
type Stream struct {
	ID              string // differs from that of an earlier stream with the same name
	CanElect        bool   // a majority of its servers is online, and its account has JetStream
	IsReplicated    bool
	IsInCluster     bool // it has a replica on this server, or behind a route
	NoAck           bool
	IsCongested     bool // one of its servers seems silent only because its link is full
	DuplicateWindow time.Duration
}

// Question asks a stream's leader to confirm that it leads.
type Question struct {
	Account string   `json:"account"`
	Stream  string   `json:"stream"`
	Inboxes [][]byte `json:"inboxes,omitempty"` // the reply subjects of the pull requests in question
	Acks    []Ack    `json:"acks,omitempty"`    // acknowledgements that an earlier leader may have lost
	// MustSettle asks ConfirmLeader to wait for the leader's earlier responses and subscriptions. That takes a pause if
	// no PING can show that they have arrived.
	MustSettle bool `json:"-"`
}

// Ack is a positive acknowledgement that nobody waits for.
type Ack struct {
	Subject []byte `json:"subject"`
}

// Confirmation is the answer to a Question. The leader has handled what this server had sent before the question, and
// its responses and subscriptions have arrived.
type Confirmation struct {
	Leader string `json:"leader"`
	// Waiting has, for each of Question.Inboxes, the number of messages that the pull requests at the leader still ask
	// for.
	Waiting []int64 `json:"waiting,omitempty"`
	// IsDirect is set if the leader is this server, or has a route to it.
	IsDirect bool `json:"-"`
}
