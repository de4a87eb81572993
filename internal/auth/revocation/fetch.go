package revocation

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"golang.org/x/crypto/ocsp"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/base/netx"
)

// The limits that apply to a request to OCSP responders. [V-6]
const (
	maxResponseBytes = 64 << 10
	maxHeaderBytes   = 16 << 10
	maxRedirects     = 3
	maxResponders    = 8
)

// errUnreachable is wrapped by the error for a request that met an outage: it got no OCSP response at all, or one in
// which the responder says that it is out of service. The error for an invalid response does not wrap it.
var errUnreachable = errors.New("exhausted OCSP responders")

// newClient returns the HTTP client for requests to OCSP responders. It keeps no idle connections, because requests are
// rare.
func newClient() *http.Client {
	return &http.Client{
		Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true, MaxResponseHeaderBytes: maxHeaderBytes},
		CheckRedirect: func(next *http.Request, via []*http.Request) error {
			switch {
			case next.URL.Scheme != via[0].URL.Scheme:
				return fmt.Errorf("redirect to scheme %q", next.URL.Scheme)
			case len(via) > maxRedirects:
				return errors.New("too many redirects")
			}
			return nil
		},
	}
}

// httpResponderURLs returns the http and https URLs in the given list, up to maxResponders of them. [V-2]
func httpResponderURLs(list []string) (urls []string) {
	for _, text := range list {
		u, err := url.Parse(text)
		isHTTP := err == nil && (u.Scheme == "http" || u.Scheme == "https")
		if isHTTP && len(urls) < maxResponders {
			urls = append(urls, text)
		}
	}
	return urls
}

// statusQuery is a request for the status of one certificate.
type statusQuery struct {
	certWithIssuer
	urls    []string      // responder URLs; never empty
	timeout time.Duration // time limit for trying all the responders, apart from looking up their names
}

// fetchResult is the result of a request: a verified response or an error.
type fetchResult struct {
	response *response
	err      error
}

// fetchStatus tries the responders of q in order and returns the first verified response. It starts a request to the
// next responder when the current responder fails or has used up its share of the timeout. A late response from an
// earlier responder is still accepted.
func (m *Manager) fetchStatus(q statusQuery) (*response, error) {
	request, err := ocsp.CreateRequest(q.cert, q.issuer, nil)
	if err != nil {
		return nil, err
	}
	var requests group.Group
	defer requests.Wait()
	ctx, cancel := netx.WithRequestTimeout(m.ctx, q.timeout)
	defer cancel()
	outcomes := make(chan fetchResult, len(q.urls))
	for started, failed := 0, 0; failed < len(q.urls); {
		var shareUsed <-chan time.Time
		if started < len(q.urls) {
			responder := q.urls[started]
			requests.Go("request", func() { outcomes <- m.queryResponder(ctx, responder, request, q.certWithIssuer) })
			started++
			shareUsed = time.After(q.timeout / time.Duration(len(q.urls)))
		}
		select {
		case <-shareUsed:
		case o := <-outcomes:
			if o.err == nil {
				return o.response, nil
			}
			failed++
			// If one responder is unreachable and another sends an invalid response, report the invalid response.
			if err == nil || errors.Is(err, errUnreachable) {
				err = o.err
			}
		}
	}
	return nil, err
}

// queryResponder sends a request to one responder and verifies the response. It tries GET first, which HTTP caches can
// serve, and falls back to POST if the responder does not understand the GET request. [RFC 6960 A.1]
func (m *Manager) queryResponder(ctx context.Context, responder string, request []byte, c certWithIssuer) fetchResult {
	encoded := url.QueryEscape(base64.StdEncoding.EncodeToString(request))
	status, body, err := m.doHTTPRequest(ctx, http.MethodGet, strings.TrimSuffix(responder, "/")+"/"+encoded, nil)
	refused := status/100 == 4 && status != http.StatusTooManyRequests
	if refused || status == http.StatusNotImplemented || bytes.Equal(body, ocsp.MalformedRequestErrorResponse) {
		_, body, err = m.doHTTPRequest(ctx, http.MethodPost, responder, request)
	}
	if err != nil {
		return fetchResult{err: fmt.Errorf("%w: %w", errUnreachable, err)}
	}
	if len(body) > maxResponseBytes {
		return fetchResult{err: fmt.Errorf("the OCSP response is larger than %d bytes", maxResponseBytes)}
	}
	r, err := c.verify(body)
	if isOutage(err) {
		err = fmt.Errorf("%w: %w", errUnreachable, err)
	}
	return fetchResult{r, err}
}

// isOutage reports whether err is a responder's statement that it cannot answer at present. Its other errors say that
// it will not answer this request, which waiting does not change. [RFC 6960 2.3]
func isOutage(err error) bool {
	e, ok := errors.AsType[ocsp.ResponseError](err)
	return ok && (e.Status == ocsp.TryLater || e.Status == ocsp.InternalError)
}

// doHTTPRequest makes one HTTP request. It reads at most maxResponseBytes+1 bytes of the body, so that the caller can
// detect a response that is too large.
func (m *Manager) doHTTPRequest(ctx context.Context, method, target string, request []byte) (status int, body []byte, err error) {
	req, err := http.NewRequestWithContext(ctx, method, target, bytes.NewReader(request))
	if err != nil {
		return 0, nil, withoutURL(err)
	}
	if request != nil {
		req.Header.Set("Content-Type", "application/ocsp-request")
	}
	resp, err := m.client.Do(req)
	if err != nil {
		return 0, nil, fmt.Errorf("%s: %w", req.URL.Host, withoutURL(err))
	}
	defer func() { _ = resp.Body.Close() }() // a close error does not matter after reading
	if resp.StatusCode != http.StatusOK {
		return resp.StatusCode, nil, fmt.Errorf("bad OCSP responder http status: [%d]", resp.StatusCode)
	}
	body, err = io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes+1))
	// Clone the body to drop its spare capacity, because the cache retains the slice.
	return resp.StatusCode, bytes.Clone(body), err
}

// withoutURL strips the URL from an error, because a configured responder URL may contain a secret.
func withoutURL(err error) error {
	if e, ok := errors.AsType[*url.Error](err); ok {
		return e.Err
	}
	return err
}
