package conf

import (
	"cmp"
	"crypto/tls"
	"net/url"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/redact"
)

// The decoders for the options in the cluster, gateway and leafnodes blocks, and in the blocks nested in them.
var (
	clusterFields       optionDecoders[ClusterOpts]
	gatewayFields       optionDecoders[GatewayOpts]
	remoteGatewayFields optionDecoders[RemoteGatewayOpts]
	leafFields          optionDecoders[LeafNodeOpts]
	leafRemoteFields    optionDecoders[RemoteLeafOpts]
	httpProxyFields     optionDecoders[ProxyOpts]
)

// tlsOptionFields holds pointers to the TLSConfig, TLSTimeout and TLSBlock fields of an options struct, so that one
// decoder can store a tls block in any such struct.
type tlsOptionFields struct {
	config  **tls.Config
	timeout *float64 // seconds
	block   **TLS
}

// tlsOption returns a decoder for a tls block. The decoder stores its results through the pointers that the targets
// function returns.
func tlsOption[T any](targets func(*T) tlsOptionFields, fields *optionDecoders[tlsEntry]) decodeField[T] {
	return func(d *decoder, to *T, f *field) {
		if t, cfg := d.decodeTLSBlock(f, *fields); t != nil {
			p := targets(to)
			*p.config = cfg
			*p.timeout = t.Timeout
			*p.block = t
		}
	}
}

// urlListOption returns a decoder for a URL or a list of URLs. Duplicate URLs are skipped with a warning.
func urlListOption[T any](target func(*T) *[]*url.URL, what string) decodeField[T] {
	return func(d *decoder, to *T, f *field) {
		seen := make(map[string]bool)
		for _, w := range d.stringsWithPos(f) {
			u, err := url.Parse(strings.TrimSpace(w.text))
			switch {
			case err != nil || u.Host == "":
				d.fail(w.pos, "error parsing %s url [%q]", what, redact.URL(w.text))
			case seen[u.String()]:
				d.warn(w.pos, "invalid use of field %q: Duplicate %s entry detected", redact.URL(w.text), what)
			default:
				seen[u.String()] = true
				*target(to) = append(*target(to), u)
			}
		}
	}
}

// subjectListOption returns a decoder for a list of subjects.
func subjectListOption[T any](target func(*T) *[]string) decodeField[T] {
	return func(d *decoder, to *T, f *field) { *target(to) = d.subjectList(f, false) }
}

func init() {
	type C = ClusterOpts
	clusterFields = optionDecoders[C]{
		"name":   func(d *decoder, c *C, f *field) { d.decodeName(f, &c.Name, "cluster name") },
		"listen": func(d *decoder, c *C, f *field) { d.decodeAddress(f, &c.Host, &c.Port) },
		"port":   portOption(func(c *C) *int { return &c.Port }),
		"host":   stringOption(func(c *C) *string { return &c.Host }),
		"routes": func(d *decoder, _ *C, f *field) {
			urlListOption(func(o *Options) *[]*url.URL { return &o.Routes }, "route")(d, d.o, f)
		},
		"authorization": func(d *decoder, c *C, f *field) {
			if a := d.decodeLinkAuthorization(f, "Cluster"); a != nil {
				c.Username = a.user
				c.Password = a.password
				c.OtherUsers = a.otherUsers
				c.AuthTimeout = a.timeout
				// Permissions inside the authorization block are deprecated. The cluster's own permissions option
				// takes precedence.
				c.Permissions = cmp.Or(c.Permissions, a.defaultPermissions)
			}
		},
		"permissions":     func(d *decoder, c *C, f *field) { c.Permissions = d.decodePermissions(f) },
		"tls":             tlsOption(func(c *C) tlsOptionFields { return tlsOptionFields{&c.TLSConfig, &c.TLSTimeout, &c.TLSBlock} }, &linkTLSFields),
		"advertise":       stringOption(func(c *C) *string { return &c.Advertise }),
		"no_advertise":    boolOption(func(c *C) *bool { return &c.NoAdvertise }),
		"connect_retries": intOption(func(c *C) *int { return &c.ConnectRetries }),
		"connect_backoff": boolOption(func(c *C) *bool { return &c.ConnectBackoff }),
		"pool_size":       intOption(func(c *C) *int { return &c.PoolSize }),
		"accounts":        stringListOption(func(c *C) *[]string { return &c.PinnedAccounts }),
		"compression":     compressionOption(func(c *C) (*string, *[]time.Duration) { return &c.Compression, &c.CompressionRTT }, "s2_fast"),
		"ping_interval":   durationOption(func(c *C) *time.Duration { return &c.PingInterval }),
		"ping_max":        warnIfNegative(negativePingMax, intOption(func(c *C) *int { return &c.MaxPingsOut })),
		"write_deadline":  durationOption(func(c *C) *time.Duration { return &c.WriteDeadline }),
		"write_timeout":   linkWriteTimeoutOption(func(c *C) *string { return &c.WriteTimeout }),
	}
	clusterFields.addAliases("host", "net")
	clusterFields.addAliases("advertise", "cluster_advertise")
	initGatewayFields()
	initLeafFields()
}

func initGatewayFields() {
	type G = GatewayOpts
	gatewayFields = optionDecoders[G]{
		"name":   func(d *decoder, g *G, f *field) { d.decodeName(f, &g.Name, "gateway name") },
		"listen": func(d *decoder, g *G, f *field) { d.decodeAddress(f, &g.Host, &g.Port) },
		"port":   portOption(func(g *G) *int { return &g.Port }),
		"host":   stringOption(func(g *G) *string { return &g.Host }),
		"authorization": func(d *decoder, g *G, f *field) {
			if a := d.decodeLinkAuthorization(f, "Gateway"); a != nil {
				g.Username = a.user
				g.Password = a.password
				g.OtherUsers = a.otherUsers
				g.AuthTimeout = a.timeout
				if a.defaultPermissions != nil {
					d.fail(f.Pos, `"permissions" is not supported for gateways: restrict the users or accounts instead`)
				}
			}
		},
		"tls":             tlsOption(func(g *G) tlsOptionFields { return tlsOptionFields{&g.TLSConfig, &g.TLSTimeout, &g.TLSBlock} }, &linkTLSFields),
		"advertise":       stringOption(func(g *G) *string { return &g.Advertise }),
		"connect_retries": intOption(func(g *G) *int { return &g.ConnectRetries }),
		"connect_backoff": boolOption(func(g *G) *bool { return &g.ConnectBackoff }),
		"reject_unknown":  boolOption(func(g *G) *bool { return &g.RejectUnknown }),
		"ping_interval":   durationOption(func(g *G) *time.Duration { return &g.PingInterval }),
		"ping_max":        warnIfNegative(negativePingMax, intOption(func(g *G) *int { return &g.MaxPingsOut })),
		"write_deadline":  durationOption(func(g *G) *time.Duration { return &g.WriteDeadline }),
		"write_timeout":   linkWriteTimeoutOption(func(g *G) *string { return &g.WriteTimeout }),
		"gateways": func(d *decoder, g *G, f *field) {
			for _, n := range d.decodeListOfMaps(f, "Expected gateways field to", "gateway entry") {
				r := new(RemoteGatewayOpts)
				decodeBlock(d, remoteGatewayFields, r, n.Value.(*tree), unknownField)
				g.Gateways = append(g.Gateways, r)
			}
		},
	}
	gatewayFields.addAliases("host", "net")
	gatewayFields.addAliases("reject_unknown", "reject_unknown_cluster")
	type R = RemoteGatewayOpts
	remoteGatewayFields = optionDecoders[R]{
		"name": stringOption(func(r *R) *string { return &r.Name }),
		"url":  urlListOption(func(r *R) *[]*url.URL { return &r.URLs }, "gateway"),
		"tls":  tlsOption(func(r *R) tlsOptionFields { return tlsOptionFields{&r.TLSConfig, &r.TLSTimeout, &r.TLSBlock} }, &linkTLSFields),
	}
	remoteGatewayFields.addAliases("url", "urls")
}

func initLeafFields() {
	type L = LeafNodeOpts
	leafFields = optionDecoders[L]{
		"listen":         func(d *decoder, l *L, f *field) { d.decodeAddress(f, &l.Host, &l.Port) },
		"port":           portOption(func(l *L) *int { return &l.Port }),
		"host":           stringOption(func(l *L) *string { return &l.Host }),
		"authorization":  decodeLeafAuth,
		"tls":            tlsOption(func(l *L) tlsOptionFields { return tlsOptionFields{&l.TLSConfig, &l.TLSTimeout, &l.TLSBlock} }, &tlsFields),
		"advertise":      stringOption(func(l *L) *string { return &l.Advertise }),
		"no_advertise":   boolOption(func(l *L) *bool { return &l.NoAdvertise }),
		"reconnect":      durationOrSecondsOption(func(l *L) *time.Duration { return &l.ReconnectInterval }),
		"dial_timeout":   warnIfNegative(negativeHubTimeout, durationOption(func(l *L) *time.Duration { return &l.DialTimeout })),
		"min_version":    decodeLeafMinVersion,
		"compression":    compressionOption(func(l *L) (*string, *[]time.Duration) { return &l.Compression, &l.CompressionRTT }, "s2_auto"),
		"isolate":        boolOption(func(l *L) *bool { return &l.Isolate }),
		"ping_interval":  warnIfNegative(negativePingInterval, durationOption(func(l *L) *time.Duration { return &l.PingInterval })),
		"ping_max":       warnIfNegative(negativePingMax, intOption(func(l *L) *int { return &l.MaxPingsOut })),
		"write_deadline": durationOption(func(l *L) *time.Duration { return &l.WriteDeadline }),
		"write_timeout":  linkWriteTimeoutOption(func(l *L) *string { return &l.WriteTimeout }),
		"remotes": func(d *decoder, l *L, f *field) {
			for _, n := range d.decodeListOfMaps(f, "Expected remotes field to", "remote leafnode entry") {
				r := new(RemoteLeafOpts)
				decodeBlock(d, leafRemoteFields, r, n.Value.(*tree), unknownField)
				l.Remotes = append(l.Remotes, r)
			}
		},
	}
	leafFields.addAliases("host", "net")
	leafFields.addAliases("advertise", "leafnode_advertise")
	leafFields.addAliases("reconnect", "reconnect_delay", "reconnect_interval")
	leafFields.addAliases("min_version", "minimum_version")
	leafFields.addAliases("isolate", "isolate_leafnode_interest")
	type R = RemoteLeafOpts
	leafRemoteFields = optionDecoders[R]{
		"url":                       urlListOption(func(r *R) *[]*url.URL { return &r.URLs }, "leafnode"),
		"account":                   stringOption(func(r *R) *string { return &r.LocalAccount }),
		"credentials":               stringOption(func(r *R) *string { return &r.Credentials }),
		"nkey":                      stringOption(func(r *R) *string { return &r.Nkey }),
		"tls":                       tlsOption(func(r *R) tlsOptionFields { return tlsOptionFields{&r.TLSConfig, &r.TLSTimeout, &r.TLSBlock} }, &tlsFields),
		"hub":                       boolOption(func(r *R) *bool { return &r.Hub }),
		"deny_imports":              subjectListOption(func(r *R) *[]string { return &r.DenyImports }),
		"deny_exports":              subjectListOption(func(r *R) *[]string { return &r.DenyExports }),
		"no_randomize":              boolOption(func(r *R) *bool { return &r.NoRandomize }),
		"compression":               compressionOption(func(r *R) (*string, *[]time.Duration) { return &r.Compression, &r.CompressionRTT }, "s2_auto"),
		"first_info_timeout":        warnIfNegative(negativeHubTimeout, durationOption(func(r *R) *time.Duration { return &r.FirstInfoTimeout })),
		"dial_timeout":              warnIfNegative(negativeHubTimeout, durationOption(func(r *R) *time.Duration { return &r.DialTimeout })),
		"disabled":                  boolOption(func(r *R) *bool { return &r.Disabled }),
		"isolate":                   boolOption(func(r *R) *bool { return &r.Isolate }),
		"request_isolation":         boolOption(func(r *R) *bool { return &r.RequestIsolation }),
		"ignore_discovered_servers": boolOption(func(r *R) *bool { return &r.IgnoreDiscovered }),
		"jetstream_cluster_migrate": unsupportedOption[R](remedyMigrate),
		"ws_compression":            boolOption(func(r *R) *bool { return &r.WSCompression }),
		"ws_no_masking":             boolOption(func(r *R) *bool { return &r.WSNoMasking }),
		"proxy": blockOption(&httpProxyFields, func(r *R) *ProxyOpts {
			r.Proxy = new(ProxyOpts)
			return r.Proxy
		}, unknownField),
	}
	for name, others := range map[string][]string{
		"url": {"urls"}, "account": {"local"}, "credentials": {"creds"}, "nkey": {"seed"},
		"deny_imports": {"deny_import"}, "deny_exports": {"deny_export"},
		"no_randomize": {"dont_randomize"}, "isolate": {"isolate_leafnode_interest"}, "jetstream_cluster_migrate": {"js_cluster_migrate"},
		"ws_compression": {"ws_compress", "websocket_compress", "websocket_compression"}, "ws_no_masking": {"websocket_no_masking"},
	} {
		leafRemoteFields.addAliases(name, others...)
	}
	type P = ProxyOpts
	httpProxyFields = optionDecoders[P]{
		"url":      decodeProxyURL,
		"username": stringOption(func(p *P) *string { return &p.Username }),
		"password": stringOption(func(p *P) *string { return &p.Password }),
		"timeout":  warnIfNegative(negativeHubTimeout, durationOption(func(p *P) *time.Duration { return &p.Timeout })),
		"tls":      decodeProxyTLS,
	}
}

// decodeProxyURL decodes the URL of an HTTP proxy. The URL may contain a user name and password.
func decodeProxyURL(d *decoder, p *ProxyOpts, f *field) {
	v, ok := typedValue[string](d, f)
	if !ok {
		return
	}
	u, err := url.Parse(v)
	if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Hostname() == "" {
		d.fail(f.Pos, "proxy url %q is not http://host:port or https://host:port", redact.URL(v))
		return
	}
	p.URL = u
}

// decodeProxyTLS decodes the tls block for the connection to an HTTPS proxy.
func decodeProxyTLS(d *decoder, p *ProxyOpts, f *field) {
	fields := tlsFields.withOnlyOptions("cert_file", "key_file", "ca_file", "insecure", "timeout", "min_version", "cipher_suites", "curve_preferences")
	if t, cfg := d.decodeTLSBlock(f, fields); t != nil {
		p.TLSConfig, p.TLSTimeout = cfg, t.Timeout
	}
}
