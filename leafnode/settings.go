package leafnode

import (
	"crypto/tls"
	"net/url"
	"time"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/transport/link"
)

// Settings holds the leafnode configuration. It is immutable.
type Settings struct {
	Network           netx.Network
	Listen            bool // accept leafnode connections on Host and Port
	Host              string
	Port              int    // 0 selects a free port
	Advertise         string // address to announce to spokes instead of Host and Port
	NoAdvertise       bool
	AuthTimeout       time.Duration
	TLS               *tls.Config
	TLSTimeout        time.Duration
	HandshakeFirst    bool          // TLS begins before INFO
	TLSFallback       time.Duration // with HandshakeFirst: wait this long for TLS, then send INFO in plaintext; 0 never does
	MinVersion        string        // oldest server version that may connect; empty for any
	Compression       link.Compression
	Isolate           bool // do not send spokes the interest of other leafnodes
	ReconnectInterval time.Duration
	FailureLog        link.FailureLogPolicy // how often failed connection attempts are logged
	PingInterval      time.Duration
	MaxPingsOut       int
	MaxControlLine    int
	MaxConnectLine    int
	MaxPayload        int64
	MaxPending        int64 // limit on the bytes queued for sending on one connection
	WriteDeadline     time.Duration
	Remotes           []*Remote
	// DefaultDomains maps an account name to the JetStream domain that the account uses by default. If the domain is
	// empty, the account's JetStream API messages cross leafnode connections unchanged.
	DefaultDomains map[string]string
}

// Remote is the configuration of one leafnode connection that this server dials. It is immutable.
type Remote struct {
	// IsSameConnection reports whether another Remote, from a reloaded configuration, describes the same connection as
	// this one. If it does, a reload keeps the connection open.
	IsSameConnection func(next *Remote) bool
	Config           any    // the options this Remote was built from; opaque to this package
	Account          string // name of the local account that the connection is bound to
	URLs             []*url.URL
	Identity         CredentialsFunc // authenticates this server to the hub
	TLS              *tls.Config
	TLSTimeout       time.Duration
	HandshakeFirst   bool
	Compression      link.Compression
	IsHub            bool     // this server acts as the hub, although it is the side that dials
	DenyImports      []string // subjects that this server does not accept from the remote
	DenyExports      []string // subjects that this server does not send to the remote
	NoRandomize      bool     // try URLs in the configured order
	IgnoreDiscovered bool     // do not dial the addresses that the remote announces in INFO
	Isolate          bool     // do not send the remote the interest of other leafnodes
	RequestIsolation bool     // ask the remote not to send the interest of other leafnodes
	DialTimeout      time.Duration
	FirstInfoTimeout time.Duration // time limit for the hub's first INFO
	WSCompression    bool          // compress WebSocket messages
	WSNoMasking      bool          // ask the hub to accept unmasked WebSocket frames
	Proxy            *Proxy        // HTTP proxy for reaching the hub; nil for a direct connection
}

// The default timeouts and delays, as specified in leafnode.md 2 and 6. They allow for a satellite link that loses a
// packet.
const (
	defaultAuthTimeout       = 2 * time.Second
	defaultTLSTimeout        = 10 * time.Second
	defaultReconnectInterval = time.Second
	defaultDialTimeout       = 3 * time.Second
	defaultFirstInfoTimeout  = 5 * time.Second
	defaultProxyTimeout      = 5 * time.Second
	// connectInfoTimeout limits the wait for the hub's INFO in response to CONNECT. The hub may first have to ask an
	// account resolver or an auth callout, and closes the connection itself if they take too long.
	connectInfoTimeout = 15 * time.Second
)

func orDefault[T comparable](v, otherwise T) T {
	var zero T
	if v == zero {
		return otherwise
	}
	return v
}
