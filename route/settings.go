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

// Settings are what the configuration says about the cluster. Immutable.
type Settings struct {
	Network     netx.Network
	Name        string // of the cluster
	Dynamic     bool   // the name was generated
	Host        string
	Port        int // 0 for a free one
	Advertise   string
	NoAdvertise bool
	Username    string // that dialers must give; empty for anybody
	Password    string
	AuthTimeout time.Duration
	TLS         *tls.Config
	TLSTimeout  time.Duration
	KnownOnly   bool // certificates have to name the host of a route
	Routes      []*url.URL
	// PoolSize is the number of connections to each server with a pool, 0 for servers without one. Accounts
	// lists the accounts that have dedicated connections.
	PoolSize       int
	Accounts       []string
	Compression    link.Compression
	ConnectBackoff bool
	Reports        link.Reports // of failed attempts
	ConnectRetries int          // for routes learned by gossip
	// Import limits what other servers may send here, Export what is sent to
	// them; nil for anything.
	Import, Export *access.Permissions
	PingInterval   time.Duration
	PingMax        int
	MaxControlLine int
	MaxPending     int64
	WriteDeadline  time.Duration
}

// maxPing is the longest interval of pings on routes. [route.md 17]
const maxPing = 30 * time.Second

// pings returns how another server is pinged.
func (s *Settings) pings() link.Pings { return link.NewPings(s.PingInterval, s.PingMax, maxPing) }

// known returns the URLs that a dialing server's certificate must match, nil for any.
func (s *Settings) known() []*url.URL {
	if !s.KnownOnly {
		return nil
	}
	return append([]*url.URL{}, s.Routes...)
}

// tlsName returns the name in the certificate of a server that is dialed. [route.md 4]
func (s *Settings) tlsName(t *target) string {
	if t.explicit {
		return t.url.Hostname()
	}
	var hosts []string
	for _, u := range s.Routes {
		hosts = append(hosts, u.Host)
	}
	return netx.HostName(t.url.Hostname(), hosts)
}

// dedicated reports whether an account has connections of its own.
func (s *Settings) dedicated(account string) bool {
	return s.PoolSize > 0 && slices.Contains(s.Accounts, account)
}
