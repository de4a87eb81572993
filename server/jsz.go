package server

import (
	"time"

	"github.com/midge-nats/midge/internal/monitor"
	"github.com/midge-nats/midge/jetstream/api"
)

// Types from the JetStream API that also appear in the result of Jsz.
type (
	// StreamConfig is the configuration of a stream.
	StreamConfig = api.StreamConfig
	// ConsumerInfo describes a consumer.
	ConsumerInfo = api.ConsumerInfo
	// StreamSourceInfo describes a stream's mirror or source.
	StreamSourceInfo = api.SourceInfo
	// ApiError is an error of the JetStream API.
	ApiError = api.Error
)

// JSzOptions are the options of Jsz.
type JSzOptions struct {
	Account          string `json:"account,omitempty"`            // report only this account
	Accounts         bool   `json:"accounts,omitempty"`           // include details of each account
	Streams          bool   `json:"streams,omitempty"`            // include details of each stream
	Consumer         bool   `json:"consumer,omitempty"`           // include details of each consumer
	DirectConsumer   bool   `json:"direct_consumer,omitempty"`    // include the internal consumers that feed mirrors and sources
	Config           bool   `json:"config,omitempty"`             // include stream and consumer configurations
	LeaderOnly       bool   `json:"leader_only,omitempty"`        // fail unless this server is the meta leader
	StreamLeaderOnly bool   `json:"stream_leader_only,omitempty"` // report only the streams that this server leads
	Offset           int    `json:"offset,omitempty"`             // index of the first account to report
	Limit            int    `json:"limit,omitempty"`              // maximum number of accounts to report
	RaftGroups       bool   `json:"raft,omitempty"`               // include Raft group names
}

// JSInfo is the result of Jsz. It describes a server's JetStream usage and, if requested, its accounts and streams.
type JSInfo struct {
	JetStreamStats
	ID             string           `json:"server_id"`
	Now            time.Time        `json:"now"`
	Disabled       bool             `json:"disabled,omitempty"`
	Config         JetStreamConfig  `json:"config"`
	Streams        int              `json:"streams"`
	Consumers      int              `json:"consumers"`
	Messages       uint64           `json:"messages"`
	Bytes          uint64           `json:"bytes"`
	Meta           *MetaClusterInfo `json:"meta_cluster,omitempty"`
	AccountDetails []*AccountDetail `json:"account_details,omitempty"`
	Total          int              `json:"total"` // number of accounts, before Offset and Limit apply
}

// AccountDetail describes an account's JetStream usage and streams.
type AccountDetail struct {
	Name string `json:"name"`
	Id   string `json:"id"`
	JetStreamStats
	Streams []StreamDetail `json:"stream_detail,omitempty"`
}

// StreamDetail describes one stream.
type StreamDetail struct {
	Name           string              `json:"name"`
	Created        time.Time           `json:"created"`
	Cluster        *ClusterInfo        `json:"cluster,omitempty"`
	Config         *StreamConfig       `json:"config,omitempty"`
	State          StreamState         `json:"state"`
	Consumer       []*ConsumerInfo     `json:"consumer_detail,omitempty"`        // the stream's consumers
	DirectConsumer []*ConsumerInfo     `json:"direct_consumer_detail,omitempty"` // internal consumers that feed mirrors and sources
	Mirror         *StreamSourceInfo   `json:"mirror,omitempty"`
	Sources        []*StreamSourceInfo `json:"sources,omitempty"`
	RaftGroup      string              `json:"stream_raft_group,omitempty"` // name of the stream's Raft group
}

// ClusterInfo describes the leader and the replicas of a stream or consumer.
type ClusterInfo struct {
	Name     string      `json:"name,omitempty"`
	Leader   string      `json:"leader,omitempty"`
	Replicas []*PeerInfo `json:"replicas,omitempty"`
}

// StreamState is the state of a stream.
type StreamState struct {
	Msgs        uint64            `json:"messages"`
	Bytes       uint64            `json:"bytes"`
	FirstSeq    uint64            `json:"first_seq"`
	FirstTime   time.Time         `json:"first_ts"`
	LastSeq     uint64            `json:"last_seq"`
	LastTime    time.Time         `json:"last_ts"`
	NumSubjects int               `json:"num_subjects,omitempty"`
	Subjects    map[string]uint64 `json:"subjects,omitempty"`
	NumDeleted  int               `json:"num_deleted,omitempty"`
	Deleted     []uint64          `json:"deleted,omitempty"`
	Consumers   int               `json:"consumer_count"`
}

// HealthzOptions are the options of Healthz. JSEnabledOnly, JSServerOnly and JSMetaOnly limit the scope of the check.
// Account, Stream and Consumer select one account, stream or consumer to check. Details requests a list of all
// problems.
type HealthzOptions = monitor.HealthzOptions

// HealthStatus is the health of a server, or of one of its accounts, streams or consumers. If Status is not "ok",
// Error gives the reason. If HealthzOptions.Details was set, the findings are listed in Errors and Notices instead.
type HealthStatus = monitor.HealthStatus

// HealthzError describes one problem that a health check has found.
type HealthzError = monitor.HealthzError
