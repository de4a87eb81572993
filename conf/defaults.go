package conf

import (
	"cmp"
	"time"
)

// Default values of the options. [C-9]
const (
	DefaultPort                = 4222
	DefaultHost                = "0.0.0.0"
	DefaultMaxConn             = 64 << 10
	DefaultMaxControlLine      = 4096
	DefaultMaxPayload          = 1 << 20
	DefaultMaxPending          = 64 << 20
	DefaultPingInterval        = 2 * time.Minute
	DefaultPingMax             = 2 // unanswered pings before a connection is closed
	DefaultWriteDeadline       = 10 * time.Second
	DefaultAuthTimeout         = 2.0    // seconds
	DefaultTLSTimeout          = 2.0    // seconds
	DefaultLinkTLSTimeout      = 10.0   // seconds, between servers and for WebSocket: three round trips by satellite, and lost packets
	DefaultMaxClosed           = 10_000 // number of closed connections that /connz remembers
	DefaultLameDuckDuration    = 2 * time.Minute
	DefaultLameDuckGracePeriod = 10 * time.Second
	DefaultSystemAccount       = "$SYS"
	DefaultPoolSize            = 3 // number of pooled route connections between two servers

	DefaultConnectErrorReports   = 3600 // one in this many failed connection attempts is logged
	DefaultReconnectErrorReports = 1    // every failed attempt to reconnect is logged
)

// The defaults of the mqtt block.
const (
	DefaultMQTTAckWait       = 30 * time.Second
	DefaultMQTTMaxAckPending = 1024
	DefaultMQTTAPITimeout    = 5 * time.Second
)

// defaultResolverInterval is how often, by default, a resolver of type "full" compares its account JWTs with those of
// other servers.
const defaultResolverInterval = time.Minute

// SetDefaults sets the options that are zero to their default values, and replaces the account-hash functions.
func (o *Options) SetDefaults() {
	o.expandAccountHashes() // Validate reports the mistakes
	if o.JetStream && !o.hasOperators() {
		// JetStream needs the system account, because it serves its API there.
		o.NoSystemAccount = false
	}
	setDefault(&o.Host, DefaultHost)
	setDefault(&o.Port, DefaultPort)
	setDefault(&o.MaxConn, DefaultMaxConn)
	setDefault(&o.MaxControlLine, DefaultMaxControlLine)
	setDefault(&o.MaxPayload, DefaultMaxPayload)
	setDefault(&o.MaxPending, DefaultMaxPending)
	setDefault(&o.PingInterval, DefaultPingInterval)
	setDefault(&o.MaxPingsOut, DefaultPingMax)
	setDefault(&o.WriteDeadline, DefaultWriteDeadline)
	setDefault(&o.TLSTimeout, DefaultTLSTimeout)
	setDefault(&o.AuthTimeout, o.defaultAuthTimeout())
	o.setLinkDefaults()
	if o.MQTT.Port != 0 {
		setDefault(&o.MQTT.Host, DefaultHost)
		if o.MQTT.TLSConfig != nil {
			setDefault(&o.MQTT.TLSTimeout, defaultMQTTConnectTimeout)
		}
		setDefault(&o.MQTT.TLSTimeout, DefaultTLSTimeout)
	}
	if r := o.Resolver; r != nil && r.Type == "full" {
		setDefault(&r.Interval, defaultResolverInterval)
	}
	setDefault(&o.MaxClosedClients, DefaultMaxClosed)
	setDefault(&o.LameDuckDuration, DefaultLameDuckDuration)
	setDefault(&o.LameDuckGracePeriod, DefaultLameDuckGracePeriod)
	setDefault(&o.SystemAccount, DefaultSystemAccount)
	setDefault(&o.ConnectErrorReports, DefaultConnectErrorReports)
	setDefault(&o.ReconnectErrorReports, DefaultReconnectErrorReports)
}

// defaultMQTTConnectTimeout is the time in seconds that an MQTT client has for its TLS handshake, and then for its
// CONNECT. Devices on cellular networks need longer than the defaults for NATS clients allow.
const defaultMQTTConnectTimeout = 30.0

func (o *Options) defaultAuthTimeout() float64 {
	if o.TLSConfig != nil {
		return cmp.Or(o.TLSTimeout+1, DefaultAuthTimeout)
	}
	return DefaultAuthTimeout
}

// jwtConnectLine is the default of max_connect_line, in bytes, where clients present JWTs or an auth callout's tokens.
const jwtConnectLine = 64 << 10

// ConnectLineLimit returns how many bytes of arguments a client's CONNECT may have. Without max_connect_line, a
// max_control_line below its default holds for CONNECT too. SetDefaults must have been called. [P-2]
func (o *Options) ConnectLineLimit() int {
	limit := int(o.MaxControlLine)
	if limit <= 0 {
		limit = DefaultMaxControlLine
	}
	hasLongLogins := o.hasOperators() || o.AuthCallout != nil
	switch {
	case o.MaxConnectLine > 0:
		return int(o.MaxConnectLine)
	case hasLongLogins && limit >= DefaultMaxControlLine:
		return max(limit, jwtConnectLine)
	}
	return limit
}

// MQTTConnectTimeout returns how long the server waits for an MQTT client's CONNECT, in seconds. The general
// AuthTimeout applies only if the file sets it, or if it differs from its default. SetDefaults must have been called.
func (o *Options) MQTTConnectTimeout() float64 {
	if _, isInFile := o.positions["authorization.timeout"]; isInFile || o.AuthTimeout != o.defaultAuthTimeout() {
		return cmp.Or(o.MQTT.AuthTimeout, o.AuthTimeout)
	}
	return cmp.Or(o.MQTT.AuthTimeout, defaultMQTTConnectTimeout)
}

// setLinkDefaults sets the defaults of the route, gateway and leafnode listeners. The options of a listener that is not
// configured stay zero, so that /varz does not show settings for it.
func (o *Options) setLinkDefaults() {
	if o.Cluster.Port != 0 {
		setDefault(&o.Cluster.PoolSize, DefaultPoolSize)
	}
	c := &o.Cluster
	g := &o.Gateway
	l := &o.LeafNode
	setListenerDefaults(c.Port, &c.Host, &c.AuthTimeout, &c.TLSTimeout, c.TLSConfig != nil)
	setListenerDefaults(g.Port, &g.Host, &g.AuthTimeout, &g.TLSTimeout, g.TLSConfig != nil)
	setListenerDefaults(l.Port, &l.Host, &l.AuthTimeout, &l.TLSTimeout, l.TLSConfig != nil)
}

// setListenerDefaults sets the default host and timeouts of a route, gateway or leafnode listener, unless its port
// is 0. With TLS, the default authentication timeout is the TLS timeout plus one second.
func setListenerDefaults(port int, host *string, authTimeout, tlsTimeout *float64, secure bool) {
	if port == 0 {
		return
	}
	setDefault(host, DefaultHost)
	if secure {
		setDefault(tlsTimeout, DefaultLinkTLSTimeout)
		setDefault(authTimeout, *tlsTimeout+1)
	}
	setDefault(tlsTimeout, DefaultTLSTimeout)
	setDefault(authTimeout, DefaultAuthTimeout)
}

// withImplicitDefaults returns a copy of o with defaults filled in for the non-reloadable options. Diff uses it, so
// that writing out a default does not count as a change. SetDefaults leaves these options zero, because other packages
// supply their defaults. TestReferenceRows checks both sets of defaults against the configuration reference.
func (o *Options) withImplicitDefaults() *Options {
	c := *o
	for _, policy := range []*string{&c.WriteTimeout, &c.Cluster.WriteTimeout, &c.Gateway.WriteTimeout, &c.LeafNode.WriteTimeout} {
		setDefault(policy, WriteDefault)
	}
	setDefault(&c.LeafNode.ReconnectInterval, time.Second)
	setDefault(&c.LeafNode.DialTimeout, 3*time.Second)
	setDefault(&c.Websocket.HandshakeTimeout, 2*time.Second)
	setDefault(&c.MQTT.AckWait, DefaultMQTTAckWait)
	setDefault(&c.MQTT.MaxAckPending, DefaultMQTTMaxAckPending)
	setDefault(&c.MQTT.APITimeout, DefaultMQTTAPITimeout)

	c.SyncAlways = c.SyncAlways || c.SyncInterval == 0
	if c.JetStreamCipher == "" || c.JetStreamCipher == "chachapoly" {
		c.JetStreamCipher = "chacha"
	}
	setDefault(&c.StreamMaxBufferedMsgs, 100_000)
	setDefault(&c.StreamMaxBufferedSize, 128<<20)
	setDefault(&c.JetStreamRequestQueueLimit, 10_000)
	setDefault(&c.JetStreamInfoQueueLimit, c.JetStreamRequestQueueLimit)

	if o.Resolver != nil {
		r := *o.Resolver
		setDefault(&r.Timeout, 1900*time.Millisecond)
		if r.Type == "cache" {
			setDefault(&r.TTL, time.Hour)
			setDefault(&r.Limit, 1000)
		}
		c.Resolver = &r
	}
	return &c
}

// setDefault sets *field to value if *field is zero.
func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

// MinLameDuckDuration is the minimum value of lame_duck_duration.
const MinLameDuckDuration = 30 * time.Second
