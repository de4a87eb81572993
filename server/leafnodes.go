package server

import (
	"cmp"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/auth/revocation"
	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/base/redact"
	"github.com/midge-nats/midge/internal/base/textfile"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/monitor"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/leafnode"
	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"
)

// newLeafnodes creates the leafnode manager. It is created even if no leafnodes are configured, because a reload may
// add a remote.
func (s *Server) newLeafnodes(opts *Options) (*leafnode.Manager, error) {
	set, err := leafSettings(opts)
	if err != nil {
		return nil, err
	}
	return leafnode.New(leafnode.Deps{
		Broker: s.broker, Info: newInfoFunc(s.fillFullInfo), WebSocketURLs: s.advertisedWebSocketAddrs,
		PeerURLs: s.peerLeafAddrs, Auth: s.auth, SystemAccount: s.systemAccount,
		Trust: s.verifyPeerCertOrClose, Account: s.loadAccount, Cluster: func() string { return s.clusterNameForLeafnodes(s.getOpts()) },
		HasGateways:  opts.Gateway.Name != "",
		AwaitNextHub: func(hub *core.Conn, isSoon bool) func() { return s.drainer.AwaitNextHub(hub, isSoon) },
		PrepareMove:  func(hub *core.Conn, withdraw func()) func() { return s.drainer.PrepareMove(hub, withdraw) },
		HasMetaGroup: func() bool { o := s.getOpts(); return o.JetStream && isJetStreamClustered(o) },
	}, set), nil
}

// advertisedWebSocketAddrs returns the WebSocket addresses that spokes are told. Those that the cluster keeps from its
// clients are not shown on the leafnode port either.
func (s *Server) advertisedWebSocketAddrs() []string {
	if s.getOpts().Cluster.NoAdvertise {
		return nil
	}
	return s.clusterWebSocketAddrs()
}

// loadAccount returns the named account. In operator mode it first loads the account's claims, because they may not be
// loaded yet if none of the account's users has connected.
func (s *Server) loadAccount(name string) (*core.Account, error) {
	if s.operators != nil && name != core.GlobalAccount {
		if err := s.operators.manager.LoadAccount(name); err != nil {
			return nil, err
		}
	}
	if acc := s.broker.LookupAccount(name); acc != nil {
		return acc, nil
	}
	return nil, errors.New("account missing")
}

// leafSettings converts the options to the settings of the leafnode listener and remotes.
func leafSettings(opts *Options) (*leafnode.Settings, error) {
	l := &opts.LeafNode
	set := &leafnode.Settings{
		Network: network(opts),
		Listen:  l.Port != 0, Host: l.Host, Port: l.Port, Advertise: l.Advertise, NoAdvertise: l.NoAdvertise,
		AuthTimeout: seconds(l.AuthTimeout), TLS: l.TLSConfig, TLSTimeout: seconds(l.TLSTimeout),
		MinVersion: l.MinVersion, Isolate: l.Isolate,
		ReconnectInterval: l.ReconnectInterval, FailureLog: failureLogPolicy(opts),
		PingInterval: cmp.Or(l.PingInterval, opts.PingInterval), MaxPingsOut: cmp.Or(l.MaxPingsOut, opts.MaxPingsOut),
		MaxControlLine: int(opts.MaxControlLine), MaxPayload: int64(opts.MaxPayload), MaxPending: opts.MaxPending,
		MaxConnectLine: opts.ConnectLineLimit(),
		WriteDeadline:  opts.WriteDeadline, DefaultDomains: opts.JsAccDefaultDomain,
	}
	set.Compression = leafCompression(l.Compression, l.CompressionRTT)
	if l.WriteDeadline > 0 {
		set.WriteDeadline = l.WriteDeadline
	}
	for _, r := range l.Remotes {
		if r.Disabled {
			continue
		}
		remote, err := newLeafRemote(r, l)
		if err != nil {
			return nil, err
		}
		set.Remotes = append(set.Remotes, remote)
	}
	if b := l.TLSBlock; b != nil {
		set.HandshakeFirst, set.TLSFallback = b.HandshakeFirst, b.Fallback
	}
	return set, nil
}

// clusterNameForLeafnodes returns the cluster name that this server announces on leafnode connections. A standalone
// server that has leafnode remotes uses its server name. [L-4]
func (s *Server) clusterNameForLeafnodes(opts *Options) string {
	switch {
	case s.routes != nil:
		return s.routes.Name()
	case opts.Gateway.Name == "" && len(opts.LeafNode.Remotes) > 0:
		return s.Name()
	}
	return opts.Gateway.Name
}

// clusterNameForMappings returns the name that selects the cluster-specific destinations of mappings. [L-4]
func (s *Server) clusterNameForMappings(opts *Options) string {
	if s.routes == nil && opts.Cluster.Name != "" {
		return opts.Cluster.Name
	}
	return s.clusterNameForLeafnodes(opts)
}

// leafCompression returns the compression settings for a leafnode connection. The default mode is Auto, which adapts
// to the round-trip time.
func leafCompression(mode string, rtt []time.Duration) link.Compression {
	if mode == "" {
		mode = link.Auto
	}
	return link.Compression{Mode: mode, RTTThresholds: rtt}
}

func newLeafRemote(r *conf.RemoteLeafOpts, l *conf.LeafNodeOpts) (*leafnode.Remote, error) {
	remote := &leafnode.Remote{
		Config: r, Account: r.LocalAccount, URLs: r.URLs, TLS: r.TLSConfig, TLSTimeout: revocation.DialHandshakeTimeout(r.TLSBlock, seconds(r.TLSTimeout)),
		HandshakeFirst: r.TLSBlock != nil && r.TLSBlock.HandshakeFirst, IsHub: r.Hub,
		Compression: leafCompression(r.Compression, r.CompressionRTT), DenyImports: r.DenyImports, DenyExports: r.DenyExports, NoRandomize: r.NoRandomize,
		IgnoreDiscovered: r.IgnoreDiscovered, Isolate: r.Isolate, RequestIsolation: r.RequestIsolation,
		DialTimeout: r.DialTimeout, FirstInfoTimeout: r.FirstInfoTimeout,
		WSCompression: r.WSCompression, WSNoMasking: r.WSNoMasking,
	}
	remote.IsSameConnection = func(next *leafnode.Remote) bool {
		o, ok := next.Config.(*conf.RemoteLeafOpts)
		return ok && r.Same(o)
	}
	if r.Proxy != nil {
		var err error
		remote.Proxy, err = newLeafProxy(r.Proxy)
		if err != nil {
			return nil, err
		}
	}
	if remote.Account == "" {
		remote.Account = core.GlobalAccount
	}
	if remote.DialTimeout == 0 {
		remote.DialTimeout = l.DialTimeout
	}
	switch {
	case r.Credentials != "":
		remote.Identity = func(nonce []byte) (string, string, string, error) { return signWithCreds(r.Credentials, nonce) }
	case r.Nkey != "":
		remote.Identity = func(nonce []byte) (string, string, string, error) { return signWithSeed(r.Nkey, nonce) }
	}
	return remote, nil
}

// defaultProxyPorts has the port for a proxy URL that does not specify one, by scheme. [RFC 9110 4.2]
var defaultProxyPorts = map[string]int{"http": 80, "https": 443}

// newLeafProxy converts the HTTP proxy options of a leafnode remote. If the options have no user name, the credentials
// are taken from the proxy's URL.
func newLeafProxy(o *conf.ProxyOpts) (*leafnode.Proxy, error) {
	host, port, err := netx.SplitHostPort(o.URL.Host, defaultProxyPorts[o.URL.Scheme])
	if err != nil {
		return nil, fmt.Errorf("leafnode proxy: %w", err)
	}
	p := &leafnode.Proxy{Address: netx.JoinHostPort(host, port), Username: o.Username, Password: o.Password, Timeout: o.Timeout}
	if o.URL.Scheme == "https" {
		p.TLS = cmp.Or(o.TLSConfig.Clone(), &tls.Config{MinVersion: tls.VersionTLS12})
		p.TLS.ServerName = cmp.Or(p.TLS.ServerName, host)
		p.TLSTimeout = seconds(o.TLSTimeout)
	}
	if p.Username == "" && o.URL.User != nil {
		p.Username = o.URL.User.Username()
		p.Password, _ = o.URL.User.Password()
	}
	return p, nil
}

// signWithCreds returns the user JWT from a credentials file, and the signature of nonce made with the file's seed.
// It reads the file on every call, because the credentials may have been renewed.
func signWithCreds(file string, nonce []byte) (token, _, sig string, err error) {
	text, err := textfile.ReadKeyMaterial(file)
	if err != nil {
		return "", "", "", fmt.Errorf("leafnode credentials: %w", err)
	}
	token, err = jwt.ParseDecoratedJWT(text)
	if err != nil {
		return "", "", "", fmt.Errorf("leafnode credentials %q: %w", file, err)
	}
	// If the file has no JWT, the parser may return the secret seed instead, which must not be sent to the hub. Every
	// JWT begins with "eyJ".
	if !strings.HasPrefix(token, "eyJ") {
		return "", "", "", fmt.Errorf("leafnode credentials %q: the file does not begin with a user JWT", file)
	}
	keys, err := jwt.ParseDecoratedUserNKey(text)
	if err != nil {
		return "", "", "", fmt.Errorf("leafnode credentials %q: %w", file, err)
	}
	defer keys.Wipe()
	_, sig, err = sign(keys, nonce)
	return token, "", sig, err
}

// signWithSeed signs a nonce with the nkey that has the given seed. It returns the public key and the signature; the
// first result, a JWT, is always empty.
func signWithSeed(seed string, nonce []byte) (_, public, sig string, err error) {
	keys, err := nkeys.FromSeed([]byte(seed))
	if err != nil {
		return "", "", "", fmt.Errorf("leafnode nkey: %w", err)
	}
	defer keys.Wipe()
	public, sig, err = sign(keys, nonce)
	return "", public, sig, err
}

// leafnodeList describes the leafnodes for monitoring.
func (s *Server) leafnodeList() []*monitor.LeafInfo {
	var list []*monitor.LeafInfo
	for _, c := range s.leafnodes.Peers() {
		l := s.monitor.DescribeLeafnode(c.Core())
		l.Account = c.Account().Name()
		l.IsIsolated = c.Isolated()
		l.Compression = c.Compression()
		list = append(list, l)
	}
	return list
}

// checkLeafRemotes returns an error for each remote that has no connection. [M-5]
func (s *Server) checkLeafRemotes() (errs []error) {
	for _, r := range s.leafnodes.DisconnectedRemotes() {
		urls := make([]string, len(r.URLs))
		for i, u := range r.URLs {
			urls[i] = redact.URL(u.String())
		}
		errs = append(errs, fmt.Errorf("leafnode remote for account %q (urls=%q) is not connected", r.Account, urls))
	}
	return errs
}

// leafnodeVarz describes the leafnode listener and the configured remotes for monitoring.
func (s *Server) leafnodeVarz() monitor.LeafNodeOptsVarz {
	l := &s.getOpts().LeafNode
	if l.Port == 0 && len(l.Remotes) == 0 {
		return monitor.LeafNodeOptsVarz{}
	}
	i := monitor.LeafNodeOptsVarz{Host: l.Host, AuthTimeout: l.AuthTimeout, TLSTimeout: l.TLSTimeout, TLSRequired: l.TLSConfig != nil,
		TLSVerify: l.TLSConfig != nil && l.TLSConfig.ClientAuth == tls.RequireAndVerifyClientCert, TLSOCSPPeerVerify: l.TLSBlock.VerifiesOCSP()}
	if l.Port != 0 {
		i.Port = s.leafnodes.Port()
	}
	for _, r := range l.Remotes {
		info := monitor.RemoteLeafOptsVarz{
			LocalAccount: cmp.Or(r.LocalAccount, core.GlobalAccount), TLSTimeout: r.TLSTimeout,
			TLSOCSPPeerVerify: r.TLSBlock.VerifiesOCSP(),
		}
		if r.TLSConfig != nil {
			info.TLSTimeout = cmp.Or(r.TLSTimeout, conf.DefaultLinkTLSTimeout)
		}
		for _, u := range r.URLs {
			info.URLs = append(info.URLs, u.Host)
		}
		if len(r.DenyExports)+len(r.DenyImports) > 0 {
			info.Deny = &monitor.DenyRules{Exports: r.DenyExports, Imports: r.DenyImports}
		}
		i.Remotes = append(i.Remotes, info)
	}
	return i
}

// leafAddrs returns the addresses at which leafnodes can reach this server, as announced to other servers.
func (s *Server) leafAddrs() []string {
	if s.leafListener() == nil || s.getOpts().LeafNode.NoAdvertise {
		return nil
	}
	return s.leafnodes.URLs()
}

// peerLeafAddrs returns the leafnode addresses of the other servers of the cluster.
func (s *Server) peerLeafAddrs() []string {
	if s.routes == nil {
		return nil
	}
	return s.routes.LeafURLs()
}

// leafListener returns the leafnode listener, or nil if there is none.
func (s *Server) leafListener() net.Listener { return s.leafnodes.Listener() }

// sign signs a nonce with the key pair. It returns the pair's public key and the signature.
func sign(keys nkeys.KeyPair, nonce []byte) (public, sig string, err error) {
	public, err = keys.PublicKey()
	if err != nil {
		return "", "", fmt.Errorf("leafnode nkey: %w", err)
	}
	raw, err := keys.Sign(nonce)
	if err != nil {
		return "", "", fmt.Errorf("leafnode nkey: %w", err)
	}
	return public, base64.RawURLEncoding.EncodeToString(raw), nil
}

// NumLeafNodes returns the number of leafnode connections, as hub and as spoke.
func (s *Server) NumLeafNodes() int { return len(s.leafnodes.Peers()) }
