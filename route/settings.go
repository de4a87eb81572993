package route

import (
	"crypto/tls"
	"net/url"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/transport/link"
)

// Settings holds the cluster configuration. It is immutable.
type Settings struct {
	Network        netx.Network
	Name           string // the cluster's name
	DynamicName    bool   // Name was generated, not configured
	Host           string
	Port           int    // 0 selects a free port
	Advertise      string // address announced to other servers instead of Host and Port
	NoAdvertise    bool   // do not announce the servers' client URLs
	Username       string // required of servers that dial in; empty for no authentication
	Password       string
	AuthTimeout    time.Duration
	TLS            *tls.Config
	TLSTimeout     time.Duration
	KnownHostsOnly bool // a dialing server's certificate must name a host in Routes
	Routes         []*url.URL
	// PoolSize is the number of pool connections to each other server, or 0 if pooling is turned off.
	PoolSize int
	// DedicatedAccounts lists the accounts that have dedicated connections.
	DedicatedAccounts []string
	Compression       link.Compression
	ConnectBackoff    bool                  // double the pause after each failed connection attempt
	FailureLog        link.FailureLogPolicy // how often failed connection attempts are logged
	ConnectRetries    int                   // maximum number of retries for a route learned by gossip
	// Import restricts the subjects that other servers may send to this server, and Export those that this server
	// sends to them. A nil value allows every subject.
	Import, Export *access.Permissions
	PingInterval   time.Duration
	MaxPingsOut    int
	MaxControlLine int
	MaxConnectLine int
	MaxPending     int64
	WriteDeadline  time.Duration
	// RequiresUniqueNames refuses a server with the name of another. JetStream knows servers only by their names.
	RequiresUniqueNames bool
}

// maxPingInterval is the longest interval of pings on routes. [route.md 17]
const maxPingInterval = 30 * time.Second

// pingPolicy returns the ping settings for route connections.
func (s *Settings) pingPolicy() link.PingPolicy {
	return link.NewPingPolicy(s.PingInterval, s.MaxPingsOut, maxPingInterval)
}

// knownURLs returns the URLs of the configured routes if KnownHostsOnly is set, and nil otherwise. A dialing server's
// certificate must match one of these URLs.
func (s *Settings) knownURLs() []*url.URL {
	if !s.KnownHostsOnly {
		return nil
	}
	return append([]*url.URL{}, s.Routes...)
}

// tlsName returns the host name to verify in the certificate of the server that is dialed for t. [route.md 4]
func (s *Settings) tlsName(t *dialTarget) string {
	if t.configured {
		return t.url.Hostname()
	}
	var hosts []string
	for _, u := range s.Routes {
		hosts = append(hosts, u.Host)
	}
	return netx.TLSServerName(t.url.Hostname(), hosts)
}

// hasDedicatedRoute reports whether an account is configured to have dedicated route connections.
func (s *Settings) hasDedicatedRoute(account string) bool {
	return s.PoolSize > 0 && slices.Contains(s.DedicatedAccounts, account)
}
