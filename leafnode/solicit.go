package leafnode

import (
	"crypto/tls"
	"errors"
	"fmt"
	"hash/maphash"
	"math/rand/v2"
	"net"
	"net/url"
	"slices"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/internal/transport/websocket"
	"github.com/midge-nats/midge/protocol"
)

const (
	// misconfigurationPause is the pause before reconnecting after an error that an administrator has to fix, such as
	// a leafnode loop. [L-22]
	misconfigurationPause = 30 * time.Second
	// versionPause is the pause before reconnecting after the hub has rejected this server's version as too old.
	versionPause = 5 * time.Second
	// quickPause is the pause before trying the hub's other servers. It lets them learn that the old connection is
	// gone. [L-21]
	quickPause = 50 * time.Millisecond
	// defaultPort is the leafnode port for a URL that has none.
	defaultPort = 7422
)

// dialer maintains the connection to one hub, and reconnects when it is lost.
type dialer struct {
	manager    *Manager
	nextRemote atomic.Pointer[Remote]       // settings for the next attempt; nil once a reload removes the remote
	conn       atomic.Pointer[Conn]         // the most recent connection
	failure    atomic.Pointer[link.Failure] // how the latest attempt has ended

	connEnded atomic.Pointer[chan struct{}] // closed when conn has ended, and its subscriptions are removed

	knownURLs        atomic.Pointer[[]*url.URL] // a copy of the urls field that the failover goroutine may read
	preferredAddress atomic.Pointer[string]     // the address that link.Failover has chosen for the next attempt
	resumeClients    atomic.Pointer[func()]     // called when the next connection is complete; may be nil
	isRedialDue      atomic.Bool                // a reload has closed the connection, so the next attempt needs no pause

	// Owned by run.
	remote        *Remote
	urls          []*url.URL // the addresses to try, in order
	currentURL    *url.URL
	netDialer     netx.Dialer
	tlsServerName string        // TLS server name when dialing an IP address: the first configured host name
	pause         time.Duration // normal pause between attempts
	// retryAfter is the pause before the next attempt if the last connection ended with an error that calls for a
	// longer pause. It is 0 otherwise.
	retryAfter time.Duration
	// quickAttempts is the number of attempts that follow after only quickPause.
	quickAttempts int
}

func (m *Manager) newDialer(r *Remote) *dialer {
	d := &dialer{manager: m, remote: r, urls: slices.Clone(r.URLs), pause: orDefault(max(m.settings().ReconnectInterval, 0), defaultReconnectInterval)}
	for _, u := range r.URLs {
		if d.tlsServerName == "" && net.ParseIP(u.Hostname()) == nil {
			d.tlsServerName = u.Hostname()
		}
	}
	if !r.NoRandomize {
		rand.Shuffle(len(d.urls), func(i, j int) { d.urls[i], d.urls[j] = d.urls[j], d.urls[i] })
	}
	d.nextRemote.Store(r)
	d.knownURLs.Store(&r.URLs)
	return d
}

// run dials until the manager stops or the remote is removed.
func (d *dialer) run() {
	d.manager.KeepConnected(d, func() link.FailureLogPolicy { return d.manager.settings().FailureLog })
}

// Connect makes one connection to the hub and serves it until it ends. The link package's reconnect loop calls it.
func (d *dialer) Connect() error {
	if d.nextRemote.Load() == nil {
		return link.ErrUnwanted
	}
	d.retryAfter = 0
	c, err := d.connect()
	if err != nil {
		return err
	}
	d.quickAttempts = 0
	d.retryAfter = c.retryAfter
	if d.retryAfter > 0 {
		// The connection ended with an error that an administrator has to fix. The hub was reachable, so leave the
		// count of failed attempts unchanged.
		return link.ErrNotCounted
	}
	// A connection that ends soon after it began earns no quick attempts, so that a failing hub is not flooded.
	if len(d.urls) > 1 && (c.isMoving.Load() || time.Since(c.conn.StartTime()) > d.pause) {
		d.quickAttempts = len(d.urls)
	}
	return nil
}

// ReportFailure logs that a hub could not be reached.
func (d *dialer) ReportFailure(failures int, err error) {
	link.LogDialFailure(d.manager.deps.Broker.Log(), fmt.Sprintf("as leafnode to remote server %q", d.currentURL.Host), failures, err)
}

// NextAttempt returns the pause before the next attempt to dial the hub. A dialer never gives up, so again is always
// true.
func (d *dialer) NextAttempt(failures int) (pause time.Duration, again bool) {
	switch {
	case d.retryAfter > 0:
		return d.retryAfter, true
	case d.isRedialDue.Swap(false), d.preferredAddress.Load() != nil:
		return 0, true
	case failures == 0 && d.resumeClients.Load() != nil && d.conn.Load().isMoving.Load():
		return 0, true
	case d.quickAttempts > 0:
		d.quickAttempts--
		return min(quickPause, d.pause), true
	case failures > 0:
		return d.pause + rand.N(d.pause), true
	}
	return d.pause, true
}

// nextURL returns the address to dial in the next attempt. [L-21]
func (d *dialer) nextURL() *url.URL {
	if d.currentURL != nil && len(d.urls) > 1 && d.currentURL == d.urls[0] {
		d.urls = append(d.urls[1:], d.currentURL)
	}
	if a := d.preferredAddress.Swap(nil); a != nil {
		i := max(indexOfAddress(d.urls, *a), 0)
		d.urls = slices.Concat(d.urls[i:], d.urls[:i])
	}
	d.currentURL = d.urls[0]
	return d.currentURL
}

// addDiscoveredURLs adds the addresses in a hub's INFO to the list of addresses to try, ahead of the configured
// addresses.
func (d *dialer) addDiscoveredURLs(info *protocol.Info) {
	if d.remote.IgnoreDiscovered {
		return
	}
	scheme := "nats-leaf"
	path := ""
	addrs := info.LeafURLs
	if known := d.remote.URLs[0]; isWebSocketURL(known) {
		scheme = known.Scheme
		path = known.Path
		addrs = info.WSConnectURLs
	}
	var urls []*url.URL
	for _, a := range addrs {
		if indexOfAddress(d.remote.URLs, a) < 0 {
			urls = append(urls, &url.URL{Scheme: scheme, Path: path, Host: a})
		}
	}
	d.urls = append(urls, d.remote.URLs...)
	d.knownURLs.Store(new(slices.Clone(d.urls)))
}

func indexOfAddress(urls []*url.URL, a string) int {
	return slices.IndexFunc(urls, func(u *url.URL) bool { return hostPort(u) == a })
}

// hostPort returns the host:port of u. If u has no port, it uses the default port for u's scheme.
func hostPort(u *url.URL) string {
	port := defaultPort
	switch u.Scheme {
	case "ws":
		port = 80
	case "wss":
		port = 443
	}
	host, port, err := netx.SplitHostPort(u.Host, port)
	if err != nil {
		return u.Host
	}
	return netx.JoinHostPort(host, port)
}

// connect makes one connection and serves it until it ends. It returns an error if no connection could be
// established.
func (d *dialer) connect() (_ *Conn, err error) {
	d.remote = d.nextRemote.Load()
	if d.remote == nil {
		return nil, link.ErrUnwanted
	}
	u := d.nextURL()
	acc, err := d.manager.deps.Account(d.remote.Account)
	if err != nil {
		err = fmt.Errorf("local account %q: %w", d.remote.Account, err)
		d.failure.Store(link.NewAccountFailure(err).Following(d.failure.Load()))
		return nil, err
	}
	nc, err := d.dial(d.manager.Context(), u)
	if err != nil {
		d.failure.Store(link.NewDialFailure(err).Following(d.failure.Load()))
		return nil, err
	}
	c := d.manager.newConn(nc, d.remote)
	c.requests = &openRequests{conn: c, seed: maphash.MakeSeed(), slotByReply: make(map[uint64]int)}
	defer func() {
		if err != nil {
			c.conn.SetCloseDetail(err.Error())
		}
		d.failure.Store(link.NewCloseFailure(c.conn, c.registered).Following(d.failure.Load()))
	}()
	c.dialer, c.account = d, acc
	c.conn.SetLinkObserver(c.requests)
	ended := make(chan struct{})
	defer close(ended)
	d.connEnded.Store(&ended)
	d.conn.Store(c)
	if d.nextRemote.Load() == nil {
		c.conn.Close(protocol.ClientClosed)
	}
	info, tc, err := d.awaitInfo(nc, u)
	if err != nil {
		reason := protocol.WrongPort
		if errors.Is(err, errTLSHandshake) {
			reason = protocol.TLSHandshakeFailure
		}
		c.conn.AbortHandshake(reason)
		return nil, err
	}
	info, tc, err = c.negotiateWithHub(info, tc)
	if err != nil {
		reason := protocol.ReadError
		if violation, ok := errors.AsType[*protocol.Error](err); ok {
			reason = violation.Reason
		}
		c.conn.AbortHandshake(reason)
		return nil, err
	}
	if tc != nc {
		c.conn.SetTransport(tc)
	}
	if !d.manager.deps.Trust.KeepIfTrusted(c.conn) {
		c.conn.AbortHandshake(protocol.TLSHandshakeFailure)
		return nil, errHubUntrusted
	}
	d.addDiscoveredURLs(info)
	if err := c.sendConnect(info, u); err != nil {
		c.conn.AbortHandshake(protocol.AuthenticationFailure)
		return nil, err
	}
	done := make(chan struct{})
	defer close(done)
	failover := d.newFailover(c, info.ServerID)
	d.manager.deps.Broker.Go("leafnode failover", func() { failover.RunProbeLoop(done) })
	c.conn.Serve()
	c.requests.answerAll()
	return c, nil
}

// negotiateWithHub negotiates compression with the hub and returns the INFO and the connection to use from then on.
// If compression is enabled, the hub sends its INFO again, compressed. [leafnode.md 3]
func (c *Conn) negotiateWithHub(info *protocol.Info, nc net.Conn) (*protocol.Info, net.Conn, error) {
	s, r := c.remote.Compression, c.remote
	if netx.IsWebSocket(nc) {
		c.compressionMode = link.Off // [leafnode.md 4]
		return info, nc, nil
	}
	var err error
	c.compressionMode, err = s.Negotiate(info.Compression)
	if err != nil || !link.IsCompressedMode(c.compressionMode) {
		return info, nc, err
	}
	own := c.manager.info()
	own.ClientID, own.Compression = c.conn.ID(), c.compressionMode
	if err := writeAll(nc, own.Marshal(), orDefault(c.manager.settings().WriteDeadline, defaultAuthTimeout)); err != nil {
		return nil, nil, err
	}
	nc = c.startCompression(nc, s)
	info, err = link.ReadInfo(nc, orDefault(r.FirstInfoTimeout, defaultFirstInfoTimeout))
	return info, nc, err
}

// errTLSHandshake marks the errors of the TLS handshake.
var errTLSHandshake = errors.New("tls handshake")

// errHubUntrusted is returned if a reload during the handshake has made the hub's certificate untrusted.
var errHubUntrusted = errors.New("the hub's certificate is no longer trusted")

// awaitInfo reads the hub's first INFO. It also performs the TLS handshake and the WebSocket upgrade if they are
// needed, and returns the resulting connection.
func (d *dialer) awaitInfo(nc net.Conn, u *url.URL) (*protocol.Info, net.Conn, error) {
	r := d.remote
	var err error
	secured := r.HandshakeFirst || u.Scheme == "wss" || (u.Scheme == "ws" && r.TLS != nil)
	if secured {
		nc, err = d.handshakeTLS(nc, u)
		if err != nil {
			return nil, nil, err
		}
	}
	if isWebSocketURL(u) {
		nc, err = d.upgradeToWebSocket(nc, u)
		if err != nil {
			return nil, nil, fmt.Errorf("websocket: %w", err)
		}
	}
	info, err := link.ReadInfo(nc, orDefault(r.FirstInfoTimeout, defaultFirstInfoTimeout))
	if err != nil {
		return nil, nil, err
	}
	// A hub with no_advertise may send no addresses, and an old one no info_on_connect. A client port sends neither.
	// [leafnode.md 2.1]
	isHub := info.InfoOnConnect || len(info.LeafURLs) > 0
	if info.ClientID == 0 || !isHub {
		return nil, nil, link.ErrWrongPort
	}
	needsTLS := info.TLSRequired || r.TLS != nil || u.Scheme == "tls"
	if needsTLS && !secured && !isWebSocketURL(u) {
		nc, err = d.handshakeTLS(nc, u)
		if err != nil {
			return nil, nil, err
		}
	}
	return info, nc, nil
}

// handshakeTLS performs the client side of the TLS handshake on nc.
func (d *dialer) handshakeTLS(nc net.Conn, u *url.URL) (net.Conn, error) {
	cfg := &tls.Config{MinVersion: tls.VersionTLS12}
	if d.remote.TLS != nil {
		cfg = d.remote.TLS.Clone()
	}
	if cfg.ServerName == "" {
		cfg.ServerName = u.Hostname()
		if net.ParseIP(cfg.ServerName) != nil && d.tlsServerName != "" {
			cfg.ServerName = d.tlsServerName
		}
	}
	tc := netx.TLSClient(nc, cfg)
	if err := netx.Handshake(tc, orDefault(d.remote.TLSTimeout, defaultTLSTimeout)); err != nil {
		return nil, fmt.Errorf("%w: %w", errTLSHandshake, err)
	}
	return tc, nil
}

// isWebSocketURL reports whether a hub is reached by WebSocket.
func isWebSocketURL(u *url.URL) bool { return u.Scheme == "ws" || u.Scheme == "wss" }

// upgradeToWebSocket performs the client side of the WebSocket handshake on nc. [L-29]
func (d *dialer) upgradeToWebSocket(nc net.Conn, u *url.URL) (net.Conn, error) {
	return websocket.Dial(nc, u, websocket.DialOptions{
		Compression: d.remote.WSCompression, NoMasking: d.remote.WSNoMasking,
		Timeout: orDefault(d.remote.FirstInfoTimeout, defaultFirstInfoTimeout), MaxMessage: d.manager.settings().MaxPending,
	})
}
