package server

import (
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/internal/auth/operator"
	"github.com/midge-nats/midge/internal/client"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/monitor"
	"github.com/midge-nats/midge/internal/monitor/system"
	"github.com/midge-nats/midge/internal/trace/record/domain"
	"github.com/midge-nats/midge/internal/trace/record/notice"
	"github.com/midge-nats/midge/internal/trace/record/report"
	"github.com/midge-nats/midge/internal/trace/record/response"
	"github.com/midge-nats/midge/internal/trace/record/watchserver"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// buildComponents builds the parts of a server and connects them to each other.
func (s *Server) buildComponents(opts *Options, trust *operator.Trust) error {
	s.broker = core.New(s.goroutines, s.log)
	s.broker.SetWitness(notice.Witness{})
	s.flows = s.newFlowKeeper()
	reports := report.NewExchange(s.broker)
	domain.Attach(reports)
	s.watches = watchserver.New(reports, response.NewTracer(reports))
	s.broker.SetNoStall(opts.NoFastProducerStall)
	s.broker.SetSizeLimits(int64(opts.MaxPayload), int(opts.MaxControlLine))
	var err error
	s.calloutRequester, err = s.newCalloutRequester()
	if err != nil {
		return err
	}
	if trust != nil {
		s.initOperatorMode(opts, trust)
		s.operators.manager.SetCalloutFunc(s.calloutRequester.ForAccount)
	}
	setup, err := s.compileAccounts(opts)
	if err != nil {
		return err
	}
	s.revocation, err = s.newRevocationManager(opts)
	if err != nil {
		return err
	}
	policies, err := s.compilePolicies(opts)
	if err != nil {
		return err
	}
	s.auth = new(auth.Authenticator)
	s.auth.Apply(policies)
	s.clients = client.NewServer(s.broker, s.auth, s.fillFullInfo, s.systemAccount, clientSettings(opts, policies.Client))
	s.webSocket, err = s.newWebSocketServer(opts, policies.WebSocket)
	if err != nil {
		return err
	}
	s.mqtt = s.newMQTTServer(opts)
	if s.mqtt != nil {
		s.broker.AddSubscriptionObserver(s.mqtt)
	}
	s.monitor = monitor.New(monitor.Source{
		Broker: s.broker, Started: s.startTime, Build: Build(), Options: s.getOpts, ConfigLoadTime: s.configLoadTime, ConfigDigest: s.configDigest,
		Info: newInfoFunc(s.fillMonitoringInfo), SystemAccount: s.systemAccount, AccountJWT: s.accountJWT, HTTPPort: s.httpPort, IsReady: s.isReady,
		Routes: s.routeList, Cluster: s.clusterState, Gateways: s.gatewayState, Leafnodes: s.leafnodeList,
		LeafOptions: s.leafnodeVarz, Interest: s.linkInterest, Streams: s.jetStreamMonitorSource,
		RaftGroups: s.raftGroups, WebSocket: s.webSocketVarz, MQTTPort: s.mqttPort, IsLameDuck: s.isDraining,
		OCSPCache: s.ocspCacheInfo, TraceDomainNotices: s.traceDomainNotices, CheckLeafRemotes: s.checkLeafRemotes, CheckOperators: s.checkOperators,
		Findings: s.countFindings,
	})
	s.routes, err = s.newRoutes(opts)
	if err != nil {
		return err
	}
	if s.routes != nil {
		s.broker.AddSubscriptionObserver(s.routes)
	}
	s.gateways = s.newGateways(opts)
	if s.gateways != nil {
		s.broker.SetGateways(s.gateways)
		s.broker.AddSubscriptionObserver(s.gateways)
	}
	s.leafnodes, err = s.newLeafnodes(opts)
	if err != nil {
		return err
	}
	s.broker.AddSubscriptionObserver(s.leafnodes)
	s.broker.OnLimitsChanged(s.leafnodes.LimitsChanged)
	s.drainer = s.newDrainer()
	s.applyTracePolicy()
	s.broker.SetRuleLocator((&ruleLocator{server: s}).locate)
	s.broker.SetLogins(configuredLogins(opts))
	events := connEventObservers{s.monitor}
	if !opts.NoSystemAccount {
		s.system = system.New(s.broker, s.broker.Account(opts.SystemAccount), s.monitor, s.watches, systemAdapter{s}, s.ID())
		s.broker.AddSubscriptionObserver(s.system)
		s.broker.SetTraceServerInfo(s.describeServer(opts))
		s.broker.SetRequesterInfoFunc(s.system.RequestInfo)
		s.broker.OnLimitsChanged(s.system.LimitsChanged)
		s.broker.SetLatencyObserver(s.system, s.system.ServerNameHash())
		reports.SetSharesSystemAccountFunc(s.system.IsPeer)
		events = append(events, s.system)
	}
	if s.operators != nil {
		events = append(events, s.operators.manager)
	}
	s.broker.SetConnObserver(append(events, s.auth, tlsObserver{s}, s.flows))
	s.jetstream.Store(s.newJetStream(opts))
	s.broker.AddSubscriptionObserver(jetStreamObserver{s})
	if err := s.applyAccounts(setup, nil); err != nil {
		return err
	}
	return s.enableJetStream(opts)
}

// connEventObservers is a core.ConnObserver that forwards each connection event to every element, in order.
type connEventObservers []core.ConnObserver

// Opened implements core.ConnObserver.
func (l connEventObservers) Opened(c *core.Conn) {
	for _, o := range l {
		o.Opened(c)
	}
}

// LeftAccount implements core.ConnObserver.
func (l connEventObservers) LeftAccount(acc *core.Account) {
	for _, o := range l {
		o.LeftAccount(acc)
	}
}

// Closed implements core.ConnObserver.
func (l connEventObservers) Closed(c *core.Conn, reason protocol.CloseReason) {
	for _, o := range l {
		o.Closed(c, reason)
	}
}

// systemAccount returns the system account, or nil if there is none.
func (s *Server) systemAccount() *core.Account {
	if s.system == nil {
		return nil
	}
	return s.system.Account()
}

// describeServer returns the description of this server that appears in its trace messages and system events. [T-21]
func (s *Server) describeServer(opts *Options) *trace.Server {
	return &trace.Server{
		Name: s.Name(), Host: opts.Host, ID: s.ID(), Version: Version, Cluster: s.clusterNameForLeafnodes(opts),
		Tags: opts.Tags, Metadata: opts.Metadata, Domain: opts.JetStreamDomain,
		JetStream: s.announcesJetStream(opts), Flags: s.jetStreamFlags(opts),
		FeatureFlags: map[string]bool{
			ackV2Flag: opts.FeatureFlags[ackV2Flag], "js_api_reply_v2": false, "js_raft_delete_range": true, "js_snapshot_sources": false,
		},
	}
}

// clientSettings converts the options to the settings for the clients of a listener with the policy p.
func clientSettings(opts *Options, p *auth.Policy) *client.Settings {
	usesNKeys := len(p.NKeys) > 0 || hasOperators(opts) || len(opts.TrustedProxies) > 0
	hasDefaultUser := p.DefaultUser != nil || opts.DefaultSentinel != ""
	isDefaultAnonymous := p.DefaultUser != nil && p.DefaultUser.Name == ""
	isDefaultNKey := p.DefaultUser != nil && p.NKeys[p.DefaultUser.Name] == p.DefaultUser
	return &client.Settings{
		MaxPayload: int64(opts.MaxPayload), MaxControlLine: int(opts.MaxControlLine), MaxPending: opts.MaxPending,
		MaxConnectLine: opts.ConnectLineLimit(),
		MaxSubs:        opts.MaxSubs, MaxSubTokens: int(opts.MaxSubTokens), WriteDeadline: opts.WriteDeadline,
		RetryWrites:  opts.WriteTimeout == conf.WriteRetry,
		PingInterval: opts.PingInterval, MaxPingsOut: opts.MaxPingsOut, NoEarlyPing: opts.DisableShortFirstPing,
		NoHeaders: opts.NoHeaderSupport, AuthRequired: p.RequiresAuth(),
		HasNoAuthUser: hasDefaultUser && !isDefaultAnonymous, ConnectOptional: hasDefaultUser && !isDefaultNKey,
		AuthTimeout: seconds(opts.AuthTimeout), SendNonce: usesNKeys || opts.AuthCallout != nil || opts.AlwaysEnableNonce,
		TLS: opts.TLSConfig, TLSTimeout: seconds(opts.TLSTimeout), AllowNonTLS: opts.AllowNonTLS,
		HandshakeFirst: opts.TLSHandshakeFirst, TLSFallback: opts.TLSHandshakeFirstFallback,
		ProtocolLog: protocolLogSettings(opts), MaxTLSHandshakeRate: opts.TLSRateLimit,
		HandshakeFailed: func(c *core.Conn, err error) { recordExpiredCertificate(c, err, opts.TLSConfig, p) },
	}
}

// protocolLogSettings returns the settings for logging protocol operations, or nil if trace logging is off.
func protocolLogSettings(opts *Options) *core.ProtocolLog {
	if !opts.Trace {
		return nil
	}
	return &core.ProtocolLog{HeadersOnly: opts.TraceHeaders, MaxBytes: opts.MaxTracedMsgLen, Internal: opts.TraceVerbose}
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }
