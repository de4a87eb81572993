package conf

import (
	"crypto/tls"
	"net/url"
	"time"
)

// TLS holds the settings of a tls block as they are written in the configuration file. [C-24]
type TLS struct {
	CertFile, KeyFile, CaFile string
	Verify, Map               bool
	Insecure                  bool
	Timeout                   float64
	KnownURLs                 bool     // verify_cert_and_check_known_urls
	Pinned                    []string // pinned_certs: SHA-256 hashes of public keys
	RateLimit                 int64
	HandshakeFirst            bool
	Fallback                  time.Duration // with HandshakeFirst, how long to wait for the client's handshake before sending INFO
	OCSPPeer                  *OCSPPeer     // nil if the block has no ocsp_peer option
	Pos                       Pos
}

// CheckPinned returns an error unless the peer's certificate has one of the pinned keys.
func (t *TLS) CheckPinned(s tls.ConnectionState) error { return pinnedCertVerifier(t.Pinned)(s) }

// ClusterOpts holds the options of the cluster block, which configures routes.
type ClusterOpts struct {
	Name           string
	ListenStr      string // host and port as a URL, used if Port is 0
	Host           string
	Port           int
	Username       string
	Password       string
	OtherUsers     []LinkUser // accepted in addition to Username, for example during a password rotation
	AuthTimeout    float64
	TLSConfig      *tls.Config
	TLSTimeout     float64
	TLSBlock       *TLS // settings that TLSConfig cannot hold
	Advertise      string
	NoAdvertise    bool
	ConnectRetries int
	PoolSize       int
	PinnedAccounts []string
	Compression    string          // off, accept, s2_auto, s2_fast, s2_better, s2_best or not supported; empty for the default
	CompressionRTT []time.Duration // round-trip times at which s2_auto changes the compression level
	PingInterval   time.Duration
	MaxPingsOut    int
	WriteDeadline  time.Duration
	WriteTimeout   string
	ConnectBackoff bool
	Permissions    *Permissions
}

// GatewayOpts holds the options of the gateway block.
type GatewayOpts struct {
	Name           string
	Host           string
	Port           int
	Username       string
	Password       string
	OtherUsers     []LinkUser // accepted in addition to Username, for example during a password rotation
	AuthTimeout    float64
	TLSConfig      *tls.Config
	TLSTimeout     float64
	TLSBlock       *TLS // settings that TLSConfig cannot hold
	Advertise      string
	ConnectRetries int
	ConnectBackoff bool
	WriteDeadline  time.Duration
	WriteTimeout   string
	RejectUnknown  bool
	Gateways       []*RemoteGatewayOpts
}

// RemoteGatewayOpts configures the gateway connection to one remote cluster.
type RemoteGatewayOpts struct {
	Name       string
	TLSConfig  *tls.Config
	TLSTimeout float64
	TLSBlock   *TLS // settings that TLSConfig cannot hold
	URLs       []*url.URL
}

// LeafNodeOpts holds the options of the leafnodes block.
type LeafNodeOpts struct {
	Host              string
	Port              int
	Username          string
	Password          string
	Account           string
	Users             []*User
	AuthTimeout       float64
	TLSConfig         *tls.Config
	TLSTimeout        float64
	TLSBlock          *TLS // settings that TLSConfig cannot hold
	Advertise         string
	NoAdvertise       bool
	Nkey              string
	ProxyRequired     bool // the user in Username or Nkey must connect through a trusted proxy
	ReconnectInterval time.Duration
	DialTimeout       time.Duration
	WriteDeadline     time.Duration
	WriteTimeout      string
	Isolate           bool // do not pass one leafnode's subscriptions on to the others
	MinVersion        string
	Compression       string          // off, accept, s2_auto, s2_fast, s2_better, s2_best or not supported; empty for the default
	CompressionRTT    []time.Duration // round-trip times at which s2_auto changes the compression level
	Remotes           []*RemoteLeafOpts
}

// RemoteLeafOpts configures an outgoing leafnode connection to one hub.
type RemoteLeafOpts struct {
	LocalAccount   string
	URLs           []*url.URL
	Credentials    string
	Nkey           string
	TLSConfig      *tls.Config
	TLSTimeout     float64
	TLSBlock       *TLS // settings that TLSConfig cannot hold
	Hub            bool
	DenyImports    []string
	DenyExports    []string
	NoRandomize    bool
	Compression    string          // off, accept, s2_auto, s2_fast, s2_better, s2_best or not supported; empty for the default
	CompressionRTT []time.Duration // round-trip times at which s2_auto changes the compression level
	Disabled       bool

	FirstInfoTimeout time.Duration
	DialTimeout      time.Duration
	Isolate          bool // do not send other leafnodes' subscriptions over this connection
	RequestIsolation bool // ask the hub to do the same
	IgnoreDiscovered bool // do not use the addresses that the hub advertises
	WSCompression    bool
	WSNoMasking      bool
	Proxy            *ProxyOpts // nil if the hub is dialed directly
}

// ProxyOpts configures the HTTP proxy through which a hub is reached.
type ProxyOpts struct {
	URL      *url.URL
	Username string
	Password string
	Timeout  time.Duration
}

// Same reports whether r and o configure the same leafnode connection. If both use TLS, differences in their TLS
// settings are ignored: new certificates simply take effect on the next connect.
func (r *RemoteLeafOpts) Same(o *RemoteLeafOpts) bool {
	a, b := *r, *o
	if (a.TLSConfig == nil) != (b.TLSConfig == nil) {
		return false
	}
	a.TLSConfig, a.TLSTimeout, a.TLSBlock = nil, 0, nil
	b.TLSConfig, b.TLSTimeout, b.TLSBlock = nil, 0, nil
	return !optionsDiffer(a, b)
}

// WebsocketOpts holds the options of the websocket block.
type WebsocketOpts struct {
	Host             string
	Port             int
	Advertise        string
	NoTLS            bool
	TLSConfig        *tls.Config
	TLSTimeout       float64
	TLSBlock         *TLS // settings that TLSConfig cannot hold
	Username         string
	Password         string
	Token            string
	AuthTimeout      float64
	JWTCookie        string
	UserCookie       string
	PassCookie       string
	TokenCookie      string
	NoAuthUser       string
	Headers          map[string]string
	PingInterval     time.Duration
	SameOrigin       bool
	AllowedOrigins   []string
	HandshakeTimeout time.Duration
	Compression      bool
}

// MQTTOpts holds the options of the mqtt block. midge does not support MQTT, but parses and validates the block as
// nats-server does. [C-9]
type MQTTOpts struct {
	Host              string
	Port              int
	Username          string
	Password          string
	Token             string
	AuthTimeout       float64
	NoAuthUser        string
	TLSConfig         *tls.Config
	TLSTimeout        float64
	TLSBlock          *TLS // settings that TLSConfig cannot hold
	AckWait           time.Duration
	APITimeout        time.Duration
	MaxAckPending     uint16
	JSDomain          string
	StreamReplicas    int
	MemoryStorage     bool
	InactiveThreshold time.Duration
	RejectQoS2Publish bool
	DowngradeQoS2Subs bool
}

// JSLimitOpts holds the server-wide limits on streams and consumers, which apply in every account. A zero field
// selects the default.
type JSLimitOpts struct {
	MaxAckPending             int
	MaxHAAssets               int
	MaxRequestBatch           int           // maximum number of messages per pull request
	Duplicates                time.Duration // longest duplicate_window of a stream
	DefaultMaxConsumers       int           // consumer limit for streams that do not set their own
	MaxBatchInflightPerStream int
	MaxBatchInflightTotal     int
	MaxBatchSize              int // maximum number of messages per batch
	MaxBatchTimeout           time.Duration
}

// AuthCallout delegates authentication to a service.
type AuthCallout struct {
	Issuer          string
	Account         string
	AuthUsers       []string
	XKey            string
	AllowedAccounts []string
}

// Resolver configures the account resolver, from which the server gets account JWTs.
type Resolver struct {
	Type        string // memory, url, full or cache
	URL         string
	Dir         string
	AllowDelete bool
	HardDelete  bool
	Interval    time.Duration
	TTL         time.Duration
	Timeout     time.Duration
	Limit       int64
	Preload     map[string]string
}
