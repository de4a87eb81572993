package flows

import (
	"cmp"
	"time"
)

// Report has the flows of one server, or the sum of several, for a Query. Since and Until are those of whole steps.
type Report struct {
	Since time.Time `json:"since"`
	Until time.Time `json:"until"`
	Flows []Flow    `json:"flows"`
	Lines []Line    `json:"lines,omitempty"` // set by Finish
	Paths []Path    `json:"paths,omitempty"`
	Marks []Mark    `json:"marks,omitempty"`
	Total []Point   `json:"total,omitempty"` // of all flows with the role Send, step by step

	// A query for findings gets the Facts and the Past of each flow from each server. Its own replaces them by
	// the Verdict.
	Facts  []Fact `json:"-"`
	IsOpen bool   `json:"-"` // as in the Query; only the server that judges sets it
	Verdict

	Servers    []string `json:"servers"`               // those whose clients are counted
	Unanswered []string `json:"unanswered,omitempty"`  // those that did not answer
	NotCounted []string `json:"not_counted,omitempty"` // nats-servers, and those that have flows off

	Shortened  bool `json:"shortened,omitempty"`  // details were left out, or small flows added to Other, for lack of room
	Restricted bool `json:"restricted,omitempty"` // permissions or a tracing domain hide flows or their clients
}

// AccountNames returns a function that gives the name under which to show an account of the reports, which may be nil.
func AccountNames(reports ...*Report) func(account string) string {
	names := make(map[string]string)
	for _, r := range reports {
		for i := 0; r != nil && i < len(r.Flows); i++ {
			f := &r.Flows[i]
			names[f.Account] = cmp.Or(names[f.Account], f.AccountName)
		}
	}
	return func(account string) string { return cmp.Or(names[account], account) }
}

// Flow is one flow of a Report.
type Flow struct {
	Key
	Counts
	Pattern
	Interest    []Interest `json:"-"`                      // until Report.Finish
	AccountName string     `json:"account_name,omitempty"` // in operator mode, where Account is a public key

	Domain    string           `json:"domain,omitempty"`    // the JetStream domain of Stream
	Instances []InstanceCounts `json:"instances,omitempty"` // a limited number, the worst first
	Series    []Point          `json:"series,omitempty"`

	Past *Past `json:"-"` // may be nil
}

// InstanceCounts is one connection's part of a Flow.
type InstanceCounts struct {
	Instance
	Counts
}

// Point is one step of a series.
type Point struct {
	Time   time.Time     `json:"time"`
	Length time.Duration `json:"length"`
	Counts
}

// Place is a pattern of subjects or a stream, in an account.
type Place struct {
	Account string `json:"account"`
	Subject string `json:"subject,omitempty"`
	Stream  string `json:"stream,omitempty"`
}

// Path says that messages get from one place to another without a client. A mapping that leaves some messages their
// subject has a path from that subject to itself.
type Path struct {
	Kind   string `json:"kind"`
	From   Place  `json:"from"`
	To     Place  `json:"to"`
	Domain string `json:"domain,omitempty"` // the JetStream domain of the stream whose configuration has the path
}

// The kinds of paths.
const (
	PathImport    = "import"
	PathMapping   = "mapping"
	PathStream    = "stream"
	PathMirror    = "mirror"
	PathSource    = "source"
	PathRepublish = "republish"
)

// Mark is something that happened at one moment, and may explain a change of the flows.
type Mark struct {
	Time    time.Time `json:"time"`
	Kind    string    `json:"kind"` // start, stop, reload, leader, appeared or vanished
	Server  string    `json:"server"`
	Account string    `json:"account,omitempty"`
	Name    string    `json:"name,omitempty"`    // of the stream or client
	ByUser  bool      `json:"by_user,omitempty"` // as in Key
	Domain  string    `json:"domain,omitempty"`  // the JetStream domain of the stream
}

// The kinds of marks.
const (
	MarkStart    = "start"
	MarkStop     = "stop"
	MarkReload   = "reload"
	MarkLeader   = "leader"   // the server has become the leader of a stream
	MarkAppeared = "appeared" // a client has its first flow on the server
	MarkVanished = "vanished" // the last of that client's connections has closed
)
