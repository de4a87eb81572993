package jsclient

import (
	"context"
	"errors"
	"fmt"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/jetstream/api"
)

// ErrNoFlows means that the user's server does not know the request for flows.
var ErrNoFlows = errors.New("the server counts no flows: it is a nats-server, or a midge before 0.7.0; connect to another")

// Flows returns the sum of the flows that the user may see, from all servers.
func (c *Client) Flows(ctx context.Context, q flows.Query) (*flows.Report, error) {
	var resp struct {
		api.Response
		flows.Report
	}
	err := c.askOwnServer(ctx, flows.Request, flows.ResponseType, q, &resp)
	switch {
	case errors.Is(err, errNotServed):
		return nil, ErrNoFlows
	case err != nil:
		return nil, fmt.Errorf("ask for the flows: %w", err)
	}
	return &resp.Report, nil
}
