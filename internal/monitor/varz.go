package monitor

import (
	"crypto/tls"
	"encoding/json"
	"math"
	"runtime"
	"runtime/debug"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/api"
)

// Varz is the response of /varz: the server's general statistics and configuration. [M-1]
type Varz struct {
	ID                string             `json:"server_id"`
	Name              string             `json:"server_name"`
	Version           string             `json:"version"`       // the nats-server version whose protocol midge implements
	Build             string             `json:"midge_version"` // midge's own version
	Proto             int                `json:"proto"`
	Go                string             `json:"go"`
	Host              string             `json:"host"`
	Port              int                `json:"port"`
	AuthRequired      bool               `json:"auth_required,omitempty"`
	TLSRequired       bool               `json:"tls_required,omitempty"`
	TLSVerify         bool               `json:"tls_verify,omitempty"`
	OCSPPeer          bool               `json:"tls_ocsp_peer_verify,omitempty"` // clients' certificates are checked with OCSP
	ConnectURLs       []string           `json:"connect_urls,omitempty"`
	WSConnectURLs     []string           `json:"ws_connect_urls,omitempty"`
	MaxConn           int                `json:"max_connections"`
	MaxSubs           int                `json:"max_subscriptions,omitempty"`
	PingInterval      time.Duration      `json:"ping_interval"`
	PingMax           int                `json:"ping_max"` // maximum number of PINGs without a PONG
	HTTPHost          string             `json:"http_host"`
	HTTPPort          int                `json:"http_port"`
	HTTPBasePath      string             `json:"http_base_path"`
	HTTPSPort         int                `json:"https_port"`
	AuthTimeout       float64            `json:"auth_timeout"`
	MaxControlLine    int32              `json:"max_control_line"`
	MaxConnectLine    int32              `json:"max_connect_line"`
	MaxPayload        int                `json:"max_payload"`
	MaxPending        int64              `json:"max_pending"`
	Cluster           ClusterOptsVarz    `json:"cluster"`
	Gateway           GatewayOptsVarz    `json:"gateway"`
	Leaf              LeafNodeOptsVarz   `json:"leaf"`
	MQTT              MQTTOptsVarz       `json:"mqtt"`
	WebSocket         WebsocketOptsVarz  `json:"websocket"`
	JetStream         api.Varz           `json:"jetstream"`
	TLSTimeout        float64            `json:"tls_timeout"`
	WriteDeadline     time.Duration      `json:"write_deadline"`
	Start             time.Time          `json:"start"`
	Now               time.Time          `json:"now"`
	Uptime            string             `json:"uptime"`
	Mem               int64              `json:"mem"` // resident memory in bytes
	Cores             int                `json:"cores"`
	MaxProcs          int                `json:"gomaxprocs"`
	MemLimit          int64              `json:"gomemlimit,omitempty"`
	CPU               float64            `json:"cpu"` // percent of one CPU
	Connections       int                `json:"connections"`
	TotalConnections  uint64             `json:"total_connections"` // client connections accepted since startup
	Routes            int                `json:"routes"`
	Remotes           int                `json:"remotes"` // number of servers that the routes lead to
	Leafs             int                `json:"leafnodes"`
	InMsgs            int64              `json:"in_msgs"`
	OutMsgs           int64              `json:"out_msgs"`
	InBytes           int64              `json:"in_bytes"`
	OutBytes          int64              `json:"out_bytes"`
	InClientMsgs      int64              `json:"in_client_msgs"`
	OutClientMsgs     int64              `json:"out_client_msgs"`
	InClientBytes     int64              `json:"in_client_bytes"`
	OutClientBytes    int64              `json:"out_client_bytes"`
	SlowConsumers     int64              `json:"slow_consumers"`
	StaleConnections  int64              `json:"stale_connections"`
	StalledClients    int64              `json:"stalled_clients"` // how often a slow receiver has stalled a publisher
	Subscriptions     int64              `json:"subscriptions"`
	HTTPReqStats      map[string]uint64  `json:"http_req_stats"`
	ConfigLoadTime    time.Time          `json:"config_load_time"`
	ConfigDigest      string             `json:"config_digest"`
	AllowedAlgorithms []string           `json:"allowed_algorithms,omitempty"`
	KeyAlgorithms     []string           `json:"key_algorithms,omitempty"` // of the server's own keys
	Tags              []string           `json:"tags,omitempty"`
	Metadata          map[string]string  `json:"metadata,omitempty"`
	FeatureFlags      map[string]bool    `json:"feature_flags,omitempty"`
	Operators         []string           `json:"trusted_operators_jwt,omitempty"` // JWTs of the trusted operators
	OperatorClaims    []json.RawMessage  `json:"trusted_operators_claim,omitempty"`
	SystemAccount     string             `json:"system_account,omitempty"`
	TLSCertNotAfter   time.Time          `json:"tls_cert_not_after,omitzero"`
	SlowConsumerStats SlowConsumersStats `json:"slow_consumer_stats"`
	StaleConnStats    SlowConsumersStats `json:"stale_connection_stats"`
	DiskWaits         DiskWaits          `json:"disk_io_wait_stats"`
	Proxies           *ProxiesOptsVarz   `json:"proxies,omitempty"`
	OCSPCache         *OCSPCacheInfo     `json:"ocsp_peer_cache,omitempty"`
}

// ProxiesOptsVarz lists the trusted proxies.
type ProxiesOptsVarz struct {
	Trusted []*ProxyOptsVarz `json:"trusted,omitempty"`
}

// ProxyOptsVarz identifies a trusted proxy by its public key.
type ProxyOptsVarz struct {
	Key string `json:"key"`
}

// trustedProxies returns the /varz entry for the proxies with the given public keys, or nil if keys is empty.
func trustedProxies(keys []string) *ProxiesOptsVarz {
	if len(keys) == 0 {
		return nil
	}
	p := &ProxiesOptsVarz{Trusted: make([]*ProxyOptsVarz, len(keys))}
	for i, k := range keys {
		p.Trusted[i] = &ProxyOptsVarz{Key: k}
	}
	return p
}

// DiskWaits holds the disk I/O wait statistics that tools expect in /varz. All fields are zero, because midge's streams
// do not queue for disk I/O.
type DiskWaits struct {
	Waiters int           `json:"waiters"`
	Waits   int64         `json:"waits"`
	Time    time.Duration `json:"wait_time"`
	Longest time.Duration `json:"max_wait_time"`
}

// earliestCertExpiry returns the earliest expiry time of the certificates in c, or the zero time if there are none.
func earliestCertExpiry(c *tls.Config) (first time.Time) {
	if c == nil {
		return first
	}
	for _, cert := range c.Certificates {
		if cert.Leaf != nil && (first.IsZero() || cert.Leaf.NotAfter.Before(first)) {
			first = cert.Leaf.NotAfter
		}
	}
	return first
}

// SlowConsumersStats counts slow consumers, or stale connections, by kind of connection.
type SlowConsumersStats struct {
	Clients  uint64 `json:"clients"`
	Routes   uint64 `json:"routes"`
	Gateways uint64 `json:"gateways"`
	Leafs    uint64 `json:"leafs"`
}

// statsByConnKind converts counts by connection kind to their /varz form, and also returns their sum.
func statsByConnKind(by map[core.Kind]int64) (c SlowConsumersStats, total int64) {
	c = SlowConsumersStats{
		Clients: uint64(by[core.KindClient]), Routes: uint64(by[core.KindRoute]), Gateways: uint64(by[core.KindGateway]),
		Leafs: uint64(by[core.KindLeafHub] + by[core.KindLeafSpoke]),
	}
	return c, int64(c.Clients + c.Routes + c.Gateways + c.Leafs)
}

// VarzWithoutConfig returns a Varz with only the statistics filled in, not the configuration. Servers send these
// statistics to each other every few seconds.
func (m *Monitor) VarzWithoutConfig() *Varz {
	t, now := m.Broker.Totals(), time.Now()
	v := &Varz{
		Start: m.Started.UTC(), Now: now.UTC(), Uptime: formatUptime(now.Sub(m.Started)),
		Mem: residentBytes(), Cores: runtime.NumCPU(), MaxProcs: runtime.GOMAXPROCS(0), CPU: m.cpu.percent(now),
		Connections: m.Broker.ConnCount(core.KindClient), TotalConnections: m.totalClients.Load(),
		InMsgs: t.In.Msgs, InBytes: t.In.Bytes, OutMsgs: t.Out.Msgs, OutBytes: t.Out.Bytes,
		InClientMsgs: t.ClientIn.Msgs, InClientBytes: t.ClientIn.Bytes,
		OutClientMsgs: t.ClientOut.Msgs, OutClientBytes: t.ClientOut.Bytes,
		StalledClients: t.Stalls, Subscriptions: t.Subscriptions,
	}
	if st := m.Streams(); st != nil {
		v.JetStream = st.Varz()
	}
	v.SlowConsumerStats, v.SlowConsumers = statsByConnKind(t.SlowConsumers)
	v.StaleConnStats, v.StaleConnections = statsByConnKind(t.StaleConnections)
	return v
}

// Varz returns the server's current statistics and configuration.
func (m *Monitor) Varz() *Varz {
	o := m.Options()
	info := m.Info()
	v := m.VarzWithoutConfig()
	v.ID = info.ServerID
	v.Name = info.ServerName
	v.Version = info.Version
	v.Build = m.Build
	v.Proto = 1
	v.Go = info.Go
	v.Host = info.Host
	v.Port = info.Port
	v.ConnectURLs = info.ConnectURLs
	v.WSConnectURLs = info.WSConnectURLs
	v.AuthRequired = info.AuthRequired
	v.TLSRequired = o.TLSConfig != nil && !o.AllowNonTLS
	v.TLSVerify = o.TLSVerify || o.TLSMap
	v.MaxConn = o.MaxConn
	v.MaxSubs = o.MaxSubs
	v.PingInterval = o.PingInterval
	v.PingMax = o.MaxPingsOut
	v.HTTPHost = o.HTTPHost
	v.HTTPPort = m.HTTPPort()
	v.HTTPBasePath = o.HTTPBasePath
	v.HTTPSPort = o.HTTPSPort
	v.MaxControlLine = o.MaxControlLine
	v.MaxConnectLine = int32(o.ConnectLineLimit())
	v.AllowedAlgorithms = conf.ExpandAlgorithms(o.AllowedAlgorithms)
	v.KeyAlgorithms = []string{"ed25519"}
	v.MaxPayload = int(o.MaxPayload)
	v.MaxPending = o.MaxPending
	v.AuthTimeout = o.AuthTimeout
	v.TLSTimeout = o.TLSTimeout
	v.WriteDeadline = o.WriteDeadline
	v.HTTPReqStats = m.requestCounts()
	v.ConfigLoadTime = m.ConfigLoadTime().UTC()
	v.ConfigDigest = m.ConfigDigest()
	v.Tags = o.Tags
	v.Metadata = o.Metadata
	v.FeatureFlags = o.FeatureFlags
	v.Proxies = trustedProxies(o.TrustedProxies)
	if b := m.Broker.TraceServerInfo(); b != nil {
		// Prefer the broker's feature flags: they include the defaults, while the options have only the configured
		// flags.
		v.FeatureFlags = b.FeatureFlags
	}
	v.OperatorClaims = decodeAllClaims(o.Operators)
	v.Operators = o.Operators
	v.TLSCertNotAfter = earliestCertExpiry(o.TLSConfig)
	if l := debug.SetMemoryLimit(-1); l != math.MaxInt64 {
		v.MemLimit = l
	}
	if c := m.Cluster(); c != nil {
		v.Cluster = c.Info
	}
	if g := m.Gateways(); g != nil {
		v.Gateway = g.Info
	}
	servers := make(map[string]bool)
	for _, r := range m.Routes() {
		v.Routes++
		servers[r.RemoteID] = true
	}
	v.Remotes = len(servers)
	v.Leafs = len(m.leafnodes())
	v.OCSPPeer = o.TLSBlock.VerifiesOCSP()
	if m.OCSPCache != nil {
		v.OCSPCache = m.OCSPCache()
	}
	if m.LeafOptions != nil {
		v.Leaf = m.LeafOptions()
	}
	if o.MQTT.Port != 0 {
		v.MQTT = describeMQTT(&o.MQTT, m.MQTTPort())
	}
	if m.WebSocket != nil {
		v.WebSocket = m.WebSocket()
	}
	if sys := m.SystemAccount(); sys != nil {
		v.SystemAccount = sys.Name()
	}
	return v
}
