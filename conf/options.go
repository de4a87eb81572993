package conf

import (
	"crypto/tls"
	"net"
	"net/netip"
	"net/url"
	"time"

	"github.com/nats-io/jwt/v2"
)

// Options holds all settings of a server, whether they come from its configuration file, from flags and environment
// variables, or from a program that embeds the server. A zero field selects the default, which SetDefaults fills in.
// Fields that also exist in nats-server's Options have the same names.
type Options struct {
	ConfigFile      string          // path of the loaded file, which a reload reads again
	CheckConfig     bool            // has no effect; exists for compatibility with nats-server
	Digest          string          // hash of the configuration file; empty if there is no file
	Notes           []Problem       // one for each tuning option that the file sets and midge ignores, and for a store size of 0
	positions       optionPositions // positions of the options in the file
	base            *Options        // what an embedding program had set before the file was read, or nil
	fileOperatorIDs []string        // JWT IDs of the TrustedOperators that were read from the file
	// The file states a size of 0 for max_memory_store, or for max_file_store.
	statesNoMemoryStore, statesNoFileStore bool
	// Override, if not nil, is called on each reload to apply the flags and environment variables again, on top of
	// the options from the file.
	Override func(*Options) error

	// The following fields configure the server's identity and its connections, mainly those of clients.
	Host                  string
	Port                  int  // 0 means 4222; -1 picks a free port
	DontListen            bool // open no client port; clients can only connect in process
	ClientAdvertise       string
	ServerName            string
	Tags                  []string
	Metadata              map[string]string
	FeatureFlags          map[string]bool
	MaxConn               int   // maximum number of clients; 0 selects the default, and a negative value admits none
	MaxSubs               int   // maximum number of subscriptions per connection; 0 means unlimited
	MaxSubTokens          uint8 // maximum number of tokens in the subject of a subscription
	MaxControlLine        int32 // bytes
	MaxConnectLine        int32 // bytes; see ConnectLineLimit
	MaxPayload            int32 // bytes
	MaxPending            int64 // bytes that may be buffered for one connection
	MaxClosedClients      int   // number of closed connections that /connz remembers
	PingInterval          time.Duration
	MaxPingsOut           int
	DisableShortFirstPing bool // omit the early ping that measures a new client's round-trip time
	WriteDeadline         time.Duration
	WriteTimeout          string // WriteDefault, WriteClose or WriteRetry
	NoHeaderSupport       bool
	NoFastProducerStall   bool // never make a publisher wait for a slow subscriber or stream
	NoSublistCache        bool // has no effect; exists for compatibility with nats-server
	AlwaysEnableNonce     bool // send a nonce in INFO even if no user authenticates with an nkey or JWT
	LameDuckDuration      time.Duration
	LameDuckGracePeriod   time.Duration
	ConnectErrorReports   int // log every nth failed attempt to connect to a server for the first time
	ReconnectErrorReports int // log every nth failed attempt to reconnect to a server

	// ProxyProtocol allows a client connection to begin with a PROXY protocol header. The source address in the
	// header is then used as the client's address. If ProxyProtocolTrusted is not empty, only connections from those
	// networks may send the header. [V-20] [V-21]
	ProxyProtocol        bool
	ProxyProtocolTrusted []netip.Prefix

	// The following fields configure accounts, users and authentication.
	Username           string
	Password           string
	Authorization      string   // authentication token
	AuthTimeout        float64  // seconds
	AuthorizationBlock bool     // the file has an authorization block, so clients need credentials
	ProxyRequired      bool     // a client that logs in as Username or with the token must use a trusted proxy
	TrustedProxies     []string // public keys of the trusted proxies
	Users              []*User
	Nkeys              []*NkeyUser
	DefaultPermissions *Permissions
	NoAuthUser         string // user for clients that present no credentials
	Accounts           []*Account
	Mappings           []*Mapping // subject mappings of the global account
	SystemAccount      string
	NoSystemAccount    bool
	AuthCallout        *AuthCallout
	// AllowedAlgorithms, if set, lists the only algorithms with which JWTs may be signed.
	AllowedAlgorithms []string
	TrustedKeys       []string // public keys of trusted operators
	Operators         []string // operator JWTs
	Resolver          *Resolver
	// Programs that embed the server can set TrustedOperators and AccountResolver instead of Operators and Resolver.
	// Reading a configuration file also adds the file's operators to TrustedOperators.
	TrustedOperators []*jwt.OperatorClaims
	AccountResolver  AccountResolver
	ResolverTLS      *tls.Config // for connections to a URL resolver
	DefaultSentinel  string      // bearer user JWT that is assumed for a client that presents no JWT
	PinnedAccounts   []string    // if set, only users of these accounts and of the system account may connect

	// IsLocalClient, if not nil, reports whether the client of a connection runs on this host. On a server without any
	// authentication, such a client may start watches and send EXPLAIN requests. The flag --dev sets it. [D-27]
	IsLocalClient func(net.Conn) bool

	// The following fields configure TLS for the client listener.
	TLS                       bool
	TLSVerify                 bool
	TLSMap                    bool // take the user from the client's certificate
	TLSCert                   string
	TLSKey                    string
	TLSCaCert                 string
	TLSTimeout                float64 // seconds
	TLSConfig                 *tls.Config
	TLSBlock                  *TLS  // the parsed tls block; has settings that TLSConfig cannot hold
	TLSRateLimit              int64 // handshakes per second; 0 means unlimited
	TLSHandshakeFirst         bool
	TLSHandshakeFirstFallback time.Duration // how long to wait for the client's handshake before sending INFO
	AllowNonTLS               bool

	// OCSP settings that apply to all tls blocks; nil selects the defaults. Peer verification (ocsp_peer) is
	// configured separately in each tls block.
	OCSPConfig      *OCSPConfig
	OCSPCacheConfig *OCSPResponseCacheConfig

	// The following fields configure logging, signals, the PID and ports files, and profiling.
	NoLog           bool
	NoSigs          bool // do not handle signals
	Debug           bool
	Trace           bool // log the protocol traffic (-V); unrelated to message tracing
	TraceVerbose    bool // with Trace, also log the system account's traffic
	TraceHeaders    bool // with Trace, log headers but no payloads
	Logtime         bool
	LogtimeUTC      bool
	LogJSON         bool
	LogFile         string
	LogSizeLimit    int64 // size in bytes at which the log file is rotated
	LogMaxFiles     int64
	MaxTracedMsgLen int // in bytes; 0 means unlimited
	Syslog          bool
	RemoteSyslog    string
	PidFile         string
	PortsFileDir    string
	ProfPort        int
	ProfBlockRate   int

	// OTLP configures the export of traced messages as OpenTelemetry spans. It is nil if the file has no otlp option.
	OTLP *OTLP
	// MsgTrace configures message tracing: which servers and headers traces reveal, and which messages are sampled.
	MsgTrace MsgTraceOpts

	// The following fields configure the HTTP monitoring listener.
	HTTPHost     string
	HTTPPort     int // 0 disables the listener; -1 picks a free port
	HTTPBasePath string
	HTTPSPort    int
	UI           bool // serve the live web page in addition to the monitoring endpoints

	// Network is used to listen for and dial route, gateway and leafnode connections. If it is nil, the server uses
	// the operating system's sockets. Programs that embed servers can set it, for example to simulate network
	// failures in tests.
	Network Network

	// The remaining fields configure routes, gateways, leafnodes, JetStream, WebSocket and MQTT.
	Cluster            ClusterOpts
	Routes             []*url.URL
	RoutesStr          string // comma-separated route URLs; has no effect unless parsed into Routes
	Gateway            GatewayOpts
	LeafNode           LeafNodeOpts
	JetStream          bool
	JetStreamMaxMemory int64 // bytes; 0 selects the default, unless a file states it; see HasNoMemoryStore
	JetStreamMaxStore  int64 // bytes; 0 selects the default, unless a file states it; see HasNoFileStore
	JetStreamDomain    string
	JsAccDefaultDomain map[string]string // default JetStream domain, by account name
	JetStreamStrict    bool              // refuse API requests with unknown fields
	JetStreamLimits    JSLimitOpts
	// JetStreamUniqueTag is a prefix of server tags, such as "az:". The replicas of a stream are placed on servers
	// that each have a different tag with this prefix.
	JetStreamUniqueTag string
	// JetStreamClusterSize is the number of JetStream servers in the cluster or supercluster. If it is 0, the number
	// is derived from the configured routes and gateways.
	JetStreamClusterSize int
	JetStreamKey         string // key for encryption at rest
	JetStreamOldKey      string // the previous JetStreamKey, during a key rotation
	JetStreamCipher      string
	JetStreamLifecycle   bool // keep tracing a message after it is stored in a stream
	// DisableJetStreamBanner exists for compatibility with nats-server. It has no effect: midge logs no banner.
	DisableJetStreamBanner bool

	// JetStreamRequestQueueLimit limits the number of queued API requests, and JetStreamInfoQueueLimit the number of
	// queued requests that only read information. StreamMaxBufferedMsgs and StreamMaxBufferedSize limit the number of
	// messages queued for one stream and their size in bytes. 0 selects the default.
	JetStreamRequestQueueLimit, JetStreamInfoQueueLimit int64
	StreamMaxBufferedMsgs                               int
	StreamMaxBufferedSize                               int64

	StoreDir string
	// StoreDirIsDefault is set by the midge command when it fills in StoreDir with a default. The server may then
	// choose another directory: one that has its streams, or a free one.
	StoreDirIsDefault bool

	SyncInterval time.Duration
	SyncAlways   bool
	Websocket    WebsocketOpts
	MQTT         MQTTOpts
}

// Network provides the listeners and outgoing connections for routes, gateways and leafnodes. The addresses of its
// listeners and connections must be of type *net.TCPAddr.
type Network interface {
	Listen(addr string) (net.Listener, error)
	Dial(addr string, timeout time.Duration) (net.Conn, error)
}
