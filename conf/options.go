package conf

import (
	"crypto/tls"
	"net"
	"net/netip"
	"net/url"
	"time"

	"github.com/nats-io/jwt/v2"
)

// Options are all settings of a server: from its configuration file, from flags and environment, or from a
// program that embeds it. Zero means the default, which SetDefaults fills in. Field names are those of
// nats-server's Options, where both have them.
type Options struct {
	ConfigFile  string    // the file that was loaded, for reloads
	CheckConfig bool      // only check the file
	Digest      string    // of the file; empty without one
	Notes       []Problem // tuning options in the file that have no effect; see also Unused
	places      places    // of the options in the file
	base        *Options  // what a program had set before the file was read, nil for nothing
	shown       []string  // ids of the TrustedOperators that come from the file
	// Override applies flags and environment over the file again, at each reload; nil
	// for nothing.
	Override func(*Options) error

	// Clients.
	Host                  string
	Port                  int // 0 means 4222, -1 a free one
	DontListen            bool
	ClientAdvertise       string
	ServerName            string
	Tags                  []string
	Metadata              map[string]string
	FeatureFlags          map[string]bool
	MaxConn               int // connections; negative for any number
	MaxSubs               int // subscriptions of one connection; 0 for any number
	MaxSubTokens          uint8
	MaxControlLine        int32 // bytes
	MaxPayload            int32 // bytes
	MaxPending            int64 // bytes
	MaxClosedClients      int
	PingInterval          time.Duration
	MaxPingsOut           int
	DisableShortFirstPing bool
	WriteDeadline         time.Duration
	WriteTimeout          string // default, close or retry
	NoHeaderSupport       bool
	NoFastProducerStall   bool
	NoSublistCache        bool
	AlwaysEnableNonce     bool
	LameDuckDuration      time.Duration
	LameDuckGracePeriod   time.Duration
	ConnectErrorReports   int
	ReconnectErrorReports int

	// ProxyProtocol lets clients begin with a PROXY protocol header, whose source address is
	// then theirs. If ProxyProtocolTrusted is not empty, only its networks may send one. [V-20] [V-21]
	ProxyProtocol        bool
	ProxyProtocolTrusted []netip.Prefix

	// Accounts and users.
	Username           string
	Password           string
	Authorization      string   // token
	AuthTimeout        float64  // seconds
	AuthorizationBlock bool     // the file has one: clients need credentials
	ProxyRequired      bool     // of Username and Authorization
	TrustedProxies     []string // public keys of proxies, which sign for their clients
	Users              []*User
	Nkeys              []*NkeyUser
	DefaultPermissions *Permissions
	NoAuthUser         string
	Accounts           []*Account
	Mappings           []*Mapping // of the global account
	SystemAccount      string
	NoSystemAccount    bool
	AuthCallout        *AuthCallout
	TrustedKeys        []string
	Operators          []string // operator JWTs
	Resolver           *Resolver
	// For programs that embed the server, in place of Operators and Resolver. After a file
	// was read, TrustedOperators also shows the operators in that file.
	TrustedOperators []*jwt.OperatorClaims
	AccountResolver  AccountResolver
	ResolverTLS      *tls.Config // towards a URL resolver
	DefaultSentinel  string
	PinnedAccounts   []string

	// TLS of the client listener.
	TLS                       bool
	TLSVerify                 bool
	TLSMap                    bool
	TLSCert                   string
	TLSKey                    string
	TLSCaCert                 string
	TLSTimeout                float64 // seconds
	TLSConfig                 *tls.Config
	TLSBlock                  *TLS
	TLSRateLimit              int64 // handshakes in a second; 0 for any number
	TLSHandshakeFirst         bool
	TLSHandshakeFirstFallback time.Duration
	AllowNonTLS               bool

	// OCSP, for all tls blocks; nil for the defaults. ocsp_peer is in each block.
	OCSPConfig      *OCSPConfig
	OCSPCacheConfig *OCSPResponseCacheConfig

	// Log.
	NoLog           bool
	NoSigs          bool
	Debug           bool
	Trace           bool
	TraceVerbose    bool
	TraceHeaders    bool
	Logtime         bool
	LogtimeUTC      bool
	LogJSON         bool
	LogFile         string
	LogSizeLimit    int64
	LogMaxFiles     int64
	MaxTracedMsgLen int // bytes; 0 for all
	Syslog          bool
	RemoteSyslog    string
	PidFile         string
	PortsFileDir    string
	ProfPort        int
	ProfBlockRate   int

	// OTLP configures the export of traced messages as spans, nil if the file does not.
	OTLP *OTLP

	// Monitoring.
	HTTPHost     string
	HTTPPort     int // 0 means off, -1 a free one
	HTTPBasePath string
	HTTPSPort    int
	UI           bool // the live page, beside the monitoring pages

	// Network is what links listen and dial with, nil for the sockets of the
	// machine. Programs that embed servers can set it: tests simulate network
	// failures with it.
	Network Network

	// Links, streams and other protocols.
	Cluster            ClusterOpts
	Routes             []*url.URL
	RoutesStr          string
	Gateway            GatewayOpts
	LeafNode           LeafNodeOpts
	JetStream          bool
	JetStreamMaxMemory int64
	JetStreamMaxStore  int64
	JetStreamDomain    string
	JsAccDefaultDomain map[string]string // by account
	JetStreamStrict    bool
	JetStreamLimits    JSLimitOpts
	JetStreamUniqueTag string
	// JetStreamClusterSize is the number of servers with JetStream in the system, 0 to derive
	// it from the configured routes and gateways.
	JetStreamClusterSize int
	JetStreamKey         string
	JetStreamOldKey      string
	JetStreamCipher      string
	JetStreamLifecycle   bool // traces follow stored messages through their stream
	// DisableJetStreamBanner has no effect: there is no banner.
	DisableJetStreamBanner bool

	// Limits on queued API requests (all of them, and those for information only), and on the messages queued
	// for one stream (their number, and their size in bytes). 0 means the default.
	JetStreamRequestQueueLimit, JetStreamInfoQueueLimit int64
	StreamMaxBufferedMsgs                               int
	StreamMaxBufferedSize                               int64

	StoreDir     string
	SyncInterval time.Duration
	SyncAlways   bool
	Websocket    WebsocketOpts
	MQTT         MQTTOpts
}

// Network is where routes, gateways and leafnodes listen and dial. The addresses
// of its listeners and connections are *net.TCPAddr.
type Network interface {
	Listen(addr string) (net.Listener, error)
	Dial(addr string, timeout time.Duration) (net.Conn, error)
}
