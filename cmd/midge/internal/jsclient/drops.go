package jsclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/investigate/drops"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
)

// ErrNoDropHistory means that the user's server does not know the request for drops.
var ErrNoDropHistory = errors.New("the server keeps no history of drops: it is a nats-server or an earlier midge")

// FindDrops returns the records of the user's account that match q, from all servers. The user's own server gathers
// them, so the request has no domain or import prefix. [I-23]
func (c *Client) FindDrops(ctx context.Context, q drops.Query) (*drops.Answer, error) {
	var resp struct {
		api.Response
		drops.Answer
	}
	id := q.ID
	q.ID = drops.ShortID(id)
	err := c.requestDrops(ctx, api.Prefix+drops.FindRequest, q, &resp)
	// The server also answers under a domain's prefix, for users who may use no other.
	if prefixed := c.Subject(drops.FindRequest); errors.Is(err, nats.ErrPermissionViolation) && subject.Matches(prefixed, "$JS.*.API.>") {
		err = c.requestDrops(ctx, prefixed, q, &resp)
	}
	_, isRefused := errors.AsType[*api.Error](err)
	switch {
	case errors.Is(err, nats.ErrNoResponders), errors.Is(err, ErrNoDropHistory),
		isRefused && resp.Type != drops.FindResponseType, err == nil && resp.Type != drops.FindResponseType:
		return nil, ErrNoDropHistory
	case err != nil:
		return nil, fmt.Errorf("search the dropped messages: %w", err)
	}
	for i := range resp.Drops {
		resp.Drops[i].ID = cmp.Or(id, resp.Drops[i].ID)
	}
	return &resp.Answer, nil
}

// requestDrops is like c.RequestSubject. It fails with ErrNoDropHistory long before a server that ignores the request
// lets it time out.
func (c *Client) requestDrops(ctx context.Context, subj string, q drops.Query, resp Response) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer time.AfterFunc(searchCheckDelay, func() {
		if ignoresDropRequests(c.Conn(), subj) {
			cancel(ErrNoDropHistory)
		}
	}).Stop()
	return c.RequestSubject(ctx, subj, q, resp)
}

// ignoresDropRequests reports whether the user's server is known not to serve subj. One that does refuses a malformed
// request before it reads the next PING.
func ignoresDropRequests(nc *nats.Conn, subj string) bool {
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
