// Package watch defines watches, which trace real traffic on an operator's behalf, and their results.
// [trace-control.md 2]
package watch

import "time"

// Limits of a watch. [D-20] [D-24]
const (
	DefaultRate = 10   // results per second on each server
	MaxRate     = 1000 // results per second on each server
	MaxWatches  = 16   // watches that clients may run on one server; those in the configuration are not counted
)

// The server at which a message entered normally waits ReportTimeout for the other servers' reports about it. If recent
// reports have been arriving late, as after a traffic spike, it extends the wait up to MaxReportTimeout.
const (
	ReportTimeout    = 3 * time.Second
	MaxReportTimeout = 30 * time.Second
)

// Limits on how long a server waits for the response to a traced or watched request. [I-41] [I-43]
const (
	DefaultResponseTimeout = 5 * time.Second
	MaxResponseTimeout     = time.Hour
	// MaxTracedResponseTimeout is how long a server follows a response for its requester, who needs no privilege to
	// ask.
	MaxTracedResponseTimeout = 5 * time.Minute
)

// SampleSubject is the subject in the system account for the results of standing watches, which are defined in the
// configuration rather than started by a client. [D-26]
const SampleSubject = "$SYS.TRACE.SAMPLE"

// LifePrefix begins the subjects in the system account for the lifecycle events of the messages that standing watches
// have sampled. One token follows, which stands for the entry server. [D-42]
const LifePrefix = "$SYS.TRACE.LIFE."

// Spec selects the messages that a watch reports.
type Spec struct {
	Account string `json:"account"`
	// Subject may contain wildcards. It is compared with the subject as published, before any mapping.
	Subject string `json:"subject"`
	// Client and User, if set, are the connection name and the user of the publisher.
	Client string `json:"client,omitempty"`
	User   string `json:"user,omitempty"`
	// Rate is the maximum number of results per second on each server.
	Rate int `json:"rate"`
	// Failed keeps only messages that reached nobody or were dropped on the way to some receiver, and requests whose
	// response was dropped or did not come in time.
	Failed bool `json:"failed,omitempty"`
	// Slower, if positive, keeps only messages whose delivery took longer than this duration. For a request, that
	// includes the responder's time and the way back.
	Slower time.Duration `json:"slower,omitempty"`
	// ResponseTimeout is how long a request may wait for its response. Zero means DefaultResponseTimeout. [I-41]
	ResponseTimeout time.Duration `json:"response_timeout,omitempty"`
}

// Stats counts the messages that matched a watch on one server. Each message is in exactly one count.
type Stats struct {
	Reported uint64 `json:"reported"`
	Filtered uint64 `json:"filtered"` // discarded by Spec.Failed or Spec.Slower
	Skipped  uint64 `json:"skipped"`  // left out because of Spec.Rate or a limit of the server
	Pending  uint64 `json:"pending"`  // still waiting for a stream, a response or another server's report
}
