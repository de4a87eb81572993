package leafnode

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/midge-nats/midge/internal/base/netx"
)

// Proxy is an HTTP proxy between this server and a hub. Immutable.
type Proxy struct {
	Address  string // host:port
	Username string // empty for a proxy without authentication
	Password string
	Timeout  time.Duration // time limit for the proxy's response

	TLS        *tls.Config // for the connection to the proxy itself; nil for none
	TLSTimeout time.Duration
}

// maxProxyResponse is the maximum size, in bytes, of the status line and headers of a proxy's response.
const maxProxyResponse = 32 << 10

// dial opens a connection to the hub at u, through the remote's proxy if it has one. ctx can cut the lookup of
// the host name short.
func (d *dialer) dial(ctx context.Context, u *url.URL) (net.Conn, error) {
	network := d.manager.settings().Network
	limit := orDefault(d.remote.DialTimeout, defaultDialTimeout)
	p := d.remote.Proxy
	to := hostPort(u)
	if p != nil {
		to = p.Address
	}
	host, port, err := netx.SplitHostPort(to, defaultPort)
	if err != nil {
		return nil, err
	}
	nc, err := d.netDialer.Dial(ctx, network, host, port, limit)
	if p == nil {
		return nc, err
	}
	if err != nil {
		return nil, fmt.Errorf("proxy: %w", err)
	}
	tunnel, err := p.secure(ctx, nc)
	if err == nil {
		err = p.connect(tunnel, hostPort(u))
	}
	if err != nil {
		_ = nc.Close() // a handshake that has timed out has closed it
		return nil, fmt.Errorf("proxy %s: %w", p.Address, err)
	}
	return tunnel, nil
}

// secure does the TLS handshake with the proxy, if it needs one.
func (p *Proxy) secure(ctx context.Context, nc net.Conn) (net.Conn, error) {
	if p.TLS == nil {
		return nc, nil
	}
	ctx, cancel := context.WithTimeout(ctx, orDefault(p.TLSTimeout, defaultTLSTimeout))
	defer cancel()
	tc := tls.Client(nc, p.TLS)
	return secureTunnel{tc, nc}, tc.HandshakeContext(ctx)
}

// secureTunnel hides the type of a TLS connection to a proxy, which says nothing about the hub's certificate.
type secureTunnel struct {
	net.Conn
	socket net.Conn
}

// Close does not send the alert of TLS, which could block for seconds.
func (t secureTunnel) Close() error { return t.socket.Close() }

// connect asks the proxy for a tunnel to a hub. [RFC 9110 9.3.6]
func (p *Proxy) connect(nc net.Conn, hub string) error {
	if err := nc.SetDeadline(time.Now().Add(orDefault(p.Timeout, defaultProxyTimeout))); err != nil {
		return err
	}
	req := &http.Request{Method: http.MethodConnect, URL: &url.URL{Opaque: hub}, Host: hub, Header: make(http.Header)}
	if p.Username != "" {
		req.Header.Set("Proxy-Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(p.Username+":"+p.Password)))
	}
	if err := req.Write(nc); err != nil {
		return err
	}
	resp, err := http.ReadResponse(bufio.NewReader(io.LimitReader(oneByteReader{nc}, maxProxyResponse)), req)
	switch {
	case err != nil:
		return err
	case resp.StatusCode/100 != 2:
		return fmt.Errorf("refused: %s", resp.Status)
	}
	return nc.SetDeadline(time.Time{})
}

// oneByteReader is a reader that keeps a bufio.Reader from reading ahead. The bytes that follow a proxy's response come
// from the hub, and must stay unread.
type oneByteReader struct{ io.Reader }

// Read reads at most one byte.
func (r oneByteReader) Read(b []byte) (int, error) { return r.Reader.Read(b[:min(len(b), 1)]) }
