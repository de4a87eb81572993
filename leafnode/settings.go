package leafnode

import (
	"crypto/tls"
	"net/url"
	"time"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/transport/link"
)

// Settings are what the configuration says about leafnodes. Immutable.
type Settings struct {
	Network        netx.Network
	Listen         bool
	Host           string
	Port           int // 0 for a free one
	Advertise      string
	NoAdvertise    bool
	AuthTimeout    time.Duration
	TLS            *tls.Config
	TLSTimeout     time.Duration
	HandshakeFirst bool          // TLS begins before INFO
	TLSFallback    time.Duration // how long to wait for TLS before INFO is sent in clear; 0 means for ever
	MinVersion     string
	Compression    link.Compression
	Isolate        bool // spokes get no interest of each other
	Reconnect      time.Duration
	Reports        link.Reports // of failed attempts
	PingInterval   time.Duration
	PingMax        int
	MaxControlLine int
	MaxPayload     int64
	MaxPending     int64
	WriteDeadline  time.Duration
	Remotes        []*Remote
	// DefaultDomains are the accounts that use the streams of another domain
	// as their own. For those with an empty domain, the JetStream API crosses connections as it is.
	DefaultDomains map[string]string
}

// Remote is one hub to dial. Immutable.
type Remote struct {
	// Same reports whether next configures the same connection: a reload keeps it then.
	Same             func(next *Remote) bool
	Config           any // where the rest comes from, for Same alone
	Account          string
	URLs             []*url.URL
	Identity         Identity // authenticates this server to the hub
	TLS              *tls.Config
	TLSTimeout       time.Duration
	HandshakeFirst   bool
	Compression      link.Compression
	Hub              bool // this server is the hub of the connection
	DenyImports      []string
	DenyExports      []string
	NoRandomize      bool
	IgnoreDiscovered bool
	Isolate          bool // the remote gets no interest of other leafnodes
	RequestIsolation bool // ask the remote not to send the interest of other leafnodes
	DialTimeout      time.Duration
	FirstInfoTimeout time.Duration
	WSCompression    bool // of WebSocket messages
	WSNoMasking      bool
	Proxy            *Proxy // between this server and the hub; nil for none
}

// The defaults of leafnode.md 2 and 6.
const (
	defaultAuthTimeout = 2 * time.Second
	defaultTLSTimeout  = 2 * time.Second
	defaultReconnect   = time.Second
	defaultDial        = time.Second
	defaultFirstInfo   = time.Second
	defaultProxy       = 5 * time.Second
	connectInfoTimeout = 2 * time.Second
)

func or[T comparable](v, otherwise T) T {
	var zero T
	if v == zero {
		return otherwise
	}
	return v
}
