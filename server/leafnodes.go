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
	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/internal/auth/revocation"
	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/base/textfile"
	"github.com/midge-nats/midge/internal/monitor"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/leafnode"
	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"
)

// newLeafnodes makes the manager of leafnodes. There always is one, since a reload may
// add the first hub.
func (s *Server) newLeafnodes(opts *Options, authenticator *auth.Proxied) (*leafnode.Manager, error) {
	set, err := leafSettings(opts)
	if err != nil {
		return nil, err
	}
	own := &leafAuth{server: s, next: authenticator}
	return leafnode.New(leafnode.Deps{
		Broker: s.broker, Info: newInfo(s.fullInfo), WebURLs: s.clusterWebAddrs, OtherURLs: s.otherLeafAddrs, Authenticate: own.authenticate, System: s.systemAccount,
		Trust: s.keepIfTrusted, Account: s.usedAccount, Cluster: func() string { return s.leafCluster(s.getOpts()) }, Gateways: opts.Gateway.Name != "",
		HasMetaGroup: func() bool { o := s.getOpts(); return o.JetStream && sharesStreams(o) },
	}, set), nil
}

// usedAccount returns an account with its claims applied: an operator's account may not
// have had a user yet.
func (s *Server) usedAccount(name string) (*core.Account, error) {
	if s.operators != nil && name != core.GlobalAccount {
		if err := s.operators.manager.UseAccount(name); err != nil {
			return nil, err
		}
	}
	if acc := s.broker.LookupAccount(name); acc != nil {
		return acc, nil
	}
	return nil, errors.New("account missing")
}

// leafSettings returns what the options say about hubs and spokes.
func leafSettings(opts *Options) (*leafnode.Settings, error) {
	l := &opts.LeafNode
	set := &leafnode.Settings{
		Network: network(opts),
		Listen:  l.Port != 0, Host: l.Host, Port: l.Port, Advertise: l.Advertise, NoAdvertise: l.NoAdvertise,
		AuthTimeout: seconds(l.AuthTimeout), TLS: l.TLSConfig, TLSTimeout: seconds(l.TLSTimeout),
		MinVersion: l.MinVersion, Isolate: l.Isolate,
		Reconnect: l.ReconnectInterval, Reports: reports(opts), PingInterval: opts.PingInterval, PingMax: opts.MaxPingsOut,
		MaxControlLine: int(opts.MaxControlLine), MaxPayload: int64(opts.MaxPayload), MaxPending: opts.MaxPending,
		WriteDeadline: opts.WriteDeadline, DefaultDomains: opts.JsAccDefaultDomain,
	}
	set.Compression = leafCompression(l.Compression, l.CompressionRTT)
	if l.WriteDeadline > 0 {
		set.WriteDeadline = l.WriteDeadline
	}
	for _, r := range l.Remotes {
		if r.Disabled {
			continue
		}
		remote, err := leafRemote(r, l)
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

// leafCluster returns the cluster name that leafnode connections see: a single server
// that dials hubs uses its own name. [L-4]
func (s *Server) leafCluster(opts *Options) string {
	switch {
	case s.routes != nil:
		return s.routes.Name()
	case opts.Gateway.Name == "" && len(opts.LeafNode.Remotes) > 0:
		return s.Name()
	}
	return opts.Gateway.Name
}

// leafCompression returns the compression of leafnodes; the default adapts to the round
// trip.
func leafCompression(mode string, rtt []time.Duration) link.Compression {
	if mode == "" {
		mode = link.Auto
	}
	return link.Compression{Mode: mode, RTT: rtt}
}

func leafRemote(r *conf.RemoteLeafOpts, l *conf.LeafNodeOpts) (*leafnode.Remote, error) {
	remote := &leafnode.Remote{
		Config: r, Account: r.LocalAccount, URLs: r.URLs, TLS: r.TLSConfig, TLSTimeout: revocation.DialTimeout(r.TLSBlock, seconds(r.TLSTimeout)),
		HandshakeFirst: r.TLSBlock != nil && r.TLSBlock.HandshakeFirst, Hub: r.Hub,
		Compression: leafCompression(r.Compression, r.CompressionRTT), DenyImports: r.DenyImports, DenyExports: r.DenyExports, NoRandomize: r.NoRandomize,
		IgnoreDiscovered: r.IgnoreDiscovered, Isolate: r.Isolate, RequestIsolation: r.RequestIsolation,
		DialTimeout: r.DialTimeout, FirstInfoTimeout: r.FirstInfoTimeout,
		WSCompression: r.WSCompression, WSNoMasking: r.WSNoMasking,
	}
	remote.Same = func(next *leafnode.Remote) bool {
		o, ok := next.Config.(*conf.RemoteLeafOpts)
		return ok && r.Same(o)
	}
	if r.Proxy != nil {
		var err error
		if remote.Proxy, err = leafProxy(r.Proxy); err != nil {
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

// proxyPort is the port of a proxy whose URL names none. [RFC 9110 4.2.1]
const proxyPort = 80

// leafProxy returns the proxy of a remote. Its URL may hold the user and password.
func leafProxy(o *conf.ProxyOpts) (*leafnode.Proxy, error) {
	host, port, err := netx.HostPort(o.URL.Host, proxyPort)
	if err != nil {
		return nil, fmt.Errorf("leafnode proxy: %w", err)
	}
	p := &leafnode.Proxy{Address: netx.Join(host, port), Username: o.Username, Password: o.Password, Timeout: o.Timeout}
	if p.Username == "" && o.URL.User != nil {
		p.Username = o.URL.User.Username()
		p.Password, _ = o.URL.User.Password()
	}
	return p, nil
}

// signWithCreds reads the file again each time: it may have been renewed.
func signWithCreds(file string, nonce []byte) (token, _, sig string, err error) {
	text, err := textfile.ReadArmored(file)
	if err != nil {
		return "", "", "", fmt.Errorf("leafnode credentials: %w", err)
	}
	if token, err = jwt.ParseDecoratedJWT(text); err != nil {
		return "", "", "", fmt.Errorf("leafnode credentials %q: %w", file, err)
	}
	if !strings.HasPrefix(token, "eyJ") { // the file's first block may be the seed, which the hub must not get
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
		l.Account, l.IsIsolated, l.Compression = c.Account().Name(), c.Isolated(), c.Compression()
		list = append(list, l)
	}
	return list
}

// leafInfo describes listener and remotes for monitoring.
func (s *Server) leafInfo() monitor.LeafNodeOptsVarz {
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
			info.TLSTimeout = cmp.Or(r.TLSTimeout, conf.DefaultTLSTimeout)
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

// leafAddrs returns the addresses for leafnodes that this server announces to others.
func (s *Server) leafAddrs() []string {
	if s.leafListener() == nil || s.getOpts().LeafNode.NoAdvertise {
		return nil
	}
	return s.leafnodes.URLs()
}

// otherLeafAddrs returns where leafnodes reach the other servers of the cluster.
func (s *Server) otherLeafAddrs() []string {
	if s.routes == nil {
		return nil
	}
	return s.routes.LeafURLs()
}

// leafListener returns the leafnode port's listener, nil without one.
func (s *Server) leafListener() net.Listener { return s.leafnodes.Listener() }

// sign returns the public key and the signature of a nonce.
func sign(keys nkeys.KeyPair, nonce []byte) (public, sig string, err error) {
	if public, err = keys.PublicKey(); err != nil {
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
