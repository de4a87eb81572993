package conf

import (
	"time"

	"github.com/midge-nats/midge/trace"
)

// Account is one configured account.
type Account struct {
	Name               string
	Nkey               string // the account's public key; validated but otherwise unused
	Mappings           []*Mapping
	Exports            []*Export
	Imports            []*Import
	Limits             *AccountLimits
	DefaultPermissions *Permissions
	TraceDest          string     // subject for the traces of messages that a traceparent header selects
	TraceSampling      int        // percentage of messages to trace, among those with a sampled traceparent
	TraceView          trace.View // applies if it is stricter than the server's view [D-2]
	TraceViewPos       Pos
	JetStream          *JetStreamLimits
	Pos                Pos

	running RunningAccount // the live account in a running server; nil until the server calls Bind
}

// AccountLimits limits an account's connections; -1 means unlimited, and 0 allows nothing. In an Account that
// was not read from a file, a MaxSubs or MaxPayload of 0 means unlimited too.
type AccountLimits struct {
	MaxConn    int
	MaxLeafs   int
	MaxSubs    int   // per connection
	MaxPayload int64 // bytes
}

// JetStreamLimits limits an account's use of JetStream; -1 means unlimited.
type JetStreamLimits struct {
	MaxMemory            int64 // bytes in memory
	MaxStore             int64 // bytes on disk
	MaxStreams           int
	MaxConsumers         int
	MaxAckPending        int
	MemoryMaxStreamBytes int64  // upper limit for the max_bytes of a memory stream
	StoreMaxStreamBytes  int64  // upper limit for the max_bytes of a file stream
	MaxBytesRequired     bool   // every stream must set max_bytes
	ClusterTraffic       string // account for replication traffic; ignored, because midge always uses the system account
}

// Mapping redirects messages published on the Source subject to one of several destination subjects.
type Mapping struct {
	Source       string
	Destinations []MapDest
	Pos          Pos
}

// MapDest is one destination of a mapping. An empty Cluster means that the destination applies in all clusters.
type MapDest struct {
	Subject string
	Weight  uint8 // percentage of the messages that go to this destination
	Cluster string
}

// Export is a stream or service that other accounts may import.
type Export struct {
	Stream, Service   string        // the exported subject; only one of the two is set
	Accounts          []string      // accounts that may import it; nil means all
	TokenPosition     int           // which subject token (from 1) must be the importing account's name; 0 for none
	ResponseType      string        // "" for one response per request; "stream" or "chunked" for several
	ResponseThreshold time.Duration // how long the service may take to respond to a request
	Latency           *Latency
	AllowTrace        bool // services only: a traced request from an importer is traced here too
	Pos               Pos
}

// Latency configures the latency measurements of a service.
type Latency struct {
	Sampling int    // percentage of requests to measure; 0 measures those whose tracing headers ask for it
	Subject  string // subject on which the measurements are published
}

// Import is a stream or service that an account imports from another.
type Import struct {
	Stream, Service string // the subject in the exporting account; only one of the two is set
	Account         string // name of the exporting account
	To              string // the subject in the importing account; empty to keep the exported subject
	Prefix          string // streams only: prepended to the subject in the importing account
	Share           bool   // services only: give the exporter details about the requesting client
	AllowTrace      bool   // streams only: a traced message from the exporter is traced in this account too
	Pos             Pos
}

// User is a user with a name and a password.
type User struct {
	Username string
	Password string
	Account  *Account // nil means the global account
	// AccountName is set only for users in the leafnodes block, and is the name of the user's account. If the
	// configuration defines no account with that name, Account is nil.
	AccountName            string
	Permissions            *Permissions
	AllowedConnectionTypes []string
	ProxyRequired          bool // the user must connect through a trusted proxy
	Pos                    Pos
}

// NkeyUser is a user that authenticates with an nkey.
type NkeyUser struct {
	Nkey                   string
	Account                *Account // nil means the global account
	Permissions            *Permissions
	AllowedConnectionTypes []string
	ProxyRequired          bool // the user must connect through a trusted proxy
	Pos                    Pos
}

// Permissions restrict the subjects that a user may publish and subscribe to.
type Permissions struct {
	Publish   *SubjectPermission
	Subscribe *SubjectPermission
	Response  *ResponsePermission
}

// SubjectPermission lists allowed and denied subjects. In subscribe permissions, an entry may have the form "subject
// queue" to refer to a queue group.
type SubjectPermission struct {
	Allow []string
	Deny  []string

	AllowPos, DenyPos Pos
}

// ResponsePermission allows a user to publish to the reply subjects of the messages that it receives. A zero field
// selects the default. A negative MaxMsgs allows any number of responses, and a negative Expires means that the
// permission never expires.
type ResponsePermission struct {
	MaxMsgs int
	Expires time.Duration
}
