package gateway

import (
	"crypto/tls"
	"net/url"
	"time"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/transport/link"
)

// Settings holds the gateway configuration. It is immutable.
type Settings struct {
	Network        netx.Network
	Name           string // the name of this cluster
	Host           string
	Port           int    // -1 or 0 selects a free port
	Advertise      string // the address announced to other clusters, if it differs from Host and Port
	Username       string // the user name that connecting servers must give; empty for no authentication
	Password       string
	AuthTimeout    time.Duration
	TLS            *tls.Config
	TLSTimeout     time.Duration
	KnownHostsOnly bool                  // a dialing server's certificate must name a host in Remotes
	ConnectRetries int                   // how many times to redial a cluster that is known only from gossip
	ConnectBackoff bool                  // double the pause after each failed connection attempt
	FailureLog     link.FailureLogPolicy // how often failed connection attempts are logged
	RejectUnknown  bool                  // refuse clusters that are not in Remotes
	Remotes        []Remote
	PingInterval   time.Duration
	MaxPingsOut    int
	MaxControlLine int
	MaxConnectLine int
	MaxPending     int64
	WriteDeadline  time.Duration
}

// Remote is a remote cluster that is listed in the configuration.
type Remote struct {
	Name       string
	URLs       []*url.URL
	TLS        *tls.Config // nil to use Settings.TLS
	TLSTimeout time.Duration
}

// knownURLs returns the URLs of all configured remotes if KnownHostsOnly is set, and nil otherwise. A dialing server's
// certificate must match one of these URLs.
func (s *Settings) knownURLs() []*url.URL {
	if !s.KnownHostsOnly {
		return nil
	}
	list := []*url.URL{}
	for i := range s.Remotes {
		list = append(list, s.Remotes[i].URLs...)
	}
	return list
}

// maxPingInterval is the maximum interval between pings on a gateway connection. [G-37]
const maxPingInterval = 15 * time.Second

// pingPolicy returns the ping settings for gateway connections.
func (s *Settings) pingPolicy() link.PingPolicy {
	return link.NewPingPolicy(s.PingInterval, s.MaxPingsOut, maxPingInterval)
}
