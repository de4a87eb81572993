package revocation

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/midge-nats/midge/conf"
)

// The kinds of connection, spelled as they appear in events and errors.
const (
	KindClient   = "Client"
	KindLeafnode = "Leafnode"
	KindRouter   = "Router"
	KindGateway  = "Gateway"
)

// OCSPPlan holds the OCSP settings and staples derived from one set of server options. It is immutable once Prepare has
// returned it.
type OCSPPlan struct {
	mode           conf.OCSPMode
	stapleRequired bool     // the ocsp option is set, so an unavailable staple is an error, not a warning
	urls           []string // responder URLs that override those in the certificates
	stapleWindow   validityWindow
	staples        map[string]*staple // by DER-encoded certificate
	staplingKinds  map[string]bool    // the kinds of connection that use stapling
	warnings       []error            // logged when the plan is applied

	checksPeers         bool // at least one tls block has ocsp_peer
	peerCacheSettings   cacheSettings
	stapleCacheSettings cacheSettings
	saveInterval        time.Duration // how often the peer cache is written to its file

	originalConfigs map[*tls.Config]*tls.Config // maps a configuration with OCSP callbacks to its original
}

// endpoint describes one tls block of the options: a listener, a remote gateway or a leafnode remote.
type endpoint struct {
	name      string       // names the block in error messages
	kind      string       // the kind of connection: "Client", "Leafnode", "Router" or "Gateway"
	config    **tls.Config // points to the field in the options, so that Prepare can replace it
	block     *conf.TLS    // the parsed tls block
	timeout   float64      // TLS handshake timeout, in seconds
	canStaple bool         // false for leafnode remotes and for listeners that are not in use
}

// isRouteOrGateway reports whether the endpoint is for routes or gateways, where both sides of a connection staple.
func (e endpoint) isRouteOrGateway() bool { return e.kind == KindRouter || e.kind == KindGateway }

// endpoints returns the tls blocks of o that are in use. The result points into o, so that Prepare can replace the TLS
// configurations. o may share its remote gateways and leafnode remotes with other options, so endpoints clones those
// first.
func endpoints(o *conf.Options) []endpoint {
	c := &o.Cluster
	g := &o.Gateway
	l := &o.LeafNode
	w := &o.Websocket
	list := []endpoint{
		{"tls", KindClient, &o.TLSConfig, o.TLSBlock, o.TLSTimeout, true}, // the HTTPS monitoring port uses this block too
		{"websocket", KindClient, &w.TLSConfig, w.TLSBlock, w.TLSTimeout, w.Port != 0 && !w.NoTLS},
		{"mqtt", KindClient, &o.MQTT.TLSConfig, o.MQTT.TLSBlock, o.MQTT.TLSTimeout, o.MQTT.Port != 0},
		{"cluster", KindRouter, &c.TLSConfig, c.TLSBlock, c.TLSTimeout, c.Port != 0},
		{"gateway", KindGateway, &g.TLSConfig, g.TLSBlock, g.TLSTimeout, g.Port != 0},
		{"leafnodes", KindLeafnode, &l.TLSConfig, l.TLSBlock, l.TLSTimeout, l.Port != 0},
	}
	g.Gateways, l.Remotes = cloneAll(g.Gateways), cloneAll(l.Remotes)
	for _, r := range g.Gateways {
		// Skip the entry for this cluster itself, which is present if all clusters share one list of gateways.
		if r.Name != g.Name {
			list = append(list, endpoint{"gateway " + r.Name, KindGateway, &r.TLSConfig, r.TLSBlock, r.TLSTimeout, true})
		}
	}
	for _, r := range l.Remotes {
		list = append(list, endpoint{"leafnode remote", KindLeafnode, &r.TLSConfig, r.TLSBlock, r.TLSTimeout, false})
	}
	return slices.DeleteFunc(list, func(e endpoint) bool { return *e.config == nil })
}

func cloneAll[T any](list []*T) []*T {
	list = slices.Clone(list)
	for i, p := range list {
		list[i] = new(*p)
	}
	return list
}

// Prepare returns the plan for the options o, which must be valid. It replaces the TLS configurations in o with
// configurations that check peers and staple as the options specify. It sends no request and changes nothing else, so
// that a reload can still be refused afterwards.
func (m *Manager) Prepare(o *conf.Options) (*OCSPPlan, error) {
	old := m.plan.Load()
	p := &OCSPPlan{staples: make(map[string]*staple), staplingKinds: make(map[string]bool), originalConfigs: make(map[*tls.Config]*tls.Config)}
	p.stapleWindow = newStapleWindow(o.OCSPConfig)
	if c := o.OCSPConfig; c != nil {
		p.mode = c.Mode
		p.stapleRequired = true
		p.urls = httpResponderURLs(c.OverrideURLs)
	}
	list := endpoints(o)
	for _, e := range list {
		// If o is a copy of the running options, this TLS configuration already has OCSP callbacks. Go back to the
		// configuration without them, so that they are not added twice.
		if plain := old.originalConfigs[*e.config]; plain != nil {
			*e.config = plain
		}
		if err := p.addStaples(e, old); err != nil {
			return nil, fmt.Errorf("ocsp: %s: %w", e.name, err)
		}
	}
	for _, e := range list {
		h := &tlsHooks{
			manager: m, plan: p, original: *e.config, kind: e.kind, peerPolicy: newPeerPolicy(e.block),
			handshakeTimeout: secondsToDuration(cmp.Or(e.timeout, conf.DefaultLinkTLSTimeout)), isStapledLink: e.isRouteOrGateway() && p.staplingKinds[e.kind],
		}
		p.checksPeers = p.checksPeers || h.peerPolicy != nil
		if h.peerPolicy != nil || (e.canStaple && p.staplingKinds[e.kind]) {
			*e.config = h.config()
			p.originalConfigs[*e.config] = h.original
		}
	}
	p.setCacheSettings(o)
	return p, nil
}

// OriginalConfig returns the TLS configuration from which the current plan derived cfg by adding OCSP callbacks. If the
// plan did not create cfg, OriginalConfig returns cfg itself.
func (m *Manager) OriginalConfig(cfg *tls.Config) *tls.Config {
	return cmp.Or(m.plan.Load().originalConfigs[cfg], cfg)
}

// addStaples adds a staple to the plan for each certificate of a tls block that needs one. [V-10]
func (p *OCSPPlan) addStaples(e endpoint, old *OCSPPlan) error {
	cfg := *e.config
	if !e.canStaple || p.mode == conf.OCSPModeNever {
		return nil
	}
	usesCallback := cfg.GetCertificate != nil || (cfg.GetConfigForClient != nil && len(cfg.Certificates) == 0)
	if p.mode == conf.OCSPModeAlways && usesCallback {
		return errors.New("certificates from a callback cannot be stapled: list them in Certificates")
	}
	for _, c := range cfg.Certificates {
		if len(c.Certificate) == 0 {
			continue
		}
		leaf, err := x509.ParseCertificate(c.Certificate[0])
		if err != nil || (p.mode != conf.OCSPModeAlways && !mustStaple(leaf)) {
			// An invalid certificate is skipped here, because crypto/tls reports it.
			continue
		}
		s, err := p.newStaple(leaf, c.Certificate[1:], cfg, old)
		switch {
		case err == nil:
			p.staples[string(leaf.Raw)], p.staplingKinds[e.kind] = s, true
		case p.stapleRequired:
			return fmt.Errorf("certificate [%s]: %w", printableSubject(leaf), err)
		default:
			p.warnings = append(p.warnings, fmt.Errorf("%s: Must-Staple certificate [%s] gets no OCSP staple: %w", e.name, printableSubject(leaf), err))
		}
	}
	return nil
}

// newStaple returns the staple for a certificate. If this plan or the old plan already has a staple for the certificate
// with the same responders and clock skew, that staple is reused.
func (p *OCSPPlan) newStaple(leaf *x509.Certificate, chain [][]byte, cfg *tls.Config, old *OCSPPlan) (*staple, error) {
	urls := p.responderURLs(leaf)
	if len(urls) == 0 {
		return nil, errors.New("no available ocsp servers: the certificate names no responder, so set one with ocsp { url: ... }")
	}
	if s := cmp.Or(p.staples[string(leaf.Raw)], old.staples[string(leaf.Raw)]); s != nil && slices.Equal(s.query.urls, urls) && s.window == p.stapleWindow {
		return s, nil
	}
	issuer, err := findIssuer(leaf, chain, cfg)
	if err != nil {
		return nil, err
	}
	return &staple{query: statusQuery{certWithIssuer{leaf, issuer}, urls, stapleTimeout}, window: p.stapleWindow}, nil
}

// responderURLs returns the URLs from which the status of a server's certificate is requested: the configured URLs, or
// else those in the certificate.
func (p *OCSPPlan) responderURLs(cert *x509.Certificate) []string {
	if len(p.urls) > 0 {
		return p.urls
	}
	return httpResponderURLs(cert.OCSPServer)
}

// stopsOnRevocation reports whether the server must not run with a revoked certificate. [V-11]
func (p *OCSPPlan) stopsOnRevocation() bool {
	return p.mode == conf.OCSPModeAlways || p.mode == conf.OCSPModeMust
}

// setCacheSettings determines the settings of both response caches. The peer cache gets a directory only if peers are
// checked, and the staple cache only if there are staples. [V-5]
func (p *OCSPPlan) setCacheSettings(o *conf.Options) {
	c := cmp.Or(o.OCSPCacheConfig, new(conf.OCSPResponseCacheConfig))
	p.peerCacheSettings = cacheSettings{disabled: c.Type == conf.OCSPCacheNone, preserveRevoked: c.PreserveRevoked}
	if p.checksPeers && !p.peerCacheSettings.disabled {
		p.peerCacheSettings.dir = cmp.Or(c.LocalStore, conf.DefaultOCSPCacheDir)
	}
	p.saveInterval = max(cmp.Or(secondsToDuration(c.SaveInterval), secondsToDuration(conf.DefaultOCSPSaveInterval)), time.Second)
	dir := filepath.Clean(o.StoreDir)
	if o.StoreDir != "" && len(p.staples) > 0 {
		// Do not put the cache inside the jetstream directory, where every subdirectory is taken for an account.
		if filepath.Base(dir) == "jetstream" {
			dir = filepath.Dir(dir)
		}
		p.stapleCacheSettings.dir = filepath.Join(dir, "ocsp")
	}
}
