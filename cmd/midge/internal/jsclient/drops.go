package jsclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

// ErrNoDropHistory means that the user's server does not know the request for drops.
var ErrNoDropHistory = errors.New("the server keeps no history of drops: it is a nats-server")

// FindDrops returns the records of the user's account that match q, from all servers. The user's own server gathers
// them, so the request has no domain or import prefix. [I-23]
func (c *Client) FindDrops(ctx context.Context, q drops.Query) (*drops.Answer, error) {
	var resp struct {
		api.Response
		drops.Answer
	}
	id := q.ID
	q.ID = drops.ShortID(id)
	err := c.askOwnServer(ctx, drops.FindRequest, drops.FindResponseType, q, &resp)
	switch {
	case errors.Is(err, errNotServed):
		return nil, ErrNoDropHistory
	case err != nil:
		return nil, fmt.Errorf("search the dropped messages: %w", err)
	}
	for i := range resp.Drops {
		resp.Drops[i].ID = cmp.Or(id, resp.Drops[i].ID)
	}
	return &resp.Answer, nil
}

var errNotServed = errors.New("the user's server does not know the request")

// askOwnServer sends one of the requests that the user's own server answers. It fails with errNotServed unless the
// response has the given type.
func (c *Client) askOwnServer(ctx context.Context, name, responseType string, q any, resp Response) error {
	err := c.requestUnlessIgnored(ctx, api.Prefix+name, q, resp)
	// The server also answers under a domain's prefix, for users who may use no other.
	if prefixed := c.Subject(name); errors.Is(err, nats.ErrPermissionViolation) && subject.Matches(prefixed, "$JS.*.API.>") {
		err = c.requestUnlessIgnored(ctx, prefixed, q, resp)
	}
	_, isRefused := errors.AsType[*api.Error](err)
	if errors.Is(err, nats.ErrNoResponders) || ((isRefused || err == nil) && resp.Head().Type != responseType) {
		return errNotServed
	}
	return err
}

// requestUnlessIgnored is like c.RequestSubject. It fails with errNotServed long before a server that ignores the
// request lets it time out.
func (c *Client) requestUnlessIgnored(ctx context.Context, subj string, q any, resp Response) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer time.AfterFunc(searchCheckDelay, func() {
		if ignoresRequests(c.Conn(), subj) {
			cancel(errNotServed)
		}
	}).Stop()
	return c.RequestSubject(ctx, subj, q, resp)
}

// ignoresRequests reports whether the user's server is known not to serve subj. One that does refuses a malformed
// request before it reads the next PING.
func ignoresRequests(nc *nats.Conn, subj string) bool {
	sub, err := nc.SubscribeSync(nc.NewInbox() + ".probe")
	if err != nil {
		return false
	}
	defer func() { _ = sub.Unsubscribe() }() // it fails only if the subscription has ended
	if nc.PublishRequest(subj, sub.Subject, []byte("[")) != nil || nc.Flush() != nil {
		return false
	}
	n, _, err := sub.Pending()
	return err == nil && n == 0 && !errors.Is(nc.LastError(), nats.ErrMaxSubscriptionsExceeded)
}
