// Package jsclient sends the JetStream API requests of midge's commands. Unlike the JetStream client of nats.go, it can
// send midge's own requests, and it reports a permission violation at once instead of as a timeout.
package jsclient

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/jetstream/api"
)

// maxPermitWait limits the first wait for a permit, because a link that denies the request may drop it silently.
const maxPermitWait = 2 * time.Second

// Response is a pointer to one of the response types of package api.
type Response interface{ Head() *api.Response }

// RedactableResponse is a Response that embeds api.Disclosure.
type RedactableResponse interface {
	Response
	IsRedacted() bool
}

// Client sends requests to one JetStream API. It is safe for concurrent use.
type Client struct {
	// Immutable after construction.
	nc      *nats.Conn
	prefix  string // ends in a dot
	timeout time.Duration

	hasSeenUnsupported atomic.Bool // CheckSupport has returned ErrUnsupported

	mu       sync.Mutex
	calls    map[*call]struct{} // the requests that await a response
	noPermit map[string]error   // by stream, why it cannot be asked for a permit
}

// call is a request that awaits its response.
type call struct {
	subject string
	cancel  context.CancelCauseFunc
}

// New returns a client of the API under prefix, such as api.Prefix. It replaces the error handler of nc.
func New(nc *nats.Conn, prefix string, timeout time.Duration) *Client {
	c := &Client{nc: nc, prefix: prefix, timeout: timeout, calls: make(map[*call]struct{}), noPermit: make(map[string]error)}
	nc.SetErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { c.cancelDenied(err) })
	return c
}

// Conn returns the client's connection.
func (c *Client) Conn() *nats.Conn { return c.nc }

// Subject returns the subject of the request with the given name, such as "STREAM.NAMES".
func (c *Client) Subject(name string) string { return c.prefix + name }

// Request sends req to the API's subject with the given name, and decodes the response into resp. The error is an
// *api.Error, or wraps nats.ErrPermissionViolation, nats.ErrNoResponders or nats.ErrTimeout, unless the connection or
// the JSON is broken.
func (c *Client) Request(ctx context.Context, name string, req any, resp Response) error {
	return c.RequestSubject(ctx, c.Subject(name), req, resp)
}

// RequestSubject is like Request, but adds no prefix to the subject.
func (c *Client) RequestSubject(ctx context.Context, subject string, req any, resp Response) error {
	body, err := encode(req)
	if err != nil {
		return err
	}
	return c.send(ctx, &nats.Msg{Subject: subject, Data: body}, c.timeout, resp)
}

// RequestWithPermit is like Request, but first asks for a permit to see the subjects and headers of the stream's
// messages. If the user gets none, the response is redacted, and PermitError says why. [I-3]
func RequestWithPermit[T any, P interface {
	*T
	RedactableResponse
}](ctx context.Context, c *Client, stream, name string, req any) (P, error) {
	body, err := encode(req)
	if err != nil {
		return nil, err
	}
	// A permit is late on a busy server, and lost if the stream's leader changes, so a second try is worthwhile.
	for isLastTry, wait := false, maxPermitWait; ; isLastTry = true {
		nonce, resp := rand.Text(), P(new(T))
		permitErr := c.requestPermit(ctx, stream, api.PermitDigest(nonce, name, body), wait)
		began := time.Now()
		err := c.send(ctx, &nats.Msg{Subject: c.Subject(name), Header: nats.Header{api.PermitNonceHeader: {nonce}}, Data: body}, c.timeout, resp)
		if err != nil || !resp.IsRedacted() || c.PermitError(stream) != nil {
			return resp, err
		}
		if isLastTry {
			c.setPermitError(stream, permitErr) // the stream answers other requests, so this one has no way there
			return resp, nil
		}
		wait += 2 * time.Since(began)
	}
}

// PermitError returns the error with which the requests for a permit do not reach the stream, or nil.
func (c *Client) PermitError(stream string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.noPermit[stream]
}

// setPermitError ends the requests for the stream's permits, unless err is nil.
func (c *Client) setPermitError(stream string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.noPermit[stream] = cmp.Or(c.noPermit[stream], err)
}

// requestPermit returns nil if the request has reached the stream's server, whatever that has answered. It does not ask
// again after a permission violation, because the server logs each.
func (c *Client) requestPermit(ctx context.Context, stream, digest string, wait time.Duration) error {
	if err := c.PermitError(stream); err != nil {
		return err
	}
	m := &nats.Msg{Subject: c.Subject("STREAM.MSG.GET." + stream), Header: nats.Header{api.PermitDigestHeader: {digest}}}
	err := c.send(ctx, m, min(c.timeout, wait), new(api.MsgGetResponse))
	if _, hasArrived := errors.AsType[*api.Error](err); hasArrived {
		return nil
	}
	if errors.Is(err, nats.ErrPermissionViolation) {
		c.setPermitError(stream, err)
	}
	return err
}

// encode returns the body of a request, which is empty if req is nil.
func encode(req any) ([]byte, error) {
	if req == nil {
		return nil, nil
	}
	body, err := json.Marshal(req)
	if err != nil {
		return nil, fmt.Errorf("encode the request: %w", err)
	}
	return body, nil
}

// send sends a request, and decodes its response.
func (c *Client) send(ctx context.Context, m *nats.Msg, timeout time.Duration, resp Response) error {
	ctx, stop := context.WithTimeoutCause(ctx, timeout, nats.ErrTimeout)
	defer stop()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer c.register(&call{m.Subject, cancel})()
	reply, err := c.nc.RequestMsgWithContext(ctx, m)
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		return fmt.Errorf("request %s: %w", m.Subject, err)
	}
	if err := json.Unmarshal(reply.Data, resp); err != nil {
		return fmt.Errorf("response to %s: %w", m.Subject, err)
	}
	if err := resp.Head().Error; err != nil {
		return err
	}
	return nil
}

// register adds k to the calls that a permission violation can cancel, and returns the function that removes it.
func (c *Client) register(k *call) (remove func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.calls[k] = struct{}{}
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.calls, k)
	}
}

// cancelDenied cancels the calls that err denies. A denied subscription is that of the inbox, which all calls need.
func (c *Client) cancelDenied(err error) {
	if !errors.Is(err, nats.ErrPermissionViolation) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for k := range c.calls {
		if strings.Contains(err.Error(), "for Subscription") || c.isNamedIn(err.Error(), k.subject) {
			k.cancel(err)
		}
	}
}

// isNamedIn reports whether a permission violation is about a request. A server of the domain checks the permissions
// after it has replaced the domain's prefix. Only requests about streams and consumers are never sent in both forms.
func (c *Client) isNamedIn(violation, subject string) bool {
	name := strings.TrimPrefix(subject, c.prefix)
	mayBeMapped := strings.HasPrefix(name, "STREAM.") || strings.HasPrefix(name, "CONSUMER.")
	return strings.Contains(violation, strconv.Quote(subject)) || (mayBeMapped && strings.Contains(violation, strconv.Quote(api.Prefix+name)))
}
