package server

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"sync/atomic"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/monitor"
	"github.com/midge-nats/midge/internal/monitor/system"
	"github.com/midge-nats/midge/internal/mqtt"
)

type (
	// MQTTOpts configures the MQTT listener.
	MQTTOpts = conf.MQTTOpts
	// MQTTOptsVarz describes a server's MQTT configuration.
	MQTTOptsVarz = monitor.MQTTOptsVarz
)

// mqttServer holds the MQTT part of a server.
type mqttServer struct {
	*mqtt.Server
	listener net.Listener // guarded by the server's mutex
	port     atomic.Int32 // of the listener; 0 until it is open
}

// newMQTTServer creates the MQTT part of the server. It returns nil if no MQTT port is configured.
func (s *Server) newMQTTServer(opts *Options) *mqttServer {
	if opts.MQTT.Port == 0 {
		return nil
	}
	return &mqttServer{Server: mqtt.NewServer(mqtt.Deps{
		Broker: s.broker, ServerName: s.Name(), Auth: s.auth, Reauthorize: s.reauthorize,
		HasNATSServer: func() bool {
			return slices.ContainsFunc(s.knownPeers(), func(p system.Peer) bool { return p.IsNATSServer })
		},
		PeersReadFilterLogs: func() bool {
			return !slices.ContainsFunc(s.knownPeers(), func(p system.Peer) bool { return !p.ReadsFilterLogs })
		},
	}, s.mqttSettings(opts))}
}

// mqttSettings converts the options to the settings for MQTT.
func (s *Server) mqttSettings(opts *Options) *mqtt.Settings {
	o := &opts.MQTT
	return &mqtt.Settings{
		MaxPayload: int64(opts.MaxPayload), MaxControlLine: int(opts.MaxControlLine), MaxPending: opts.MaxPending,
		MaxSubs: opts.MaxSubs, MaxSubTokens: int(opts.MaxSubTokens), WriteDeadline: opts.WriteDeadline, RetryWrites: opts.WriteTimeout == conf.WriteRetry,
		AuthTimeout: seconds(opts.MQTTConnectTimeout()), TLS: o.TLSConfig, TLSTimeout: seconds(o.TLSTimeout),
		AckWait: cmp.Or(o.AckWait, conf.DefaultMQTTAckWait), MaxAckPending: int(cmp.Or(o.MaxAckPending, conf.DefaultMQTTMaxAckPending)),
		RejectQoS2: o.RejectQoS2Publish, DowngradeQoS2: o.DowngradeQoS2Subs,
		Persistence: !o.NoPersistence && (opts.JetStream || hasLinks(opts)), APIDomain: o.JSDomain,
		IgnoresRetain: o.NoPersistence, APITimeout: cmp.Or(o.APITimeout, conf.DefaultMQTTAPITimeout),
		Domain: func(account string) string {
			if opts.JetStream && (hasOperators(opts) || s.jetStreamLimits(opts, account) != nil) {
				return cmp.Or(o.JSDomain, opts.JetStreamDomain)
			}
			return cmp.Or(o.JSDomain, opts.JsAccDefaultDomain[account], opts.JetStreamDomain)
		},
		HasOwnStreams: func(account string) bool {
			e := s.jetstream.Load()
			isStandalone := opts.Cluster.Port == 0 && opts.Gateway.Name == "" && !dialsOtherServers(opts)
			return isStandalone && e != nil && e.HasAccount(account) && (o.JSDomain == "" || o.JSDomain == opts.JetStreamDomain)
		},
		StreamReplicas:  s.mqttStreamReplicas,
		MemoryConsumers: o.MemoryStorage, InactiveThreshold: o.InactiveThreshold, MaxSessionExpiry: o.MaxSessionExpiry,
		Cluster: cmp.Or(opts.Cluster.Name, s.Name()), HasLinks: hasLinks(opts), IsSpoke: len(opts.LeafNode.Remotes) > 0,
	}
}

// mqttStreamReplicas returns the number of replicas for a new MQTT stream. By default that is the size of the cluster,
// up to three. The routes alone do not tell that size: they may name only a seed server, or servers without JetStream.
// Nor does the meta group, which begins to work as soon as a majority has joined it.
func (s *Server) mqttStreamReplicas() int {
	opts := s.getOpts()
	if opts.MQTT.StreamReplicas > 0 {
		return opts.MQTT.StreamReplicas
	}
	servers := len(opts.Routes)
	if e := s.jetstream.Load(); e != nil && e.Node() != nil {
		servers = min(e.Node().State().ExpectedServers(), max(servers, s.NumRoutes()+1, opts.JetStreamClusterSize))
	}
	return min(max(servers, 1), 3)
}

// enableMQTTPersistence tells the MQTT server, if there is one, that an account has JetStream.
func (s *Server) enableMQTTPersistence(acc *core.Account) {
	if s.mqtt != nil {
		s.mqtt.EnableJetStream(acc)
	}
}

func mqttScheme(opts *Options) string {
	if opts.MQTT.TLSConfig == nil {
		return "mqtt"
	}
	return "tls"
}

// startMQTT opens the MQTT listener.
func (s *Server) startMQTT(opts *Options) error {
	if s.mqtt == nil {
		return nil
	}
	o := &opts.MQTT
	l, err := s.clientNetwork.Listen(netx.JoinHostPort(o.Host, max(o.Port, 0)))
	if err != nil {
		return fmt.Errorf("unable to listen for MQTT connections: %w", err)
	}
	s.mu.Lock()
	s.mqtt.listener = l
	s.mu.Unlock()
	port, _ := addrPort(l)
	s.mqtt.port.Store(int32(port))
	s.log.Noticef("Listening for MQTT clients on %s://%s", mqttScheme(opts), netx.JoinHostPort(o.Host, port))
	s.mqtt.Start()
	s.goroutines.Go("accept mqtt", func() { s.acceptLoop(l, s.serveMQTT) })
	return nil
}

// serveMQTT serves one MQTT client until its connection ends.
func (s *Server) serveMQTT(nc net.Conn) {
	<-s.startDone // before startup ends, JetStream may respond as if it were disabled
	if !s.Running() {
		s.closeSocket(nc)
		return
	}
	s.monitor.IncrementTotalClients()
	s.mqtt.Serve(nc, s.isFull())
}

// mqttPort returns the port of the MQTT listener, or 0 if there is none.
func (s *Server) mqttPort() int {
	if s.mqtt == nil {
		return 0
	}
	return int(s.mqtt.port.Load())
}

// MQTTURL returns the URL for an MQTT client on this machine, or "" if there is no MQTT listener.
func (s *Server) MQTTURL() string {
	if s.mqttPort() == 0 {
		return ""
	}
	opts := s.getOpts()
	return mqttScheme(opts) + "://" + netx.JoinHostPort(localDialHost(opts.MQTT.Host), s.mqttPort())
}
