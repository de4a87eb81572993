package jsclient

import (
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/midge-nats/midge/jetstream/api"
)

// requestHeadBytes is the most that a request has besides its ranges.
const requestHeadBytes = 200

// ListFailed yields the pages of a consumer's failed messages from a sequence on. Each has at most limit. [J-184]
func (c *Client) ListFailed(ctx context.Context, stream, consumer string, from uint64, limit int) iter.Seq2[*api.FailedResponse, error] {
	name, q := api.FailedPrefix+stream+"."+consumer, api.FailedRequest{From: from, Limit: limit}
	return func(yield func(*api.FailedResponse, error) bool) {
		// Asking for a permit is a permission violation for some users, so it is done only if there is something to
		// show.
		for usesPermit := false; ; {
			page := new(api.FailedResponse)
			var err error
			if !usesPermit {
				err = c.requestIfSupported(ctx, stream, name, q, page)
				usesPermit = err == nil && page.Redacted
			}
			if usesPermit {
				page, err = RequestWithPermit[api.FailedResponse](ctx, c, stream, name, q)
			}
			if err == nil && page.Next != 0 && page.Next <= q.From {
				err = errors.New("the server makes no progress")
			}
			if !yield(page, err) || err != nil || page.Next == 0 {
				return
			}
			q.From = page.Next
		}
	}
}

// Retry sends q as often as its messages need, and yields the results.
func (c *Client) Retry(ctx context.Context, stream, consumer string, q api.RetryRequest) iter.Seq2[*api.RetryResult, error] {
	q.MaxRanges = max(int(c.nc.MaxPayload()-requestHeadBytes)/api.MaxRangeBytes, 1)
	parts := slices.Collect(slices.Chunk(q.Ranges, q.MaxRanges))
	if q.All {
		parts = [][]api.SeqRange{nil}
	}
	return func(yield func(*api.RetryResult, error) bool) {
		for len(parts) > 0 {
			resp := new(api.RetryResponse)
			q.Ranges = parts[0]
			err := c.requestIfSupported(ctx, stream, api.RetryPrefix+stream+"."+consumer, q, resp)
			if err == nil && resp.Next != 0 && resp.Next <= q.From {
				err = errors.New("the server makes no progress")
			}
			if !yield(&resp.RetryResult, err) || err != nil {
				return
			}
			q.From = resp.Next
			if resp.Next == 0 {
				parts = parts[1:]
			}
		}
	}
}

// CheckRetry returns what has become of a batch.
func (c *Client) CheckRetry(ctx context.Context, stream, consumer string, b *api.RetryBatch) (api.RetryProgress, error) {
	resp := new(api.FailedResponse)
	if err := c.Request(ctx, api.FailedPrefix+stream+"."+consumer, api.FailedRequest{Batch: b}, resp); err != nil {
		return api.RetryProgress{}, err
	}
	if resp.Progress == nil {
		return api.RetryProgress{}, errors.New("the server's response is empty")
	}
	return *resp.Progress, nil
}

// GetMessage returns a stored message.
func (c *Client) GetMessage(ctx context.Context, stream string, seq uint64) (*api.StoredMsg, error) {
	resp := new(api.MsgGetResponse)
	if err := c.Request(ctx, "STREAM.MSG.GET."+stream, api.MsgGetRequest{Seq: seq}, resp); err != nil {
		return nil, err
	}
	if resp.Message == nil {
		return nil, errors.New("the server's response is empty")
	}
	return resp.Message, nil
}
