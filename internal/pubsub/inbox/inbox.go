// Package inbox receives the responses to the requests that a server itself sends in an account.
package inbox

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"strings"
	"sync"

	"github.com/midge-nats/midge/internal/core"
)

// tokenLength is the length of the random token that tells one request from the others.
const tokenLength = 8

// ErrClosed means that the inbox was closed while a request waited.
var ErrClosed = errors.New("the inbox is closed")

// Config describes an inbox.
type Config struct {
	Account *core.Account
	Prefix  string // of the reply subjects, which have one more token; it ends in a dot
	// Receive, if not nil, gets the responses on tokens that the caller has chosen, and those that come too late. It
	// owns body. It runs on the responder's goroutine and must return quickly; its result is that of a core.MsgHandler.
	Receive func(token string, body []byte) bool
	// IgnoresEmpty keeps AwaitFirst waiting after a response without a payload.
	IgnoresEmpty bool
}

// Inbox is one subscription for the responses to many requests. It is safe for concurrent use.
type Inbox struct {
	// Immutable after construction.
	config Config
	sub    *core.Subscription
	closed chan struct{}

	closeOnce sync.Once

	// Guarded by mu.
	mu       sync.Mutex
	expected map[string]func(body []byte) bool // by token
}

// Open subscribes to the reply subjects. The caller must close the inbox.
func Open(c Config) (*Inbox, error) {
	in := &Inbox{config: c, closed: make(chan struct{}), expected: make(map[string]func([]byte) bool)}
	sub, err := c.Account.AddHandler(c.Prefix+"*", "", in.dispatch)
	if err != nil {
		return nil, err
	}
	in.sub = sub
	return in, nil
}

// Subject returns the reply subject for a token. Its responses go to Config.Receive.
func (in *Inbox) Subject(token string) []byte { return []byte(in.config.Prefix + token) }

// Expect returns a new reply subject, and passes its responses to receive until forget is called. The rules of
// Config.Receive apply.
func (in *Inbox) Expect(receive func(body []byte) bool) (reply []byte, forget func()) {
	token := rand.Text()[:tokenLength]
	in.mu.Lock()
	defer in.mu.Unlock()
	in.expected[token] = receive
	return in.Subject(token), func() {
		in.mu.Lock()
		defer in.mu.Unlock()
		delete(in.expected, token)
	}
}

// AwaitFirst calls send with a new reply subject, and returns the payload of the first response. Its error is that of
// send or of ctx, or ErrClosed.
func (in *Inbox) AwaitFirst(ctx context.Context, send func(reply []byte) error) ([]byte, error) {
	first := make(chan []byte, 1)
	reply, forget := in.Expect(func(body []byte) bool {
		if len(body) == 0 && in.config.IgnoresEmpty {
			return true
		}
		select {
		case first <- body:
		default:
		}
		return true
	})
	defer forget()
	if err := send(reply); err != nil {
		return nil, err
	}
	select {
	case body := <-first:
		return body, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-in.closed:
		return nil, ErrClosed
	}
}

// Close removes the subscription, and ends the calls of AwaitFirst. Responses that are on their way may still be
// received.
func (in *Inbox) Close() {
	in.closeOnce.Do(func() {
		close(in.closed)
		in.config.Account.RemoveHandler(in.sub)
	})
}

func (in *Inbox) dispatch(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
	token := strings.TrimPrefix(string(m.Subject), in.config.Prefix)
	in.mu.Lock()
	receive := in.expected[token]
	in.mu.Unlock()
	switch {
	case receive != nil:
		return receive(bytes.Clone(m.Payload()))
	case in.config.Receive != nil:
		return in.config.Receive(token, bytes.Clone(m.Payload()))
	}
	return true // nobody waits for it any more, which is no drop
}
