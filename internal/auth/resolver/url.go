package resolver

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/jwt/v2"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/base/redact"
)

// DefaultURLTimeout is the default timeout of a URL resolver's request. With TLS on a new connection, a request takes
// up to four round trips.
const DefaultURLTimeout = 5 * time.Second

// URL is a resolver that fetches tokens from a web server. The URL of a token is the base URL followed by the
// account's public key.
type URL struct {
	base    string
	timeout time.Duration
	client  atomic.Pointer[http.Client]
}

// NewURL returns a URL resolver whose requests have the given timeout, apart from the lookup of the host name. If the
// TLS configuration is nil, the system's root certificates are used.
func NewURL(base string, timeout time.Duration, tls *tls.Config) *URL {
	if !strings.HasSuffix(base, "/") {
		base += "/"
	}
	u := &URL{base: base, timeout: timeout}
	u.SetTLS(tls)
	return u
}

// SetTLS replaces the TLS configuration for later requests.
func (u *URL) SetTLS(tls *tls.Config) {
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: tls, MaxIdleConnsPerHost: 4, IdleConnTimeout: 30 * time.Second}
	if old := u.client.Swap(&http.Client{Transport: transport}); old != nil {
		old.CloseIdleConnections()
	}
}

// CheckReachable checks the web server by requesting the base URL without an account key. It returns an error unless
// that request succeeds.
func (u *URL) CheckReachable() error {
	_, err := u.get("")
	return err
}

// Load fetches an account's token.
func (u *URL) Load(id string) (string, error) { return u.get(id) }

// Save does nothing, because the resolver cannot update the web server. A pushed token still applies for as long as
// the account is in use.
func (u *URL) Save(string, string) error { return nil }

// Close closes the idle HTTP connections.
func (u *URL) Close() { u.client.Load().CloseIdleConnections() }

// get fetches the token of the account with the given public key. Its errors do not show the credentials in the URL.
func (u *URL) get(id string) (token string, err error) {
	where := redact.URL(u.base + id)
	ctx, cancel := netx.WithRequestTimeout(context.Background(), u.timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u.base+id, nil)
	if err != nil {
		return "", fmt.Errorf("could not fetch <%q>: not a valid URL", where)
	}
	resp, err := u.client.Load().Do(req)
	if e, ok := errors.AsType[*url.Error](err); ok {
		e.URL = where
	}
	if err != nil {
		return "", fmt.Errorf("could not fetch <%q>: %w", where, err)
	}
	defer func() {
		if e := resp.Body.Close(); e != nil && err == nil {
			err = fmt.Errorf("could not fetch <%q>: %w", where, e)
		}
	}()
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("could not fetch <%q>: %s", where, resp.Status)
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, jwt.MaxTokenSize+1))
	if err != nil {
		return "", fmt.Errorf("could not fetch <%q>: %w", where, err)
	}
	if len(body) > jwt.MaxTokenSize {
		return "", fmt.Errorf("could not fetch <%q>: longer than %d bytes", where, jwt.MaxTokenSize)
	}
	return strings.TrimSpace(string(body)), nil
}
