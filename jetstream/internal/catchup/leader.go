package catchup

// This file defines the messages that replicas exchange outside the Raft log, so that a change of leader does not
// interrupt clients.

// Publish is a message that was published to a stream, and that no replica has stored yet.
type Publish struct {
	Subject []byte `json:"s"`
	Reply   []byte `json:"r,omitempty"`
	Header  []byte `json:"h,omitempty"`
	Payload []byte `json:"p,omitempty"`
}

// Size returns the total size of the subject, reply subject, header and payload, in bytes.
func (m *Publish) Size() int { return len(m.Subject) + len(m.Reply) + len(m.Header) + len(m.Payload) }

// Forwarding is one message of the protocol by which an outgoing leader forwards publishes to its successor. [JC-40]
type Forwarding struct {
	Step Step `json:"step"`
	// ID is the same in all steps of one leadership transfer.
	ID uint64 `json:"id"`
	// Leader and Term identify the outgoing leader. They are set only in the first step, StepAnnounceTransfer.
	Leader    string    `json:"leader,omitempty"`
	Term      uint64    `json:"term,omitempty"`
	Publishes []Publish `json:"publishes,omitempty"`
}

// Step identifies a step of the protocol by which an outgoing leader forwards publishes to its successor.
type Step string

// The steps of the forwarding protocol. StepReady is sent by the successor to the leader, and all other steps by the
// leader to the successor.
const (
	StepAnnounceTransfer Step = "expect" // announces the leadership transfer; the leader has stopped storing publishes
	StepReady            Step = "ready"  // the successor has subscribed to the stream's subjects, and now receives publishes
	StepMorePublishes    Step = "more"   // carries publishes that the outgoing leader has not stored; it is not the last batch
	StepLastPublishes    Step = "last"   // carries the final publishes that the outgoing leader has not stored
	StepCancel           Step = "cancel" // the transfer failed, and the leader keeps leading
)

// Pulls tells a follower the reply subjects of the pull requests that are waiting at the leader. [JC-52]
type Pulls struct {
	Term          uint64   `json:"term"`              // the sender's Raft term
	ReplySubjects [][]byte `json:"replies,omitempty"` // the reply subjects of the waiting pull requests
	// Collect asks the follower to return the reply subjects that it got from an earlier leader. A new leader sets it.
	// The follower forgets the subjects after returning them.
	Collect bool `json:"collect,omitempty"`
}
