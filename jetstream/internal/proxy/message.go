package proxy

import (
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
)

// Kind says how a request is kept from taking effect twice.
type Kind uint8

// The kinds of request.
const (
	Read   Kind = iota // has no effect
	Change             // is recorded in the log of its stream, or of the meta group if it names no stream
	Create             // needs a name that is unused, and has not been used since its View
	Delete             // needs the stream of its View
)

// Request is an API request as the client has sent it.
type Request struct {
	Kind    Kind
	Account string // the client's account
	// Owner and Stream are the account and name of the stream that the request is about, or "".
	Owner, Stream   string
	Subject, Reply  string
	Header, Payload []byte
	ClientInfo      []byte // the value of the Nats-Request-Info header
	// Caller identifies the sender whose requests are kept in order. It is not sent to other servers.
	Caller rpc.Caller
	// Conn is the connection on which the request has reached this server, or nil. It is not sent either.
	Conn *core.Conn
}

// View is what a server knows about a stream name from the meta group. It is empty for a request that names no stream.
type View struct {
	MetaIndex uint64 // the view includes the meta group's entries up to this index
	// StreamID is the ID of the latest stream of this name, and PreviousID that of the one before. Either may be "".
	StreamID, PreviousID string
	IsLive               bool   // the stream has not been deleted
	IsWithdrawn          bool   // the stream was deleted before its create request had any visible effect
	DeletedBy            string // the request that deleted the latest of the deleted streams
	Group                string // the stream's Raft group, or "" if it is not replicated
	// Servers are the servers of a live stream. Otherwise they are those that the meta leader has chosen for a new one.
	Servers []string
}

// HasSameStream reports whether both views name the same stream, and agree on whether it is deleted.
func (v *View) HasSameStream(other *View) bool {
	return v.StreamID == other.StreamID && v.IsLive == other.IsLive
}

// follows reports whether the name was unused in the view old, and v shows the first stream since.
func (v *View) follows(old *View) bool { return !old.IsLive && v.PreviousID == old.StreamID }

// IsPlaced reports whether the view has the servers for a new stream. The first of them creates it.
func (v *View) IsPlaced() bool { return !v.IsLive && len(v.Servers) > 0 }

// Attempt asks a server to execute a request. If Try is 0, it is a query, which only asks for the server's Rank and
// View.
type Attempt struct {
	Ticket
	Request
	View View
	From string // the proxy's server
	// ToRun is the run of the receiving server. A server that has restarted does not know what it executed before, and
	// refuses.
	ToRun uint64
	// After is the Seq of the caller's previous request about the stream, if that is still open, and otherwise 0.
	After uint64
	// Waited is how long the request has been without an executor.
	Waited time.Duration
	// Deadline is when clients give up on the request, by the receiver's clock (see cluster.Deadline), or 0.
	Deadline int64
	// MayRepeat is set if an earlier attempt may have taken effect, or may still do so.
	MayRepeat bool
}

// Rank says how well a server is suited to execute a request. A proxy prefers the highest.
type Rank uint64

// The ranks. A stream's leader adds its Raft term to Responsible.
const (
	Unfit       Rank = iota
	StandIn          // the responsible server is missing, and this one responds in its place
	Responsible      // the stream's leader or only server, or the meta leader
)

// Outcome is how an attempt has ended.
type Outcome uint8

// The outcomes. The first three end the request.
const (
	Succeeded   Outcome = iota
	Failed              // with an error, and no earlier attempt can take effect any more
	Unavailable         // with an error, although an earlier attempt may still take effect
	Refused             // nothing was done
	Interrupted         // the attempt may have taken effect
	undelivered         // there is no connection to the server; never sent
)

// Result is the reply to an Attempt.
type Result struct {
	Ticket
	From    string // the executor's server
	FromRun uint64
	Outcome Outcome
	Rank    Rank
	View    View // the executor's, unless the request has ended

	// The response. If Body is empty, the client gets none.
	Header, Body []byte
	Position     core.StreamPosition
}
