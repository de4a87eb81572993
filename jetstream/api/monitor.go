package api

import (
	"fmt"
	"time"
)

// ServerConfig is a server's JetStream configuration, as the monitoring endpoints report it.
type ServerConfig struct {
	MaxMemory    int64         `json:"max_memory"`
	MaxStore     int64         `json:"max_storage"`
	StoreDir     string        `json:"store_dir,omitempty"`
	SyncInterval time.Duration `json:"sync_interval"`         // time between periodic syncs; with SyncAlways, only async streams need them
	SyncAlways   bool          `json:"sync_always,omitempty"` // data is synced before each acknowledgement
	Domain       string        `json:"domain,omitempty"`
	CompressOK   bool          `json:"compress_ok,omitempty"` // the server supports compressed streams; always true
	UniqueTag    string        `json:"unique_tag,omitempty"`  // tag prefix, such as "az:"; no two servers of a stream may share such a tag
	Strict       bool          `json:"strict,omitempty"`      // unknown fields in requests are rejected
}

// ServerStats holds the JetStream usage totals of a server or an account.
type ServerStats struct {
	Memory          uint64 `json:"memory"`  // bytes in memory streams
	Storage         uint64 `json:"storage"` // bytes in file streams
	ReservedMemory  uint64 `json:"reserved_memory"`
	ReservedStorage uint64 `json:"reserved_storage"`
	Accounts        int    `json:"accounts"`
	HAAssets        int    `json:"ha_assets"` // number of Raft groups on the server
	API             Stats  `json:"api"`
}

// ServerLimits holds a server's JetStream limits, as the monitoring endpoints report them. Unset limits are omitted.
type ServerLimits struct {
	DefaultMaxConsumers int           `json:"default_max_consumers,omitempty"`
	MaxRequestBatch     int           `json:"max_request_batch,omitempty"`
	MaxAckPending       int           `json:"max_ack_pending,omitempty"`
	MaxHAAssets         int           `json:"max_ha_assets,omitempty"`        // maximum number of Raft groups
	MaxDuplicate        time.Duration `json:"max_duplicate_window,omitempty"` // maximum duplicate window
}

// Shown returns the limits in the form that the monitoring endpoints report.
func (l *AssetLimits) Shown() *ServerLimits {
	return &ServerLimits{
		DefaultMaxConsumers: l.DefaultMaxConsumers, MaxRequestBatch: l.MaxRequestBatch, MaxAckPending: l.MaxAckPending,
		MaxHAAssets: l.MaxHAAssets, MaxDuplicate: l.Duplicates,
	}
}

// Varz is the JetStream part of /varz. It is empty if JetStream is disabled.
type Varz struct {
	Config *ServerConfig `json:"config,omitempty"`
	Stats  *ServerStats  `json:"stats,omitempty"`
	Limits *ServerLimits `json:"limits,omitempty"`
	Meta   *MetaGroup    `json:"meta,omitempty"`
}

// JszOptions are the options of /jsz. [M-6]
type JszOptions struct {
	Account         string `json:"account"`         // report only this account
	Accounts        bool   `json:"accounts"`        // include details of each account
	Streams         bool   `json:"streams"`         // include details of each stream
	Consumers       bool   `json:"consumer"`        // include details of each consumer
	DirectConsumers bool   `json:"direct_consumer"` // include the consumers of mirrors and sources
	Config          bool   `json:"config"`          // include stream and consumer configurations
	Raft            bool   `json:"raft"`            // include Raft group names and leader counts
	Offset          int    `json:"offset"`          // index of the first account to report
	Limit           int    `json:"limit"`           // maximum number of accounts to report

	// If LeaderOnly is set, only the meta leader responds. If StreamLeaderOnly is set, a server reports only the
	// streams that it leads. [JC-101]
	LeaderOnly       bool `json:"leader_only"`
	StreamLeaderOnly bool `json:"stream_leader_only"`

	// Busiest, if positive, restricts the report to this many streams across all accounts: the streams whose
	// consumers have the largest backlog. Servers that lack this option ignore it and report all streams.
	Busiest int `json:"busiest"`

	// Causes adds Jsz.Causes. ExplainStream and ExplainConsumer, with Account, add Jsz.Explanation. They are not
	// options of the HTTP page. [I-14]
	Causes          bool   `json:"causes,omitempty"`
	ExplainStream   string `json:"explain_stream,omitempty"`
	ExplainConsumer string `json:"explain_consumer,omitempty"`
	// Problems, with Causes, adds CauseReport.Problems. [I-15]
	Problems bool `json:"problems,omitempty"`
}

// Jsz is the /jsz page.
type Jsz struct {
	ServerStats
	ID           string           `json:"server_id"` // the server's ID
	Now          time.Time        `json:"now"`
	Disabled     bool             `json:"disabled,omitempty"`
	Config       ServerConfig     `json:"config"`
	Limits       *ServerLimits    `json:"limits,omitempty"` // nil while JetStream is disabled
	Streams      int              `json:"streams"`
	StreamsLed   int              `json:"streams_leader,omitempty"` // streams that this server leads; set only with the Raft option
	Consumers    int              `json:"consumers"`
	ConsumersLed int              `json:"consumers_leader,omitempty"`
	Messages     uint64           `json:"messages"`
	Bytes        uint64           `json:"bytes"`
	Meta         *MetaGroup       `json:"meta_cluster,omitempty"`
	Details      []*AccountDetail `json:"account_details,omitempty"`
	Total        int              `json:"total"` // number of accounts
	// LastSync is the earliest of the last sync times of all file streams. Every message that was acknowledged before
	// this time is on stable storage. nats-server has no such field. [J-62]
	LastSync *time.Time `json:"last_sync,omitempty"`
	// AvailableBytes is what the disk and the container's memory can still take before messages are refused, whatever
	// the configured limits. It lacks a kind of storage whose size is unknown.
	AvailableBytes map[Storage]int64 `json:"-"`

	// These are set only if JszOptions asks for them, and Explanation only by the leader of the consumer's stream.
	Causes      *CauseReport         `json:"causes,omitempty"`
	Explanation *ConsumerExplanation `json:"explanation,omitempty"`
}

// Leads reports whether p names the given server as the meta leader. It also returns true if there is no meta group.
func (p *Jsz) Leads(server string) bool { return p.Meta == nil || p.Meta.Leader == server }

// MetaGroup describes the meta group, which assigns streams to servers. [JC-100]
type MetaGroup struct {
	Name     string     `json:"name,omitempty"` // cluster name
	Leader   string     `json:"leader,omitempty"`
	Peer     string     `json:"peer,omitempty"` // the leader's peer ID
	Replicas []*Replica `json:"replicas,omitempty"`
	Size     int        `json:"cluster_size"`     // number of members
	Needed   int        `json:"quorum_needed"`    // number of members that form a quorum
	Pending  int        `json:"pending"`          // all queued API requests: Requests plus Infos
	Requests int        `json:"pending_requests"` // queued requests that are not read-only
	Infos    int        `json:"pending_infos"`    // queued read-only requests
}

// Replica is a member of a Raft group other than its leader. [JC-12]
type Replica struct {
	Name    string        `json:"name"`
	Current bool          `json:"current"` // the replica is up to date
	Offline bool          `json:"offline,omitempty"`
	Active  time.Duration `json:"active"` // time since the replica was last heard from
	Lag     uint64        `json:"lag,omitempty"`
	Peer    string        `json:"peer"`              // the server's peer ID
	Pending bool          `json:"pending,omitempty"` // the replica is still catching up
}

// AccountDetail describes one account on the /jsz page.
type AccountDetail struct {
	Name string `json:"name"`
	ID   string `json:"id"`
	ServerStats
	Streams []*StreamDetail `json:"stream_detail,omitempty"`
}

// StreamDetail describes one stream on the /jsz page.
type StreamDetail struct {
	Name            string          `json:"name"`
	Created         time.Time       `json:"created"`
	Cluster         *ClusterInfo    `json:"cluster,omitempty"`
	Config          *StreamConfig   `json:"config,omitempty"`
	State           *StreamState    `json:"state,omitempty"`
	Consumers       []*ConsumerInfo `json:"consumer_detail,omitempty"`
	DirectConsumers []*ConsumerInfo `json:"direct_consumer_detail,omitempty"`
	Mirror          *SourceInfo     `json:"mirror,omitempty"`
	Sources         []*SourceInfo   `json:"sources,omitempty"`
	Sync            *SyncInfo       `json:"sync,omitempty"`

	// Group and ConsumerGroups name the groups of a stream and of its consumers, even if they have one replica. They
	// are set only in a cluster, and only with the Raft option. [JC-101]
	Group          string          `json:"stream_raft_group,omitempty"`
	ConsumerGroups []ConsumerGroup `json:"consumer_raft_groups,omitempty"`

	// Waiting is the number of undelivered or unacknowledged messages, summed over all consumers of the stream. It is
	// set only with the Busiest option, in which case Consumers lists only a few of the consumers.
	Waiting *uint64 `json:"waiting,omitempty"`
	// Causes has the cause of each of Consumers, by its name. It is set only with both the Busiest and the Causes
	// option, which together put the stuck consumers and their streams first. [I-14]
	Causes map[string]Cause `json:"causes,omitempty"`

	// Latencies is for /metrics. It is set with the Consumers option, once the stream has delivered a message here.
	Latencies *StreamLatencies `json:"-"`
}

// ConsumerGroup pairs a consumer's name with the name of its Raft group.
type ConsumerGroup struct {
	Name  string `json:"name"`
	Group string `json:"raft_group"`
}

// HealthProblem is a finding of a health check: either a problem or an informational notice.
type HealthProblem struct {
	Type                      string // JETSTREAM, ACCOUNT, STREAM, CONSUMER
	Account, Stream, Consumer string
	Text                      string
	Missing                   bool // the requested account, stream or consumer does not exist
	Notice                    bool // nothing is wrong, but an operator should know
}

// Claim is the announcement that a server sends to the other servers of its system while it serves streams. Servers
// compare their claims to decide which of them goes into standby.
type Claim struct {
	Since   time.Time `json:"since"`            // when the server began to serve streams
	Streams bool      `json:"streams"`          // the server has at least one stream
	Shared  bool      `json:"shared,omitempty"` // the server is clustered, so other clustered servers may serve streams too
	Foreign bool      `json:"-"`                // the server is a nats-server, not midge
}

// Before reports whether the server that sent c takes precedence, for serving streams, over the server that sent the
// other claim. The two string arguments are the servers' names. A server that has streams wins. Ties go to the earlier
// Since, and then to the smaller server name.
func (c *Claim) Before(server string, other *Claim, otherServer string) bool {
	if c.Streams != other.Streams {
		return c.Streams
	}
	if d := c.Since.Compare(other.Since); d != 0 {
		return d < 0
	}
	return server < otherServer
}

// RaftzOptions selects the Raft groups that /raftz reports. By default it reports the groups of the system account.
type RaftzOptions struct {
	All     bool   `json:"all"` // report the groups of all accounts if Account is empty
	Account string `json:"account"`
	Group   string `json:"group"`
}

// Raftz is the /raftz page: the state of the Raft groups that a server belongs to, by account and group name.
// [JC-103]
type Raftz map[string]map[string]*RaftGroup

// ListGroup is the name of the meta group, the Raft group that records the stream assignments.
const ListGroup = "_meta_"

// RaftGroup is the state of a Raft group as seen by one of its members. Servers are identified by their peer IDs, as
// in Replica.Peer.
type RaftGroup struct {
	ID            string               `json:"id"`            // this server's peer ID
	State         string               `json:"state"`         // this member's Raft role, such as "LEADER"
	Size          int                  `json:"size"`          // number of members
	Needed        int                  `json:"quorum_needed"` // number of members that form a quorum
	Committed     uint64               `json:"committed"`
	Applied       uint64               `json:"applied"`
	CatchingUp    bool                 `json:"catching_up,omitempty"`
	Changing      bool                 `json:"changing,omitempty"` // a membership change is in progress
	Stuck         bool                 `json:"stuck,omitempty"`    // too many members are lost to elect a leader
	Leader        string               `json:"leader,omitempty"`
	LeaderSince   *time.Time           `json:"leader_since,omitempty"` // set only on the leader
	EverHadLeader bool                 `json:"ever_had_leader"`
	Term          uint64               `json:"term"`
	Vote          string               `json:"voted_for,omitempty"` // the member that this server voted for
	LastTerm      uint64               `json:"pterm"`               // term of the last entry in this server's log
	LastIndex     uint64               `json:"pindex"`
	SystemAccount bool                 `json:"system_account"`  // the group's traffic uses the system account
	Traffic       string               `json:"traffic_account"` // the account that carries the group's traffic
	Log           RaftLog              `json:"wal"`
	Peers         map[string]*RaftPeer `json:"peers"` // the other members, by peer ID
	Stream        string               `json:"stream,omitempty"`
}

// RaftLog describes the entries that are in a member's log.
type RaftLog struct {
	Entries uint64 `json:"messages"`
	First   uint64 `json:"first_seq"`
	Last    uint64 `json:"last_seq"`
}

// RaftPeer is another member of a group.
type RaftPeer struct {
	Name  string `json:"name"`
	Known bool   `json:"known"` // always true in midge
	// Confirmed is the index of the last entry that the leader knows to be in this peer's log.
	Confirmed uint64 `json:"last_replicated_index,omitempty"`
	LastSeen  string `json:"last_seen,omitempty"` // time since the peer was last heard from
}

// RescueRequest asks a server to become the only member of a Raft group, so that the group can continue after it has
// lost its majority. The group is identified by its account and name, as in Raftz.
type RescueRequest struct {
	Account string `json:"account"`
	Group   string `json:"group"`
}

// GroupName returns the user-visible name of a Raft group. The parameter kind is "S" for a stream or "C" for one of
// its consumers, and id is the ID of that stream or consumer.
func GroupName(kind string, c *StreamConfig, replicas int, id string) string {
	storage := "F"
	if c.Storage == MemoryStorage {
		storage = "M"
	}
	return fmt.Sprintf("%s-R%d%s-%s", kind, replicas, storage, id)
}
