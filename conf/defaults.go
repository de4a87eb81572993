package conf

import "time"

// Default values of the options. [C-9]
const (
	DefaultPort                = 4222
	DefaultHost                = "0.0.0.0"
	DefaultMaxConn             = 64 << 10
	DefaultMaxControlLine      = 4096
	DefaultMaxPayload          = 1 << 20
	DefaultMaxPending          = 64 << 20
	DefaultPingInterval        = 2 * time.Minute
	DefaultPingMax             = 2
	DefaultWriteDeadline       = 10 * time.Second
	DefaultAuthTimeout         = 2.0 // seconds
	DefaultTLSTimeout          = 2.0 // seconds
	DefaultMaxClosed           = 10_000
	DefaultLameDuckDuration    = 2 * time.Minute
	DefaultLameDuckGracePeriod = 10 * time.Second
	DefaultSystemAccount       = "$SYS"
	DefaultPoolSize            = 3 // connections between two servers of a cluster

	DefaultConnectErrorReports   = 3600 // one in this many failed connection attempts is logged
	DefaultReconnectErrorReports = 1
)

// defaultResolverInterval is how often, by default, a resolver of type "full" compares its account JWTs with those of
// other servers.
const defaultResolverInterval = time.Minute

// SetDefaults sets the options that are zero to their default values.
func (o *Options) SetDefaults() {
	if o.JetStream && !o.hasOperators() {
		// JetStream needs the system account, because it serves its API there.
		o.NoSystemAccount = false
	}
	def(&o.Host, DefaultHost)
	def(&o.Port, DefaultPort)
	def(&o.MaxConn, DefaultMaxConn)
	def(&o.MaxControlLine, DefaultMaxControlLine)
	def(&o.MaxPayload, DefaultMaxPayload)
	def(&o.MaxPending, DefaultMaxPending)
	def(&o.PingInterval, DefaultPingInterval)
	def(&o.MaxPingsOut, DefaultPingMax)
	def(&o.WriteDeadline, DefaultWriteDeadline)
	def(&o.TLSTimeout, DefaultTLSTimeout)
	if o.TLSConfig != nil {
		def(&o.AuthTimeout, o.TLSTimeout+1)
	}
	def(&o.AuthTimeout, DefaultAuthTimeout)
	o.setLinkDefaults()
	if r := o.Resolver; r != nil && r.Type == "full" {
		def(&r.Interval, defaultResolverInterval)
	}
	def(&o.MaxClosedClients, DefaultMaxClosed)
	def(&o.LameDuckDuration, DefaultLameDuckDuration)
	def(&o.LameDuckGracePeriod, DefaultLameDuckGracePeriod)
	def(&o.SystemAccount, DefaultSystemAccount)
	def(&o.ConnectErrorReports, DefaultConnectErrorReports)
	def(&o.ReconnectErrorReports, DefaultReconnectErrorReports)
}

// setLinkDefaults sets the defaults of the route, gateway and leafnode listeners. Listeners that are not configured
// are left at zero, because /varz displays these options.
func (o *Options) setLinkDefaults() {
	if o.Cluster.Port != 0 {
		def(&o.Cluster.PoolSize, DefaultPoolSize)
	}
	c, g, l := &o.Cluster, &o.Gateway, &o.LeafNode
	defListener(c.Port, &c.Host, &c.AuthTimeout, &c.TLSTimeout, c.TLSConfig != nil)
	defListener(g.Port, &g.Host, &g.AuthTimeout, &g.TLSTimeout, g.TLSConfig != nil)
	defListener(l.Port, &l.Host, &l.AuthTimeout, &l.TLSTimeout, l.TLSConfig != nil)
}

// defListener sets the default host and timeouts of a route, gateway or leafnode listener, unless its port is 0. With
// TLS, the default authentication timeout is the TLS timeout plus one second.
func defListener(port int, host *string, authTimeout, tlsTimeout *float64, secure bool) {
	if port == 0 {
		return
	}
	def(host, DefaultHost)
	def(tlsTimeout, DefaultTLSTimeout)
	if secure {
		def(authTimeout, *tlsTimeout+1)
	}
	def(authTimeout, DefaultAuthTimeout)
}

// def sets *field to value if *field is zero.
func def[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

// MinLameDuckDuration is the minimum value of lame_duck_duration.
const MinLameDuckDuration = 30 * time.Second
