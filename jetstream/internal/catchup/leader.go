package catchup

import "encoding/json"

// This file defines the messages that replicas exchange outside the Raft log, so that a change of leader does not
// interrupt clients.

// HeldMessage is a message for a stream or for one of its consumers that no replica has processed yet.
type HeldMessage struct {
	Subject []byte `json:"s"`
	Reply   []byte `json:"r,omitempty"`
	Header  []byte `json:"h,omitempty"`
	Payload []byte `json:"p,omitempty"`
	// Scope has the subjects that a publish may affect, if not all, as access.Scope encodes them.
	Scope string `json:"w,omitempty"`
	// ForConsumer is set for a pull request, an acknowledgement or a flow control response.
	ForConsumer bool `json:"c,omitempty"`
	// Serial is the result of core.Msg.Serial.
	Serial uint64 `json:"n,omitempty"`
}

// Size returns the total size of the subject, reply subject, header, payload and scope, in bytes.
func (m *HeldMessage) Size() int {
	return len(m.Subject) + len(m.Reply) + len(m.Header) + len(m.Payload) + len(m.Scope)
}

// LeaderTransferMessage is one message of the protocol by which an outgoing leader hands its stream to its successor.
// [JC-40]
type LeaderTransferMessage struct {
	Step LeaderTransferStep `json:"step"`
	// ID is the same in all steps of one leadership transfer.
	ID uint64 `json:"id"`
	// Leader and Term identify the outgoing leader. They are set only in the first step, StepAnnounceTransfer.
	Leader   string        `json:"leader,omitempty"`
	Term     uint64        `json:"term,omitempty"`
	Messages []HeldMessage `json:"publishes,omitempty"`
	// Consumers holds parts of the state that the consumers have in memory, such as their waiting pulls.
	Consumers []json.RawMessage `json:"consumers,omitempty"`
}

// LeaderTransferStep identifies a step of the protocol by which an outgoing leader hands its stream to its successor.
type LeaderTransferStep string

// The steps of the forwarding protocol. StepReady is sent by the successor to the leader, and all other steps by the
// leader to the successor.
const (
	StepAnnounceTransfer LeaderTransferStep = "expect" // announces the leadership transfer; the leader has stopped storing publishes
	StepReady            LeaderTransferStep = "ready"  // the successor has subscribed to the stream's subjects, and now receives publishes
	StepMore             LeaderTransferStep = "more"   // carries messages and consumers; it is not the last batch
	StepLast             LeaderTransferStep = "last"   // carries the final messages and consumers
	StepCancel           LeaderTransferStep = "cancel" // the transfer failed, and the leader keeps leading
)

// WaitingPulls tells a follower the reply subjects of the pull requests that are waiting at the leader. [JC-52]
type WaitingPulls struct {
	Term          uint64   `json:"term"`              // the sender's Raft term
	ReplySubjects [][]byte `json:"replies,omitempty"` // the reply subjects of the waiting pull requests
	// Rests has a pullmsg.Rest for each of the first of those.
	Rests []json.RawMessage `json:"rests,omitempty"`
	// Collect asks the follower to return the reply subjects that it got from an earlier leader. A new leader sets it.
	// The follower forgets the subjects after returning them.
	Collect bool `json:"collect,omitempty"`
}
