package catchup

// What replicas exchange outside the log, so that a change of leader does not interrupt clients.

// Publish is a message for a stream that no replica has stored yet.
type Publish struct {
	Subject []byte `json:"s"`
	Reply   []byte `json:"r,omitempty"`
	Header  []byte `json:"h,omitempty"`
	Payload []byte `json:"p,omitempty"`
}

// Size returns the bytes of all parts.
func (m *Publish) Size() int { return len(m.Subject) + len(m.Reply) + len(m.Header) + len(m.Payload) }

// Forwarding is one step in passing publishes from a leader to its successor. [JC-40]
type Forwarding struct {
	Step Step `json:"step"`
	// ID is the same in all steps of one leadership transfer.
	ID uint64 `json:"id"`
	// Leader and Term identify the outgoing leader, in StepExpect.
	Leader    string    `json:"leader,omitempty"`
	Term      uint64    `json:"term,omitempty"`
	Publishes []Publish `json:"publishes,omitempty"`
}

// Step is the kind of a Forwarding.
type Step string

// The steps. All but StepReady go from the leader to its successor.
const (
	StepExpect Step = "expect" // the leader stores no more, and is about to transfer leadership
	StepReady  Step = "ready"  // all servers send their publishes to the successor too
	StepMore   Step = "more"   // some of the publishes that the leader has held
	StepLast   Step = "last"   // the rest of them
	StepCancel Step = "cancel" // the leader stays
)

// Pulls tells a follower which pull requests wait at its leader. [JC-52]
type Pulls struct {
	Term    uint64   `json:"term"` // of the sender
	Replies [][]byte `json:"replies,omitempty"`
	// Collect requests the pulls of an earlier leader instead, which the follower then forgets.
	Collect bool `json:"collect,omitempty"`
}
