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

	"github.com/midge-nats/midge/internal/base/redact"
)

// URL fetches tokens from a web server: the account's public key is appended to its base.
type URL struct {
	base    string
	timeout time.Duration
	client  atomic.Pointer[http.Client]
}

// NewURL returns a URL resolver. A request may take no longer than timeout. tls is nil for the system's roots.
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
	if old := u.client.Swap(&http.Client{Timeout: u.timeout, Transport: transport}); old != nil {
		old.CloseIdleConnections()
	}
}

// Reachable requests the base URL without an account, which must succeed too.
func (u *URL) Reachable() error {
	_, err := u.get("")
	return err
}

// Load fetches an account's token.
func (u *URL) Load(id string) (string, error) { return u.get(id) }

// Save does nothing. A pushed token applies while the account is in use; updating the web server is up to
// others.
func (u *URL) Save(string, string) error { return nil }

// Close ends idle connections.
func (u *URL) Close() { u.client.Load().CloseIdleConnections() }

// get fetches a path below the base URL. Its errors do not show the credentials in the URL.
func (u *URL) get(id string) (token string, err error) {
	where := redact.URL(u.base + id)
	req, err := http.NewRequestWithContext(context.Background(), http.MethodGet, u.base+id, nil)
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
