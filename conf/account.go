package conf

import "time"

// Account is one configured account.
type Account struct {
	Name               string
	Nkey               string
	Mappings           []*Mapping
	Exports            []*Export
	Imports            []*Import
	Limits             *AccountLimits
	DefaultPermissions *Permissions
	TraceDest          string
	TraceSampling      int // percent
	JetStream          *JetStreamLimits
	Pos                Pos

	running RunningAccount // set by Bind; nil for an account that is only configured
}

// AccountLimits limits an account's connections; -1 means unlimited.
type AccountLimits struct {
	MaxConn    int
	MaxLeafs   int
	MaxSubs    int   // per connection
	MaxPayload int64 // bytes
}

// JetStreamLimits limits an account's use of JetStream; -1 means unlimited.
type JetStreamLimits struct {
	MaxMemory            int64 // bytes
	MaxStore             int64 // bytes
	MaxStreams           int
	MaxConsumers         int
	MaxAckPending        int
	MemoryMaxStreamBytes int64
	StoreMaxStreamBytes  int64
	MaxBytesRequired     bool
	ClusterTraffic       string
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
	Weight  uint8 // percent
	Cluster string
}

// Export is a stream or service that other accounts may import.
type Export struct {
	Stream, Service   string // the exported subject; only one of the two is set
	Accounts          []string
	TokenPosition     int // position of the token that must equal the importer's name; 0 if there is none
	ResponseType      string
	ResponseThreshold time.Duration
	Latency           *Latency
	AllowTrace        bool
	Pos               Pos
}

// Latency configures the latency measurements of a service.
type Latency struct {
	Sampling int // percent; 0 means that the request's tracing headers decide
	Subject  string
}

// Import is a stream or service that an account imports from another.
type Import struct {
	Stream, Service string // the subject in the exporting account; only one of the two is set
	Account         string // name of the exporting account
	To              string
	Prefix          string
	Share           bool
	AllowTrace      bool
	Pos             Pos
}

// User is a user with a name and a password.
type User struct {
	Username string
	Password string
	Account  *Account // nil means the global account
	// AccountName names the account of a user in the leafnodes block. That account may be absent from the
	// configuration, in which case Account is nil.
	AccountName            string
	Permissions            *Permissions
	AllowedConnectionTypes []string
	ProxyRequired          bool
	Pos                    Pos
}

// NkeyUser is a user that authenticates with an nkey.
type NkeyUser struct {
	Nkey                   string
	Account                *Account // nil means the global account
	Permissions            *Permissions
	AllowedConnectionTypes []string
	ProxyRequired          bool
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
