package server_test

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// proxy is an HTTP proxy for user "u" with the password "pw".
type proxy struct {
	*httptest.Server
	passed atomic.Int32 // connections that it let through
}

func newProxy(t *testing.T) *proxy {
	p := &proxy{}
	p.Server = httptest.NewServer(p)
	t.Cleanup(p.CloseClientConnections)
	t.Cleanup(p.Close)
	return p
}

func (p *proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	r.Header.Set("Authorization", r.Header.Get("Proxy-Authorization"))
	if user, password, _ := r.BasicAuth(); r.Method != http.MethodConnect || user != "u" || password != "pw" {
		w.WriteHeader(http.StatusProxyAuthRequired)
		return
	}
	hub, err := net.Dial("tcp", r.Host)
	if err != nil {
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	p.passed.Add(1)
	w.WriteHeader(http.StatusOK)
	nc, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		_ = hub.Close()
		return
	}
	go func() {
		_, _ = io.Copy(hub, buffered) // until either side ends
		_ = hub.Close()
	}()
	_, _ = io.Copy(nc, hub)
	_ = nc.Close()
}

// A hub can be reached by way of a proxy, directly and by WebSocket; who may not
// pass it is told why. [leafnode.md 4]
func TestProxy(t *testing.T) {
	t.Parallel()
	hub := harness.Start(t, hubConfig("HUB", "", `websocket { listen: "127.0.0.1:-1", no_tls: true }`))
	ch := harness.Connect(t, hub)
	for _, url := range []string{leafURL(hub, ""), hub.WebSocketURL()} {
		p := newProxy(t)
		remote := fmt.Sprintf("proxy: {url: %q, username: u, password: pw}", p.URL)
		cs := harness.Connect(t, harness.Start(t, spokeConfig("SPOKE", url, remote, "")))
		harness.AwaitDelivery(t, ch, cs, "down")
		harness.AwaitDelivery(t, cs, ch, "up")
		if n := p.passed.Load(); n != 1 {
			t.Errorf("%d connections to %s went by the proxy, want 1", n, url)
		}
	}
	stranger := harness.Start(t, spokeConfig("STRANGER", leafURL(hub, ""), fmt.Sprintf("proxy: {url: %q}", newProxy(t).URL), ""))
	harness.AwaitLog(t, stranger, "refused: 407 Proxy Authentication Required")
}

// The proxy's URL may hold the user and password. The username and password options take precedence over it.
func TestProxyCredentialsInURL(t *testing.T) {
	for inURL, options := range map[string]string{"u:pw": "", "u:wrong": "username: u, password: pw"} {
		hub, p := harness.StartEmbedded(t, hubConfig("HUB", "", "")), newProxy(t)
		remote := fmt.Sprintf(`proxy: {url: "http://%s@%s", %s}`, inURL, p.Listener.Addr(), options)
		spoke := harness.StartEmbedded(t, spokeConfig("SPOKE", leafURL(hub, ""), remote, ""))
		harness.AwaitDelivery(t, harness.Connect(t, hub), harness.Connect(t, spoke), "down")
		if p.passed.Load() == 0 {
			t.Errorf("%s: the connection did not go through the proxy", inURL)
		}
	}
}

// An https proxy has to have a trusted certificate. The hub's own TLS runs inside the tunnel.
func TestHTTPSProxy(t *testing.T) {
	t.Parallel()
	a := harness.NewAuthority(t)
	cert, err := tls.LoadX509KeyPair(a.Issue(t, "proxy", ""))
	if err != nil {
		t.Fatal(err)
	}
	p := &proxy{}
	p.Server = httptest.NewUnstartedServer(p)
	p.TLS = &tls.Config{Certificates: []tls.Certificate{cert}}
	p.StartTLS()
	t.Cleanup(p.Close)
	hub := harness.Start(t, hubConfig("HUB", tlsBlock(t, a, ""), `websocket { listen: "127.0.0.1:-1", no_tls: true }`))
	trust := fmt.Sprintf("tls { ca_file: %q }", a.File)
	through := func(more string) string {
		return fmt.Sprintf("proxy: {url: %q, username: u, password: pw, %s}", p.URL, more)
	}

	// On a busy machine the first attempt may time out, and by default the next ones are not logged.
	wary := harness.Start(t, spokeConfig("WARY", hub.WebSocketURL(), through(""), "connect_error_reports: 1"))
	harness.AwaitLog(t, wary, "certificate signed by unknown authority")
	if n := p.passed.Load(); n != 0 {
		t.Errorf("an untrusted proxy got the password %d times", n)
	}
	for url, more := range map[string]string{hub.WebSocketURL(): "", leafURL(hub, ""): trust} {
		spoke := harness.Start(t, spokeConfig("SPOKE", url, through(trust)+", "+more, ""))
		harness.AwaitDelivery(t, harness.Connect(t, spoke), harness.Connect(t, hub), "up")
		spoke.Stop(t)
	}
	if n := p.passed.Load(); n != 2 {
		t.Errorf("%d connections went by the proxy, want 2", n)
	}
}
