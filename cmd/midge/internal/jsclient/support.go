package jsclient

import (
	"context"
	"errors"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/jetstream/api"
)

// ErrUnsupported means that a stream's server would not respond to the requests of midge explain and midge find.
var ErrUnsupported = errors.New("its server is a nats-server")

// StreamInfo returns the info of a stream, with the members that only midge has.
func (c *Client) StreamInfo(ctx context.Context, stream string) (*api.StreamInfoResponse, error) {
	resp := new(api.StreamInfoResponse)
	m := &nats.Msg{Subject: c.Subject("STREAM.INFO." + stream), Header: nats.Header{api.ExtensionsHeader: {"true"}}}
	return resp, c.send(ctx, m, c.timeout, resp)
}

// CheckSupport returns ErrUnsupported if the stream's server does not serve the requests of midge explain and midge
// find. Such a request would only time out. Any other error is that of STREAM.INFO, and leaves the question open: the
// user may lack the permission for it, or the stream a leader. [I-13]
func (c *Client) CheckSupport(ctx context.Context, stream string) error {
	info, err := c.StreamInfo(ctx, stream)
	if err == nil && !info.Investigations {
		c.hasSeenUnsupported.Store(true)
		return ErrUnsupported
	}
	return err
}
