package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/cmd/midge/internal/jsclient"
	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

// errNoDropHistory means that the user's server does not know the request for drops.
var errNoDropHistory = errors.New("the server keeps no history of drops: it is a nats-server or an earlier midge")

// findDrops returns the records of the user's account that match q, from all servers. The user's own server gathers them, so
// the request has no domain or import prefix. [I-23]
func findDrops(ctx context.Context, c *jsclient.Client, q drops.Query) (*drops.Answer, error) {
	var resp struct {
		api.Response
		drops.Answer
	}
	err := c.RequestSubject(ctx, api.Prefix+drops.FindRequest, q, &resp)
	_, isRefused := errors.AsType[*api.Error](err)
	switch {
	case errors.Is(err, nats.ErrNoResponders), isRefused && resp.Type != drops.FindResponseType, err == nil && resp.Type != drops.FindResponseType:
		return nil, errNoDropHistory
	case err != nil:
		return nil, fmt.Errorf("search the dropped messages: %w", err)
	}
	return &resp.Answer, nil
}
