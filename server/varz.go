package server

import (
	"time"

	"github.com/nats-io/jwt/v2"

	"github.com/midge-nats/midge/internal/monitor"
	"github.com/midge-nats/midge/jetstream/api"
)

// This file declares the Go types of the monitoring pages, which are served over HTTP, in the system account, and to
// programs that embed the server. Tools decode the pages with the same types. [embedded.md 5]

// Varz holds the general statistics of a server. In JSON, time.Duration fields are in nanoseconds. Sizes are in bytes.
type Varz struct {
	ID                    string                 `json:"server_id"`
	Name                  string                 `json:"server_name"`
	Version               string                 `json:"version"`
	Proto                 int                    `json:"proto"` // version of the client protocol
	GitCommit             string                 `json:"git_commit,omitempty"`
	GoVersion             string                 `json:"go"`
	Host                  string                 `json:"host"`
	Port                  int                    `json:"port"`
	AuthRequired          bool                   `json:"auth_required,omitempty"`
	TLSRequired           bool                   `json:"tls_required,omitempty"`
	TLSVerify             bool                   `json:"tls_verify,omitempty"`
	TLSOCSPPeerVerify     bool                   `json:"tls_ocsp_peer_verify,omitempty"`
	IP                    string                 `json:"ip,omitempty"`
	ClientConnectURLs     []string               `json:"connect_urls,omitempty"`
	WSConnectURLs         []string               `json:"ws_connect_urls,omitempty"`
	MaxConn               int                    `json:"max_connections"`
	MaxSubs               int                    `json:"max_subscriptions,omitempty"`
	PingInterval          time.Duration          `json:"ping_interval"`
	MaxPingsOut           int                    `json:"ping_max"`
	HTTPHost              string                 `json:"http_host"`
	HTTPPort              int                    `json:"http_port"`
	HTTPBasePath          string                 `json:"http_base_path"`
	HTTPSPort             int                    `json:"https_port"`
	AuthTimeout           float64                `json:"auth_timeout"` // in seconds
	MaxControlLine        int32                  `json:"max_control_line"`
	MaxConnectLine        int32                  `json:"max_connect_line"`
	MaxPayload            int                    `json:"max_payload"`
	MaxPending            int64                  `json:"max_pending"`
	Cluster               ClusterOptsVarz        `json:"cluster"`
	Gateway               GatewayOptsVarz        `json:"gateway"`
	LeafNode              LeafNodeOptsVarz       `json:"leaf"`
	MQTT                  MQTTOptsVarz           `json:"mqtt"`
	Websocket             WebsocketOptsVarz      `json:"websocket"`
	JetStream             JetStreamVarz          `json:"jetstream"`
	TLSTimeout            float64                `json:"tls_timeout"` // in seconds
	WriteDeadline         time.Duration          `json:"write_deadline"`
	Start                 time.Time              `json:"start"`
	Now                   time.Time              `json:"now"`
	Uptime                string                 `json:"uptime"`
	Mem                   int64                  `json:"mem"` // resident memory
	Cores                 int                    `json:"cores"`
	MaxProcs              int                    `json:"gomaxprocs"`           // GOMAXPROCS
	MemLimit              int64                  `json:"gomemlimit,omitempty"` // GOMEMLIMIT; 0 if there is no limit
	CPU                   float64                `json:"cpu"`                  // CPU usage in percent
	Connections           int                    `json:"connections"`
	TotalConnections      uint64                 `json:"total_connections"` // connections since startup
	Routes                int                    `json:"routes"`
	Remotes               int                    `json:"remotes"` // number of servers that the routes lead to
	Leafs                 int                    `json:"leafnodes"`
	InMsgs                int64                  `json:"in_msgs"`
	OutMsgs               int64                  `json:"out_msgs"`
	InBytes               int64                  `json:"in_bytes"`
	OutBytes              int64                  `json:"out_bytes"`
	InClientMsgs          int64                  `json:"in_client_msgs"`   // the part of InMsgs that came from clients
	OutClientMsgs         int64                  `json:"out_client_msgs"`  // the part of OutMsgs that went to clients
	InClientBytes         int64                  `json:"in_client_bytes"`  // the part of InBytes that came from clients
	OutClientBytes        int64                  `json:"out_client_bytes"` // the part of OutBytes that went to clients
	SlowConsumers         int64                  `json:"slow_consumers"`
	StaleConnections      int64                  `json:"stale_connections"`
	StalledClients        int64                  `json:"stalled_clients"` // how often a slow receiver stalled a publisher
	Subscriptions         uint32                 `json:"subscriptions"`
	HTTPReqStats          map[string]uint64      `json:"http_req_stats"` // number of monitoring requests, by path
	ConfigLoadTime        time.Time              `json:"config_load_time"`
	ConfigDigest          string                 `json:"config_digest"`
	AllowedAlgorithms     []string               `json:"allowed_algorithms,omitempty"`
	KeyAlgorithms         []string               `json:"key_algorithms,omitempty"` // of the server's own keys
	Tags                  jwt.TagList            `json:"tags,omitempty"`
	Metadata              map[string]string      `json:"metadata,omitempty"`
	FeatureFlags          map[string]bool        `json:"feature_flags,omitempty"`
	TrustedOperatorsJwt   []string               `json:"trusted_operators_jwt,omitempty"`
	TrustedOperatorsClaim []*jwt.OperatorClaims  `json:"trusted_operators_claim,omitempty"`
	SystemAccount         string                 `json:"system_account,omitempty"`
	SlowConsumersStats    *SlowConsumersStats    `json:"slow_consumer_stats"`
	StaleConnectionStats  *StaleConnectionStats  `json:"stale_connection_stats,omitempty"`
	TLSCertNotAfter       time.Time              `json:"tls_cert_not_after,omitzero"`
	Proxies               *ProxiesOptsVarz       `json:"proxies,omitempty"`
	OCSPResponseCache     *OCSPResponseCacheVarz `json:"ocsp_peer_cache,omitempty"`
}

// ProxiesOptsVarz lists the trusted proxies.
type ProxiesOptsVarz = monitor.ProxiesOptsVarz

// ProxyOptsVarz identifies one trusted proxy by its public key.
type ProxyOptsVarz = monitor.ProxyOptsVarz

// SlowConsumersStats counts slow consumers by kind of connection.
type SlowConsumersStats = monitor.SlowConsumersStats

// StaleConnectionStats counts connections that stopped responding, by kind.
type StaleConnectionStats SlowConsumersStats

// ClusterOptsVarz describes a server's cluster configuration.
type ClusterOptsVarz = monitor.ClusterOptsVarz

// GatewayOptsVarz describes a server's gateway configuration.
type GatewayOptsVarz = monitor.GatewayOptsVarz

// RemoteGatewayOptsVarz describes a configured gateway to another cluster.
type RemoteGatewayOptsVarz = monitor.RemoteGatewayOptsVarz

// LeafNodeOptsVarz describes a server's leafnode listener and its configured remotes.
type LeafNodeOptsVarz = monitor.LeafNodeOptsVarz

// RemoteLeafOptsVarz describes a configured leafnode remote.
type RemoteLeafOptsVarz = monitor.RemoteLeafOptsVarz

// DenyRules lists the subjects that may not be imported or exported over a leafnode connection.
type DenyRules = monitor.DenyRules

// WebsocketOptsVarz describes a server's WebSocket configuration.
type WebsocketOptsVarz = monitor.WebsocketOptsVarz

// JetStreamVarz is the JetStream section of Varz. It is empty if JetStream is disabled.
type JetStreamVarz struct {
	Config *JetStreamConfig `json:"config,omitempty"`
	Stats  *JetStreamStats  `json:"stats,omitempty"`
	Meta   *MetaClusterInfo `json:"meta,omitempty"`
}

// JetStreamStats are the resources that the streams of a server or an account use.
type JetStreamStats struct {
	Memory         uint64            `json:"memory"`           // bytes in memory streams
	Store          uint64            `json:"storage"`          // bytes in file streams
	ReservedMemory uint64            `json:"reserved_memory"`  // sum of max_bytes of the memory streams
	ReservedStore  uint64            `json:"reserved_storage"` // sum of max_bytes of the file streams
	Accounts       int               `json:"accounts"`
	HAAssets       int               `json:"ha_assets"` // number of Raft groups on the server
	API            JetStreamAPIStats `json:"api"`
}

// JetStreamAPIStats count the requests to the JetStream API.
type JetStreamAPIStats = api.Stats

// MetaClusterInfo describes the meta group, which assigns streams to servers.
type MetaClusterInfo struct {
	Name     string      `json:"name,omitempty"`
	Leader   string      `json:"leader,omitempty"`
	Peer     string      `json:"peer,omitempty"` // the leader's peer ID
	Replicas []*PeerInfo `json:"replicas,omitempty"`
	Size     int         `json:"cluster_size"` // number of servers in the group
	Pending  int         `json:"pending"`      // number of queued JetStream API requests
}

// PeerInfo describes one member of a Raft group.
type PeerInfo struct {
	Name    string        `json:"name"`
	Current bool          `json:"current"` // the member is up to date
	Offline bool          `json:"offline,omitempty"`
	Active  time.Duration `json:"active"`        // time since the member was last heard from
	Lag     uint64        `json:"lag,omitempty"` // number of log entries by which the member trails the leader
	Peer    string        `json:"peer"`          // the server's peer ID
}
