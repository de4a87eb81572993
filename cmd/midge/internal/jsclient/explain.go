package jsclient

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/jetstream/api"
)

// supportCheckDelay is how long a request may go unanswered before the client asks whether the server knows it. Most
// are answered sooner, and need neither the second request nor the permission for it.
const supportCheckDelay = 150 * time.Millisecond

// requestIfSupported is like Request for one of midge's own requests about a stream. It returns ErrUnsupported, or that
// the stream does not exist, long before such a request would time out.
func (c *Client) requestIfSupported(ctx context.Context, stream, name string, req any, resp Response) error {
	isFinal := func(err error) bool {
		return errors.Is(err, ErrUnsupported) || errors.Is(err, api.ErrStreamNotFound) || errors.Is(err, api.ErrNotEnabledForAccount)
	}
	if c.hasSeenUnsupported.Load() {
		if err := c.CheckSupport(ctx, stream); isFinal(err) {
			return err
		}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	check := time.AfterFunc(supportCheckDelay, func() {
		if err := c.CheckSupport(ctx, stream); isFinal(err) {
			cancel(err)
		}
	})
	defer check.Stop()
	err := c.Request(ctx, name, req, resp)
	if errors.Is(err, nats.ErrNoResponders) {
		if why := c.CheckSupport(ctx, stream); isFinal(why) {
			return why
		}
	}
	return err
}

// ExplainConsumer asks why a consumer is stuck. The error wraps ErrUnsupported if the server cannot say. [I-10]
func (c *Client) ExplainConsumer(ctx context.Context, stream, consumer string) (*api.ConsumerExplanation, error) {
	name, resp := "STREAM.EXPLAIN."+stream+"."+consumer, new(api.ConsumerExplainResponse)
	err := c.requestIfSupported(ctx, stream, name, nil, resp)
	// Asking for a permit is a permission violation for some users, so it is done only if there is something to show.
	if err == nil && resp.IsRedacted() {
		resp, err = RequestWithPermit[api.ConsumerExplainResponse](ctx, c, stream, name, nil)
	}
	if err != nil {
		return nil, err
	}
	if resp.ConsumerExplanation == nil {
		return nil, errors.New("the server's response is empty")
	}
	return resp.ConsumerExplanation, nil
}

// ExplainStream asks for all pages about a stream's consumers and sources, and joins them. The error wraps
// ErrUnsupported if the server cannot say. [I-11]
func (c *Client) ExplainStream(ctx context.Context, stream string) (*api.StreamExplainResponse, error) {
	name, all := "STREAM.EXPLAIN."+stream, new(api.StreamExplainResponse)
	needsSubjects := func(s api.ConsumerSummary) bool { return s.Redacted || s.Cause == api.CauseFilterMatchesNothing }
	needsFilters := func(s api.SourceSummary) bool { return s.Redacted }
	// The search for subjects is worth a second request on one page. After that, asking for the permit at once is
	// cheaper.
	usesPermit := false
	for q := (api.StreamExplainRequest{}); ; {
		page := new(api.StreamExplainResponse)
		var err error
		if !usesPermit {
			err = c.requestIfSupported(ctx, stream, name, q, page)
			usesPermit = err == nil &&
				(slices.ContainsFunc(page.Consumers, needsSubjects) || slices.ContainsFunc(page.Sources, needsFilters) || api.HasRedaction(page.Notes))
		}
		if usesPermit {
			page, err = RequestWithPermit[api.StreamExplainResponse](ctx, c, stream, name, q)
		}
		if err != nil {
			return nil, err
		}
		all.Sources, all.Consumers = append(all.Sources, page.Sources...), append(all.Consumers, page.Consumers...)
		all.Notes = append(all.Notes, page.Notes...)
		all.NoLeader, all.Redacted = page.NoLeader, all.Redacted || (usesPermit && page.Redacted)
		if page.Next == "" || page.Next == q.After {
			return all, nil
		}
		q.After = page.Next
	}
}

// MayReadMessages reports whether the user's STREAM.MSG.GET reaches a stream, on a server of any kind. [I-3]
func (c *Client) MayReadMessages(ctx context.Context, stream string) bool {
	return c.requestPermit(ctx, stream, api.PermitDigest("", "", nil), maxPermitWait) == nil
}

// ListStreamNames returns the sorted names of the account's streams. isStale is set if the cluster has no meta leader,
// so that they are those that one server has last heard of.
func (c *Client) ListStreamNames(ctx context.Context) (names []string, isStale bool, err error) {
	for {
		body, err := encode(offsetRequest{len(names)})
		if err != nil {
			return nil, false, err
		}
		m := &nats.Msg{Subject: c.Subject("STREAM.NAMES"), Header: nats.Header{api.AllowStaleHeader: {"true"}}, Data: body}
		var page api.StreamNamesResponse
		if err := c.send(ctx, m, c.timeout, &page); err != nil {
			return nil, false, err
		}
		isStale = isStale || page.Stale
		names = append(names, page.Streams...)
		if len(page.Streams) == 0 || len(names) >= page.Total {
			slices.Sort(names)
			return slices.Compact(names), isStale, nil
		}
	}
}

type offsetRequest struct {
	Offset int `json:"offset"`
}
