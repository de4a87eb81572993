package callout

import (
	"context"
	"crypto/rand"
	"errors"
	"sync"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/internal/inbox"
)

// errNoService is returned when no authorization service is subscribed to the request subject.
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
	k := &exchange{broker: b, inboxPrefix: "$SYS._INBOX." + rand.Text()[:8] + ".", inboxes: make(map[*core.Account]*inbox.Inbox)}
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

// sendAndAwaitResponse publishes a request and waits for the response.
func (k *exchange) sendAndAwaitResponse(acc *core.Account, header, payload []byte, timeout time.Duration) ([]byte, error) {
	in, err := k.ensureInbox(acc)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(k.context, timeout)
	defer cancel()
	response, err := in.AwaitFirst(ctx, func(reply []byte) error {
		p := k.broker.NewPublisher(core.KindSystem)
		defer p.EndBatch()
		if !p.PublishInternalWithIntent(core.IntentServer, acc, []byte(auth.CalloutSubject), reply, header, payload) {
			return errNoService
		}
		return nil
	})
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return nil, errors.New("no response in time")
	case errors.Is(err, context.Canceled), errors.Is(err, inbox.ErrClosed):
		return nil, errors.New("server is shutting down")
	}
	return response, err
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
