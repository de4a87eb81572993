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
	Listen            bool
	Host              string
	Port              int // 0 selects a free port
	Advertise         string
	NoAdvertise       bool
	AuthTimeout       time.Duration
	TLS               *tls.Config
	TLSTimeout        time.Duration
	HandshakeFirst    bool          // TLS begins before INFO
	TLSFallback       time.Duration // wait for a TLS handshake before sending INFO in clear text; 0 disables this fallback
	MinVersion        string
	Compression       link.Compression
	Isolate           bool // do not send spokes the interest of other leafnodes
	ReconnectInterval time.Duration
	FailureLog        link.FailureLogPolicy // how often failed connection attempts are logged
	PingInterval      time.Duration
	MaxPingsOut       int
	MaxControlLine    int
	MaxPayload        int64
	MaxPending        int64
	WriteDeadline     time.Duration
	Remotes           []*Remote
	// DefaultDomains maps an account name to the JetStream domain that the account uses by default. If the domain is
	// empty, the account's JetStream API messages cross leafnode connections unchanged.
	DefaultDomains map[string]string
}

// Remote is the configuration of one leafnode connection that this server dials. It is immutable.
type Remote struct {
	// IsSameConnection reports whether next configures the same connection as this Remote. If it does, a reload keeps the
	// connection open.
	IsSameConnection func(next *Remote) bool
	Config           any // the options this Remote was built from; opaque to this package
	Account          string
	URLs             []*url.URL
	Identity         Identity // authenticates this server to the hub
	TLS              *tls.Config
	TLSTimeout       time.Duration
	HandshakeFirst   bool
	Compression      link.Compression
	IsHub            bool // this server is the hub of the connection
	DenyImports      []string
	DenyExports      []string
	NoRandomize      bool
	IgnoreDiscovered bool
	Isolate          bool // do not send the remote the interest of other leafnodes
	RequestIsolation bool // ask the remote not to send the interest of other leafnodes
	DialTimeout      time.Duration
	FirstInfoTimeout time.Duration
	WSCompression    bool // compress WebSocket messages
	WSNoMasking      bool
	Proxy            *Proxy // HTTP proxy for reaching the hub; nil for a direct connection
}

// The default timeouts and delays, as specified in leafnode.md 2 and 6.
const (
	defaultAuthTimeout      = 2 * time.Second
	defaultTLSTimeout       = 2 * time.Second
	defaultReconnect        = time.Second
	defaultDialTimeout      = time.Second
	defaultFirstInfoTimeout = time.Second
	defaultProxyTimeout     = 5 * time.Second
	connectInfoTimeout      = 2 * time.Second
)

func orDefault[T comparable](v, otherwise T) T {
	var zero T
	if v == zero {
		return otherwise
	}
	return v
}
