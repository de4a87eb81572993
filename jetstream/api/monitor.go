package api

import (
	"fmt"
	"time"
)

// ServerConfig is the configuration of a server's JetStream as monitoring shows
// it.
type ServerConfig struct {
	MaxMemory    int64         `json:"max_memory"`
	MaxStore     int64         `json:"max_storage"`
	StoreDir     string        `json:"store_dir,omitempty"`
	SyncInterval time.Duration `json:"sync_interval"` // 0 where each acknowledgement waits for the disk
	SyncAlways   bool          `json:"sync_always,omitempty"`
	Domain       string        `json:"domain,omitempty"`
	CompressOK   bool          `json:"compress_ok,omitempty"`
	UniqueTag    string        `json:"unique_tag,omitempty"`
	Strict       bool          `json:"strict,omitempty"`
}

// ServerStats are the totals of a server or an account.
type ServerStats struct {
	Memory          uint64 `json:"memory"`
	Storage         uint64 `json:"storage"`
	ReservedMemory  uint64 `json:"reserved_memory"`
	ReservedStorage uint64 `json:"reserved_storage"`
	Accounts        int    `json:"accounts"`
	HAAssets        int    `json:"ha_assets"`
	API             Stats  `json:"api"`
}

// ServerLimits are the server's limits as monitoring shows them, without those that
// are not set.
type ServerLimits struct {
	DefaultMaxConsumers int           `json:"default_max_consumers,omitempty"`
	MaxRequestBatch     int           `json:"max_request_batch,omitempty"`
	MaxAckPending       int           `json:"max_ack_pending,omitempty"`
	MaxHAAssets         int           `json:"max_ha_assets,omitempty"`
	MaxDuplicate        time.Duration `json:"max_duplicate_window,omitempty"`
}

// Shown returns the limits as monitoring shows them.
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
	Account         string `json:"account"`
	Accounts        bool   `json:"accounts"`
	Streams         bool   `json:"streams"`
	Consumers       bool   `json:"consumer"`
	DirectConsumers bool   `json:"direct_consumer"`
	Config          bool   `json:"config"`
	Raft            bool   `json:"raft"`
	Offset          int    `json:"offset"`
	Limit           int    `json:"limit"`

	// LeaderOnly restricts the response to the meta leader, StreamLeaderOnly to the streams that a server
	// leads. [JC-101]
	LeaderOnly       bool `json:"leader_only"`
	StreamLeaderOnly bool `json:"stream_leader_only"`

	// Busiest requests that many streams of all accounts: those whose consumers have the largest backlog.
	// Other servers ignore it, and report all streams.
	Busiest int `json:"busiest"`
}

// Jsz is the /jsz page.
type Jsz struct {
	ServerStats
	ID           string           `json:"server_id"`
	Now          time.Time        `json:"now"`
	Disabled     bool             `json:"disabled,omitempty"`
	Config       ServerConfig     `json:"config"`
	Limits       *ServerLimits    `json:"limits,omitempty"` // nil while JetStream is disabled
	Streams      int              `json:"streams"`
	StreamsLed   int              `json:"streams_leader,omitempty"` // with raft: those that this server leads
	Consumers    int              `json:"consumers"`
	ConsumersLed int              `json:"consumers_leader,omitempty"`
	Messages     uint64           `json:"messages"`
	Bytes        uint64           `json:"bytes"`
	Meta         *MetaGroup       `json:"meta_cluster,omitempty"`
	Details      []*AccountDetail `json:"account_details,omitempty"`
	Total        int              `json:"total"`
	// LastSync is the oldest of all file streams: what was acknowledged by then is on stable storage.
	// nats-server does not have it. [J-62]
	LastSync *time.Time `json:"last_sync,omitempty"`
}

// Leads reports whether the page is that of the meta leader.
func (p *Jsz) Leads(server string) bool { return p.Meta == nil || p.Meta.Leader == server }

// MetaGroup describes the meta group, which assigns streams to servers. [JC-100]
type MetaGroup struct {
	Name     string     `json:"name,omitempty"` // of the cluster
	Leader   string     `json:"leader,omitempty"`
	Peer     string     `json:"peer,omitempty"` // the leader's
	Replicas []*Replica `json:"replicas,omitempty"`
	Size     int        `json:"cluster_size"`
	Needed   int        `json:"quorum_needed"`
	Pending  int        `json:"pending"` // waiting API requests: the sum of the next two
	Requests int        `json:"pending_requests"`
	Infos    int        `json:"pending_infos"` // those that change nothing
}

// Replica is a member of a Raft group other than its leader. [JC-12]
type Replica struct {
	Name    string        `json:"name"`
	Current bool          `json:"current"`
	Offline bool          `json:"offline,omitempty"`
	Active  time.Duration `json:"active"` // since it was heard from
	Lag     uint64        `json:"lag,omitempty"`
	Peer    string        `json:"peer"`
	Pending bool          `json:"pending,omitempty"` // it is still catching up
}

// AccountDetail is one account of the page.
type AccountDetail struct {
	Name string `json:"name"`
	ID   string `json:"id"`
	ServerStats
	Streams []*StreamDetail `json:"stream_detail,omitempty"`
}

// StreamDetail is one stream of the page.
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

	// With raft: the groups of a stream and of its consumers that are replicated. [JC-101]
	Group          string          `json:"stream_raft_group,omitempty"`
	ConsumerGroups []ConsumerGroup `json:"consumer_raft_groups,omitempty"`

	// Waiting is how many messages all consumers together still have to get or to acknowledge, where
	// the busiest streams were asked for. Only a few of the consumers are listed then.
	Waiting *uint64 `json:"waiting,omitempty"`
}

// ConsumerGroup names the group of a consumer.
type ConsumerGroup struct {
	Name  string `json:"name"`
	Group string `json:"raft_group"`
}

// HealthProblem is a problem that a health check has found, or a notice.
type HealthProblem struct {
	Type                      string // JETSTREAM, ACCOUNT, STREAM, CONSUMER
	Account, Stream, Consumer string
	Text                      string
	Missing                   bool // the requested asset does not exist
	Notice                    bool // nothing is wrong, but an operator should know
}

// Claim is what a server that serves streams announces to the other servers of its system.
type Claim struct {
	Since   time.Time `json:"since"`            // when it began to serve
	Streams bool      `json:"streams"`          // it has streams
	Shared  bool      `json:"shared,omitempty"` // it is clustered with other servers that set this too
	Foreign bool      `json:"-"`                // the server is not a midge
}

// Before reports whether the claim of server takes precedence over that of otherServer.
func (c *Claim) Before(server string, other *Claim, otherServer string) bool {
	if c.Streams != other.Streams {
		return c.Streams
	}
	if d := c.Since.Compare(other.Since); d != 0 {
		return d < 0
	}
	return server < otherServer
}

// RaftzOptions select groups of /raftz: without an account those of the system account.
type RaftzOptions struct {
	All     bool   `json:"all"` // accounts
	Account string `json:"account"`
	Group   string `json:"group"`
}

// Raftz has what a server knows of the groups that it belongs to, by account and name. [JC-103]
type Raftz map[string]map[string]*RaftGroup

// ListGroup is the name of the meta group.
const ListGroup = "_meta_"

// RaftGroup is a group as one of its members sees it. Servers have short names there, as in Replica.Peer.
type RaftGroup struct {
	ID            string               `json:"id"` // of this server
	State         string               `json:"state"`
	Size          int                  `json:"size"`
	Needed        int                  `json:"quorum_needed"`
	Committed     uint64               `json:"committed"`
	Applied       uint64               `json:"applied"`
	CatchingUp    bool                 `json:"catching_up,omitempty"`
	Changing      bool                 `json:"changing,omitempty"` // its membership is changing
	Stuck         bool                 `json:"stuck,omitempty"`    // too many members are lost to elect a leader
	Leader        string               `json:"leader,omitempty"`
	LeaderSince   *time.Time           `json:"leader_since,omitempty"` // of the leader alone
	EverHadLeader bool                 `json:"ever_had_leader"`
	Term          uint64               `json:"term"`
	Vote          string               `json:"voted_for,omitempty"`
	LastTerm      uint64               `json:"pterm"` // of the last entry in this server's log
	LastIndex     uint64               `json:"pindex"`
	SystemAccount bool                 `json:"system_account"` // its traffic uses the system account
	Traffic       string               `json:"traffic_account"`
	Log           RaftLog              `json:"wal"`
	Peers         map[string]*RaftPeer `json:"peers"` // the others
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
	Known bool   `json:"known"`
	// Confirmed is the last index that the leader knows to be in its log.
	Confirmed uint64 `json:"last_replicated_index,omitempty"`
	LastSeen  string `json:"last_seen,omitempty"` // how long ago
}

// RescueRequest makes a server continue a group as its only member. It names the group as Raftz does.
type RescueRequest struct {
	Account string `json:"account"`
	Group   string `json:"group"`
}

// GroupName returns the name of a stream's group as users see it: kind is S for the stream, C for one
// of its consumers. id is the stream's.
func GroupName(kind string, c *StreamConfig, replicas int, id string) string {
	storage := "F"
	if c.Storage == MemoryStorage {
		storage = "M"
	}
	return fmt.Sprintf("%s-R%d%s-%s", kind, replicas, storage, id)
}
