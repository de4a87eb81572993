package gateway

import (
	"crypto/tls"
	"net/url"
	"time"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/transport/link"
)

// Settings are what the configuration says about gateways. Immutable.
type Settings struct {
	Network        netx.Network
	Name           string // of this cluster
	Host           string
	Port           int // -1 or 0 for a free one
	Advertise      string
	Username       string // that dialers must give; empty for anybody
	Password       string
	AuthTimeout    time.Duration
	TLS            *tls.Config
	TLSTimeout     time.Duration
	KnownOnly      bool // certificates have to name the host of a configured cluster
	ConnectRetries int  // for clusters learned by gossip
	ConnectBackoff bool
	Reports        link.Reports // of failed attempts
	RejectUnknown  bool
	Remotes        []Remote
	PingInterval   time.Duration
	PingMax        int
	MaxControlLine int
	MaxPending     int64
	WriteDeadline  time.Duration
}

// Remote is another cluster that is configured.
type Remote struct {
	Name       string
	URLs       []*url.URL
	TLS        *tls.Config // nil for that of the settings
	TLSTimeout time.Duration
}

// known returns the URLs that a dialing server's certificate must match, nil for any.
func (s *Settings) known() []*url.URL {
	if !s.KnownOnly {
		return nil
	}
	list := []*url.URL{}
	for i := range s.Remotes {
		list = append(list, s.Remotes[i].URLs...)
	}
	return list
}

// maxPing is the longest interval of pings on gateways. [G-37]
const maxPing = 15 * time.Second

// pings returns how another server is pinged.
func (s *Settings) pings() link.Pings { return link.NewPings(s.PingInterval, s.PingMax, maxPing) }
