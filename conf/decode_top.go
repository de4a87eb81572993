package conf

import (
	"net"
	"strconv"
	"strings"
	"time"
)

// Explanations for the note that tells the user that an option is accepted but has no effect.
const (
	whyNotApplicable = "it tunes something that midge does not have"
)

// topLevelFields holds the decoders for the top-level options of a configuration file.
var topLevelFields optionDecoders[Options]

func init() {
	type O = Options
	topLevelFields = optionDecoders[O]{
		"listen":           func(d *decoder, o *O, f *field) { d.decodeAddress(f, &o.Host, &o.Port) },
		"port":             portOption(func(o *O) *int { return &o.Port }),
		"host":             stringOption(func(o *O) *string { return &o.Host }),
		"client_advertise": stringOption(func(o *O) *string { return &o.ClientAdvertise }),
		"server_name":      func(d *decoder, o *O, f *field) { d.decodeName(f, &o.ServerName, "server name") },
		"server_tags":      func(d *decoder, o *O, f *field) { o.Tags = d.decodeTags(f) },
		"server_metadata":  func(d *decoder, o *O, f *field) { o.Metadata = d.stringMap(f) },
		"feature_flags":    decodeFeatureFlags,

		"debug":         boolOption(func(o *O) *bool { return &o.Debug }),
		"trace":         decodeTrace,
		"trace_verbose": func(d *decoder, o *O, f *field) { d.decodeTraceFlag(o, f, &o.TraceVerbose) },
		"trace_headers": func(d *decoder, o *O, f *field) { d.decodeTraceFlag(o, f, &o.TraceHeaders) },
		"logtime":       boolOption(func(o *O) *bool { return &o.Logtime }),
		"logtime_utc":   boolOption(func(o *O) *bool { return &o.LogtimeUTC }),
		"logfile":       stringOption(func(o *O) *string { return &o.LogFile }),

		"logfile_size_limit": intOption(func(o *O) *int64 { return &o.LogSizeLimit }),
		"logfile_max_num":    intOption(func(o *O) *int64 { return &o.LogMaxFiles }),
		"max_traced_msg_len": intOption(func(o *O) *int { return &o.MaxTracedMsgLen }),
		"syslog":             boolOption(func(o *O) *bool { return &o.Syslog }),
		"remote_syslog":      stringOption(func(o *O) *string { return &o.RemoteSyslog }),
		"pid_file":           stringOption(func(o *O) *string { return &o.PidFile }),
		"ports_file_dir":     stringOption(func(o *O) *string { return &o.PortsFileDir }),
		"prof_port":          portOption(func(o *O) *int { return &o.ProfPort }),
		"prof_block_rate":    intOption(func(o *O) *int { return &o.ProfBlockRate }),

		"http":           func(d *decoder, o *O, f *field) { d.decodeAddress(f, &o.HTTPHost, &o.HTTPPort) },
		"https":          func(d *decoder, o *O, f *field) { d.decodeAddress(f, &o.HTTPHost, &o.HTTPSPort) },
		"http_port":      portOption(func(o *O) *int { return &o.HTTPPort }),
		"https_port":     portOption(func(o *O) *int { return &o.HTTPSPort }),
		"http_base_path": stringOption(func(o *O) *string { return &o.HTTPBasePath }),
		"ui":             boolOption(func(o *O) *bool { return &o.UI }),

		"authorization":     decodeAuthorization,
		"accounts":          decodeAccounts,
		"mappings":          func(d *decoder, o *O, f *field) { o.Mappings = d.decodeMappings(f) },
		"no_auth_user":      stringOption(func(o *O) *string { return &o.NoAuthUser }),
		"system_account":    stringOption(func(o *O) *string { return &o.SystemAccount }),
		"no_system_account": boolOption(func(o *O) *bool { return &o.NoSystemAccount }),
		"default_sentinel":  stringOption(func(o *O) *string { return &o.DefaultSentinel }),
		"operator":          decodeOperators,
		"trusted_keys":      decodeTrustedKeys,
		"resolver":          decodeResolver,
		"resolver_preload":  decodeResolverPreload,
		"resolver_tls": func(d *decoder, o *O, f *field) {
			if t, cfg := d.decodeTLSBlock(f, tlsFields); t != nil {
				o.ResolverTLS = cfg
				if t.VerifiesOCSP() {
					d.fail(f.Pos, "ocsp_peer is not supported in resolver_tls: remove it; pinned_certs can restrict the resolver's certificate")
				}
			}
		},

		"allowed_algorithms":       decodeAllowedAlgorithms,
		"resolver_pinned_accounts": stringListOption(func(o *O) *[]string { return &o.PinnedAccounts }),

		"tls":                     decodeClientTLS,
		"allow_non_tls":           boolOption(func(o *O) *bool { return &o.AllowNonTLS }),
		"ocsp":                    decodeOCSP,
		"ocsp_cache":              decodeOCSPCache,
		"max_connections":         func(d *decoder, o *O, f *field) { d.decodeMaxConnections(o, f) },
		"max_subscriptions":       intOption(func(o *O) *int { return &o.MaxSubs }),
		"max_sub_tokens":          decodeMaxSubTokens,
		"max_control_line":        intOption(func(o *O) *int32 { return &o.MaxControlLine }),
		"max_connect_line":        decodeMaxConnectLine,
		"max_payload":             warnIfNegative(negativeMaxPayload, intOption(func(o *O) *int32 { return &o.MaxPayload })),
		"max_pending":             warnIfNegative(negativeMaxPending, intOption(func(o *O) *int64 { return &o.MaxPending })),
		"max_closed_clients":      intOption(func(o *O) *int { return &o.MaxClosedClients }),
		"ping_interval":           warnIfNegative(negativePingInterval, durationOption(func(o *O) *time.Duration { return &o.PingInterval })),
		"ping_max":                warnIfNegative(negativePingMax, intOption(func(o *O) *int { return &o.MaxPingsOut })),
		"write_deadline":          warnIfNegative(negativeWriteDeadline, durationOption(func(o *O) *time.Duration { return &o.WriteDeadline })),
		"write_timeout":           writeTimeoutOption(func(o *O) *string { return &o.WriteTimeout }),
		"lame_duck_duration":      decodeLameDuckDuration,
		"connect_error_reports":   intOption(func(o *O) *int { return &o.ConnectErrorReports }),
		"reconnect_error_reports": intOption(func(o *O) *int { return &o.ReconnectErrorReports }),
		"no_header_support":       boolOption(func(o *O) *bool { return &o.NoHeaderSupport }),
		"disable_sublist_cache":   withNoEffectNote(boolOption(func(o *O) *bool { return &o.NoSublistCache }), whyNotApplicable),
		"no_fast_producer_stall":  boolOption(func(o *O) *bool { return &o.NoFastProducerStall }),
		"proxy_protocol":          decodeProxyProtocol,
		"proxies":                 decodeProxies,
		"store_dir":               decodeStoreDir,
		"default_js_domain":       func(d *decoder, o *O, f *field) { o.JsAccDefaultDomain = d.stringMap(f) },

		"disable_short_first_ping": boolOption(func(o *O) *bool { return &o.DisableShortFirstPing }),
		"lame_duck_grace_period":   decodeGracePeriod,

		"cluster":   blockOption(&clusterFields, func(o *O) *ClusterOpts { return &o.Cluster }, unknownField),
		"gateway":   blockOption(&gatewayFields, func(o *O) *GatewayOpts { return &o.Gateway }, unknownField),
		"leafnodes": blockOption(&leafFields, func(o *O) *LeafNodeOpts { return &o.LeafNode }, unknownField),
		"jetstream": decodeJetStream,
		"websocket": blockOption(&websocketFields, func(o *O) *WebsocketOpts { return &o.Websocket }, unknownField),
		"mqtt":      blockOption(&mqttFields, func(o *O) *MQTTOpts { return &o.MQTT }, unknownField),
	}
	for name, others := range map[string][]string{
		"host": {"net"}, "logfile": {"log_file"}, "logfile_size_limit": {"log_size_limit"}, "logfile_max_num": {"log_max_num"},
		"pid_file": {"pidfile"}, "http_port": {"monitor_port"}, "mappings": {"maps"}, "system_account": {"system"},
		"no_system_account": {"no_system", "no_sys_acc"}, "operator": {"operators", "root", "roots", "root_operator", "root_operators"},
		"trusted_keys": {"trusted"}, "resolver": {"account_resolver", "accounts_resolver"}, "max_connections": {"max_conn"},
		"max_subscriptions": {"max_subs"}, "max_sub_tokens": {"max_subscription_tokens"}, "disable_sublist_cache": {"no_sublist_cache"},
		"store_dir": {"storedir"}, "leafnodes": {"leaf"}, "websocket": {"ws"},
	} {
		topLevelFields.addAliases(name, others...)
	}
}

// decodeAddress decodes an address: a port, or host:port. [config.md 1.6]
func (d *decoder) decodeAddress(f *field, host *string, port *int) {
	switch v := f.Node.Value.(type) {
	case int64:
		d.setPort(f.Pos, v, port)
	case string:
		h, p, err := net.SplitHostPort(v)
		if err != nil {
			d.fail(f.Pos, "could not parse address string %q", v)
			return
		}
		n, err := strconv.Atoi(p)
		if err != nil || n < -1 || n > 65535 {
			d.fail(f.Pos, "could not parse port %q", p)
			return
		}
		*host, *port = h, n
	default:
		d.fail(f.Pos, "expected port or host:port, got %s", typeName(v))
	}
}

// decodeName decodes a server, cluster or gateway name, which must not contain spaces. [C-22]
func (d *decoder) decodeName(f *field, to *string, what string) {
	v, ok := typedValue[string](d, f)
	if !ok {
		return
	}
	if strings.Contains(v, " ") {
		d.fail(f.Pos, "%s cannot contain spaces", what)
		return
	}
	*to = v
}

// decodeTags decodes a server's tags.
func (d *decoder) decodeTags(f *field) []string {
	var tags []string
	switch v := f.Node.Value.(type) {
	case string:
		return []string{v}
	case []*node:
		for _, n := range v {
			s, ok := n.Value.(string)
			if !ok {
				d.fail(f.Pos, "error parsing tags: unsupported type %s where string is expected", typeName(n.Value))
				continue
			}
			tags = append(tags, s)
		}
	default:
		d.fail(f.Pos, "error parsing tags: unsupported type %s", typeName(v))
	}
	return tags
}

func (d *decoder) stringMap(f *field) map[string]string {
	t, ok := typedValue[*tree](d, f)
	if !ok {
		return nil
	}
	m := make(map[string]string)
	for _, e := range t.EffectiveFields() {
		if v, ok := typedValue[string](d, e); ok {
			m[e.Key] = v
		}
	}
	return m
}

func (d *decoder) boolMap(f *field) map[string]bool {
	t, ok := typedValue[*tree](d, f)
	if !ok {
		return nil
	}
	m := make(map[string]bool)
	for _, e := range t.EffectiveFields() {
		if v, ok := typedValue[bool](d, e); ok {
			m[e.Key] = v
		}
	}
	return m
}

// decodeTraceFlag decodes trace_verbose or trace_headers into *to. Enabling either option also enables protocol
// logging (Options.Trace).
func (d *decoder) decodeTraceFlag(o *Options, f *field, to *bool) {
	if v, ok := typedValue[bool](d, f); ok {
		*to = v
		o.Trace = o.Trace || v
	}
}

// decodeMaxConnections decodes max_connections, where 0 admits no client. It becomes -1, because 0 in
// Options selects the default. [C-25]
func (d *decoder) decodeMaxConnections(o *Options, f *field) {
	if v, ok := typedValue[int64](d, f); ok {
		o.MaxConn = int(v)
		if v <= 0 {
			o.MaxConn = -1
		}
	}
}

func decodeLameDuckDuration(d *decoder, o *Options, f *field) {
	before := len(d.problems)
	durationOption(func(o *Options) *time.Duration { return &o.LameDuckDuration })(d, o, f)
	if v := o.LameDuckDuration; v < MinLameDuckDuration && len(d.problems) == before {
		d.fail(f.Pos, "invalid lame_duck_duration of %v, minimum is 30 seconds", v)
	}
}

func decodeGracePeriod(d *decoder, o *Options, f *field) {
	durationOption(func(o *Options) *time.Duration { return &o.LameDuckGracePeriod })(d, o, f)
	if o.LameDuckGracePeriod < 0 {
		d.fail(f.Pos, "invalid lame_duck_grace_period, needs to be positive")
	}
}

func decodeMaxSubTokens(d *decoder, o *Options, f *field) {
	intOption(func(o *Options) *uint8 { return &o.MaxSubTokens })(d, o, f)
	if v, ok := f.Node.Value.(int64); ok && v == 0 {
		d.fail(f.Pos, "%s value can not be negative", f.Key)
	}
}

func decodeMaxConnectLine(d *decoder, o *Options, f *field) {
	intOption(func(o *Options) *int32 { return &o.MaxConnectLine })(d, o, f)
	if o.MaxConnectLine < 0 {
		d.fail(f.Pos, "max_connect_line value cannot be negative")
	}
}
