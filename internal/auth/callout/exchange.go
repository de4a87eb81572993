package callout

import (
	"context"
	"crypto/rand"
	"errors"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/inbox"
	"github.com/midge-nats/midge/internal/pubsub/reserved"
)

// retryInterval is the time between the attempts to find a service for a request that nobody has taken.
const retryInterval = 100 * time.Millisecond

// errNoService is returned when no authorization service has subscribed to the request subject within the timeout.
var errNoService = errors.New("no authorization service listens")

// exchange carries requests to authorization services, and their responses back. It is safe for concurrent use.
type exchange struct {
	// Immutable after construction.
	broker      *core.Broker
	inboxPrefix string // prefix of reply subjects
	context     context.Context
	cancel      context.CancelFunc

	// Guarded by mu.
	mu      sync.Mutex
	inboxes map[*core.Account]*inbox.Inbox
}

func newExchange(b *core.Broker) *exchange {
	k := &exchange{broker: b, inboxPrefix: reserved.LoginInboxPrefix + rand.Text()[:7] + ".", inboxes: make(map[*core.Account]*inbox.Inbox)}
	k.context, k.cancel = context.WithCancel(context.Background())
	return k
}

// stop cancels all requests that are waiting for a response.
func (k *exchange) stop() {
	k.cancel()
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, in := range k.inboxes {
		in.Close()
	}
	clear(k.inboxes)
}

// sendAndAwaitResponse publishes a request and waits for the response. It runs on the read loop of the connection that
// logs in, so max_connections limits the number of waiting clients.
func (k *exchange) sendAndAwaitResponse(acc *core.Account, header, payload []byte, timeout time.Duration) ([]byte, error) {
	in, err := k.ensureInbox(acc)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(k.context, timeout)
	defer cancel()
	response, err := in.AwaitFirst(ctx, func(reply []byte) error { return k.sendUntilTaken(ctx, acc, reply, header, payload) })
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return nil, errors.New("no response in time")
	case errors.Is(err, context.Canceled), errors.Is(err, inbox.ErrClosed):
		return nil, errors.New("server is shutting down")
	}
	return response, err
}

// sendUntilTaken publishes a request until a service, or a server with a service, takes it. A missing service is no
// reason to refuse the login at once: it may be restarting, and clients stop reconnecting after two refusals.
func (k *exchange) sendUntilTaken(ctx context.Context, acc *core.Account, reply, header, payload []byte) error {
	for !k.send(acc, reply, header, payload) {
		select {
		case <-time.After(retryInterval):
		case <-ctx.Done():
			if errors.Is(ctx.Err(), context.DeadlineExceeded) {
				return errNoService
			}
			return ctx.Err()
		}
	}
	return nil
}

func (k *exchange) send(acc *core.Account, reply, header, payload []byte) (isTaken bool) {
	p := k.broker.BorrowPublisher()
	defer k.broker.ReturnPublisher(p)
	return p.PublishInternalWithIntent(core.IntentServer, acc, []byte(reserved.LoginSubject), reply, header, payload)
}

// ensureInbox returns the inbox in acc, which it opens if necessary.
func (k *exchange) ensureInbox(acc *core.Account) (*inbox.Inbox, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if in := k.inboxes[acc]; in != nil {
		return in, nil
	}
	if k.context.Err() != nil {
		return nil, k.context.Err()
	}
	in, err := inbox.Open(inbox.Config{Account: acc, Prefix: k.inboxPrefix})
	if err != nil {
		return nil, err
	}
	k.inboxes[acc] = in
	return in, nil
}
