package flows

import "time"

// Step is the resolution of recent flows. Steps begin at multiples of it on the wall clock, so that those of all
// servers coincide.
const Step = 10 * time.Second

// These stand in a Key for what is not told apart. No subject has a space.
const (
	Other         = "(all other)"      // the names or subjects that are past a limit, or are not kept
	OtherAccounts = "(other accounts)" // the workers that reach a consumer through an import
	OtherServers  = "(other servers)"  // the workers that are connected to a nats-server
)

// Role says what a client does in a flow.
type Role string

// The roles.
const (
	Send    Role = "send"    // it publishes on a pattern of subjects
	Receive Role = "receive" // it has a subscription
	Consume Role = "consume" // it works for a JetStream consumer
)

// Key names a flow. A field that does not apply to the role is empty.
type Key struct {
	Account  string `json:"account"`
	Role     Role   `json:"role"`
	Client   string `json:"client"`            // the client's name, or else its user, with ids folded
	ByUser   bool   `json:"by_user,omitempty"` // Client is the name of a user, which not everybody may learn
	Subject  string `json:"subject,omitempty"` // the pattern that was published to, or the subscription's subject
	Queue    string `json:"queue,omitempty"`
	Stream   string `json:"stream,omitempty"`
	Consumer string `json:"consumer,omitempty"`
}

// IsOfStream reports whether k is what a stream itself republishes, or copies from its origins.
func (k Key) IsOfStream() bool { return k.Stream != "" && k.Role != Consume }

// Counts is what happened in a flow during some time. The Counts of different times or servers can be added.
type Counts struct {
	Messages uint64 `json:"messages"`
	Bytes    uint64 `json:"bytes"`
	Dropped  uint64 `json:"dropped"`
	Requests uint64 `json:"requests,omitempty"` // the messages that awaited a response
	Errors   uint64 `json:"errors"`
	// Ignored counts the unanswered requests of a subscriber that had never responded. They are not in Errors, as it
	// may be only listening.
	Ignored uint64 `json:"ignored,omitempty"`

	Took   Histogram `json:"took,omitzero"`   // until the response, or from the delivery until the acknowledgement
	Waited Histogram `json:"waited,omitzero"` // in the stream, until the first delivery
	// BacklogGrowth is by how many the messages that wait for a consumer have become more, as each worker has seen it.
	BacklogGrowth int64 `json:"backlog_growth,omitempty"`

	Sampled bool `json:"sampled,omitempty"` // the client's total is exact, but its subjects and times are estimates

	Failures `json:"-"`
}

// Instance is one connection among those that have a flow's client name.
type Instance struct {
	Server string `json:"server"`
	CID    uint64 `json:"cid"`  // 0 for all connections that are past a limit
	Name   string `json:"name"` // not folded
}

// Sample is what one instance did in one flow during one step.
type Sample struct {
	Key      Key
	Instance Instance
	Counts   Counts
	Pattern  Pattern
	Interest []Interest
}

// Add adds another sample of the same flow.
func (s *Sample) Add(other *Sample) {
	s.Counts.Add(other.Counts)
	s.Pattern.Merge(other.Pattern)
	for _, x := range other.Interest {
		s.Interest, _ = AddInterest(s.Interest, x)
	}
}

// Flow returns s as a flow with one instance, which shares the lists of s.
func (s *Sample) Flow() *Flow {
	return &Flow{Key: s.Key, Counts: s.Counts, Pattern: s.Pattern, Interest: s.Interest, Instances: []InstanceCounts{{s.Instance, s.Counts}}}
}
