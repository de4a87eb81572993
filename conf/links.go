package conf

import (
	"crypto/tls"
	"net/url"
	"time"
)

// TLS holds the settings of a tls block as they are written in the configuration file. [C-24]
type TLS struct {
	CertFile, KeyFile, CaFile string
	Verify, Map               bool          // Verify requires a client certificate; Map also takes the user name from it
	VerifyOptional            bool          // ask for a client certificate, and verify it if there is one
	Insecure                  bool          // do not verify the remote server's certificate
	Timeout                   float64       // handshake timeout in seconds
	KnownURLs                 bool          // the peer's certificate must name the host of a known route or gateway URL
	Pinned                    []string      // SHA-256 hashes of the public keys that a peer may present (pinned_certs)
	RateLimit                 int64         // handshakes per second; 0 means unlimited
	HandshakeFirst            bool          // do the TLS handshake before INFO is sent
	Fallback                  time.Duration // with HandshakeFirst, how long to wait for the client's handshake before sending INFO
	OCSPPeer                  *OCSPPeer     // nil if the block has no ocsp_peer option
	Pos                       Pos
}

// CheckPinned returns an error unless the peer's certificate has one of the pinned keys.
func (t *TLS) CheckPinned(s tls.ConnectionState) error { return pinnedCertVerifier(t.Pinned)(s) }

// ClusterOpts holds the options of the cluster block, which configures routes.
type ClusterOpts struct {
	Name           string
	ListenStr      string // the listen address as a URL; used only if Port is 0
	Host           string
	Port           int
	Username       string
	Password       string
	OtherUsers     []LinkUser // accepted in addition to Username, for example during a password rotation
	AuthTimeout    float64    // seconds
	TLSConfig      *tls.Config
	TLSTimeout     float64 // seconds
	TLSBlock       *TLS    // the parsed tls block; has settings that TLSConfig cannot hold
	Advertise      string  // address to announce instead of Host and Port
	NoAdvertise    bool
	ConnectRetries int             // retries when dialing a discovered server; configured routes are retried forever
	PoolSize       int             // number of route connections to each server; -1 disables pooling
	PinnedAccounts []string        // accounts that get a route connection of their own
	Compression    string          // a mode such as "off", "accept" or "s2_auto"; empty for the default
	CompressionRTT []time.Duration // round-trip times at which s2_auto changes the compression level
	PingInterval   time.Duration
	MaxPingsOut    int
	WriteDeadline  time.Duration
	WriteTimeout   string // WriteDefault, WriteClose or WriteRetry
	ConnectBackoff bool   // double the wait after each failed attempt to connect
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
	AuthTimeout    float64    // seconds
	TLSConfig      *tls.Config
	TLSTimeout     float64 // seconds
	TLSBlock       *TLS    // the parsed tls block; has settings that TLSConfig cannot hold
	Advertise      string  // address to announce instead of Host and Port
	ConnectRetries int     // retries when dialing a discovered cluster; those in Gateways are retried forever
	ConnectBackoff bool    // double the wait after each failed attempt to connect
	PingInterval   time.Duration
	MaxPingsOut    int
	WriteDeadline  time.Duration
	WriteTimeout   string // WriteDefault, WriteClose or WriteRetry
	RejectUnknown  bool   // refuse clusters that are not listed in Gateways
	Gateways       []*RemoteGatewayOpts
}

// RemoteGatewayOpts configures the gateway connection to one remote cluster.
type RemoteGatewayOpts struct {
	Name       string
	TLSConfig  *tls.Config
	TLSTimeout float64 // seconds
	TLSBlock   *TLS    // the parsed tls block; has settings that TLSConfig cannot hold
	URLs       []*url.URL
}

// LeafNodeOpts holds the options of the leafnodes block.
type LeafNodeOpts struct {
	Host              string
	Port              int
	Username          string
	Password          string
	Account           string // account that incoming leafnodes are bound to
	Users             []*User
	AuthTimeout       float64 // seconds
	TLSConfig         *tls.Config
	TLSTimeout        float64 // seconds
	TLSBlock          *TLS    // the parsed tls block; has settings that TLSConfig cannot hold
	Advertise         string  // address to announce instead of Host and Port
	NoAdvertise       bool
	Nkey              string // public key with which incoming leafnodes authenticate
	ProxyRequired     bool   // a leafnode that logs in with Username or Nkey must use a trusted proxy
	ReconnectInterval time.Duration
	DialTimeout       time.Duration
	PingInterval      time.Duration
	MaxPingsOut       int
	WriteDeadline     time.Duration
	WriteTimeout      string          // WriteDefault, WriteClose or WriteRetry
	Isolate           bool            // do not pass one leafnode's subscriptions on to the others
	MinVersion        string          // oldest server version that may connect
	Compression       string          // a mode such as "off", "accept" or "s2_auto"; empty for the default
	CompressionRTT    []time.Duration // round-trip times at which s2_auto changes the compression level
	Remotes           []*RemoteLeafOpts
}

// RemoteLeafOpts configures an outgoing leafnode connection to one hub.
type RemoteLeafOpts struct {
	LocalAccount   string
	URLs           []*url.URL
	Credentials    string // path of a .creds file
	Nkey           string // seed of the nkey to authenticate with
	TLSConfig      *tls.Config
	TLSTimeout     float64         // seconds
	TLSBlock       *TLS            // the parsed tls block; has settings that TLSConfig cannot hold
	Hub            bool            // this server acts as the hub, although it is the side that dials
	DenyImports    []string        // subjects that this server does not receive from the hub
	DenyExports    []string        // subjects that this server does not send to the hub
	NoRandomize    bool            // try the URLs in the listed order
	Compression    string          // a mode such as "off", "accept" or "s2_auto"; empty for the default
	CompressionRTT []time.Duration // round-trip times at which s2_auto changes the compression level
	Disabled       bool

	FirstInfoTimeout time.Duration // how long to wait for the hub's INFO after connecting
	DialTimeout      time.Duration
	Isolate          bool // do not send other leafnodes' subscriptions over this connection
	RequestIsolation bool // ask the hub not to send other leafnodes' subscriptions to this server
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

	TLSConfig  *tls.Config // for an https URL; nil trusts the system's roots
	TLSTimeout float64     // seconds
}

// Same reports whether r and o configure the same leafnode connection. If both use TLS, differences in their TLS
// settings are ignored: new certificates simply take effect on the next connect. So are the denied subjects, which
// apply to the open connection.
func (r *RemoteLeafOpts) Same(o *RemoteLeafOpts) bool {
	a, b := *r, *o
	if (a.TLSConfig == nil) != (b.TLSConfig == nil) {
		return false
	}
	a.TLSConfig = nil
	a.TLSTimeout = 0
	a.TLSBlock = nil
	b.TLSConfig = nil
	b.TLSTimeout = 0
	b.TLSBlock = nil
	a.DenyImports, a.DenyExports = b.DenyImports, b.DenyExports
	if a.Proxy != nil && b.Proxy != nil {
		proxy := *a.Proxy
		proxy.TLSConfig, proxy.TLSTimeout = b.Proxy.TLSConfig, b.Proxy.TLSTimeout
		a.Proxy = &proxy
	}
	return !optionsDiffer(a, b)
}

// WebsocketOpts holds the options of the websocket block.
type WebsocketOpts struct {
	Host             string
	Port             int
	Advertise        string // address to announce instead of Host and Port
	NoTLS            bool
	TLSConfig        *tls.Config
	TLSTimeout       float64 // seconds
	TLSBlock         *TLS    // the parsed tls block; has settings that TLSConfig cannot hold
	Username         string
	Password         string
	Token            string
	AuthTimeout      float64 // seconds
	JWTCookie        string
	UserCookie       string
	PassCookie       string
	TokenCookie      string
	NoAuthUser       string            // user for clients that present no credentials
	Headers          map[string]string // added to the HTTP upgrade response
	PingInterval     time.Duration
	SameOrigin       bool
	AllowedOrigins   []string
	HandshakeTimeout time.Duration
	Compression      bool
}

// MQTTOpts holds the options of the mqtt block.
type MQTTOpts struct {
	Host              string
	Port              int
	Username          string
	Password          string
	Token             string
	AuthTimeout       float64 // seconds
	NoAuthUser        string
	TLSConfig         *tls.Config
	TLSTimeout        float64 // seconds
	TLSBlock          *TLS    // the parsed tls block; has settings that TLSConfig cannot hold
	AckWait           time.Duration
	APITimeout        time.Duration
	MaxAckPending     uint16
	JSDomain          string
	StreamReplicas    int
	MemoryStorage     bool
	InactiveThreshold time.Duration
	RejectQoS2Publish bool
	DowngradeQoS2Subs bool
	NoPersistence     bool          // do not use JetStream
	MaxSessionExpiry  time.Duration // how long a persistent session lasts without a connection; 0 means unlimited
}

// JSLimitOpts holds the server-wide limits on streams and consumers, which apply in every account. A zero field
// selects the default.
type JSLimitOpts struct {
	MaxAckPending             int
	MaxHAAssets               int           // a server with more Raft groups than this gets no new replicas
	MaxRequestBatch           int           // maximum number of messages per pull request
	Duplicates                time.Duration // upper limit for the duplicate_window of a stream
	DefaultMaxConsumers       int           // consumer limit for streams that do not set their own
	MaxBatchInflightPerStream int           // maximum number of open atomic batches per stream
	MaxBatchInflightTotal     int           // maximum number of open atomic batches on the server
	MaxBatchSize              int           // maximum number of messages per atomic batch
	MaxBatchTimeout           time.Duration // idle time after which a batch is abandoned
}

// AuthCallout delegates authentication to a service.
type AuthCallout struct {
	Issuer    string   // public key that verifies the service's signed responses
	Account   string   // account in which the service runs
	AuthUsers []string // users that bypass the callout, such as the service's own
	XKey      string   // public key to which requests are encrypted; optional

	// AllowedAccounts lists the accounts to which the callout service may assign users, besides its own account. An
	// empty list allows all. Configured users of unlisted accounts bypass the callout, except for users of the global
	// account.
	AllowedAccounts []string
}

// Resolver configures the account resolver, from which the server gets account JWTs.
type Resolver struct {
	Type        string // "memory", "url", "full" or "cache"
	URL         string
	Dir         string
	AllowDelete bool
	HardDelete  bool              // remove a deleted account's file instead of renaming it
	Interval    time.Duration     // for Type "full": time between synchronizations with other servers
	TTL         time.Duration     // for Type "cache": how long a JWT is kept
	Timeout     time.Duration     // timeout for fetching an account
	Limit       int64             // maximum number of stored JWTs
	Preload     map[string]string // account JWTs from resolver_preload, by public key
}
