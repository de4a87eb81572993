package jsclient

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/trace/judge/diagnosis/report"
	"github.com/midge-nats/midge/jetstream/api"
)

// maxParallelStreams is how many streams ExplainStreams asks about at a time.
const maxParallelStreams = 32

// ExplainStreams explains the consumers and sources of the named streams, and puts the unhealthy ones first. It fails
// only if no stream can be asked.
func (c *Client) ExplainStreams(ctx context.Context, names []string) (*report.ConsumerList, error) {
	answers, errs := make([]*api.StreamExplainResponse, len(names)), make([]error, len(names))
	var workers group.Group
	var numTaken atomic.Int64
	for range min(len(names), maxParallelStreams) {
		workers.Go("explain", func() {
			for i := int(numTaken.Add(1)) - 1; i < len(names); i = int(numTaken.Add(1)) - 1 {
				answers[i], errs[i] = c.explainStreamByAnyMeans(ctx, names[i])
			}
		})
	}
	workers.Wait()
	if len(names) > 0 && !slices.Contains(errs, nil) {
		return nil, errs[0]
	}
	list := &report.ConsumerList{Consumers: []api.ConsumerSummary{}, Sources: []api.SourceSummary{}}
	for i, a := range answers {
		if errors.Is(errs[i], api.ErrStreamNotFound) {
			continue // it was deleted meanwhile
		}
		switch {
		case errs[i] != nil:
			list.Errors = append(list.Errors, report.StreamError{Stream: names[i], Error: errs[i].Error()})
		case a.NoLeader != nil:
			list.Consumers = append(list.Consumers, api.ConsumerSummary{Stream: names[i], Diagnosis: *a.NoLeader})
		default:
			list.Consumers, list.Sources = append(list.Consumers, a.Consumers...), append(list.Sources, a.Sources...)
			if len(a.Notes) > 0 {
				list.Streams = append(list.Streams, report.StreamNotes{Stream: names[i], Notes: a.Notes})
			}
			list.Redacted, list.PermitError = list.Redacted || a.Redacted, cmp.Or(list.PermitError, c.PermitError(names[i]))
		}
	}
	list.Sort()
	return list, nil
}

// explainStreamByAnyMeans asks the stream's server, or works out what it can from the infos if that server cannot
// answer. [I-13]
func (c *Client) explainStreamByAnyMeans(ctx context.Context, name string) (*api.StreamExplainResponse, error) {
	answer, err := c.ExplainStream(ctx, name)
	if errors.Is(err, ErrUnsupported) {
		return c.ExplainStreamFromInfo(ctx, name)
	}
	if errors.Is(err, nats.ErrTimeout) {
		if offline, infoErr := c.ExplainStreamFromInfo(ctx, name); infoErr == nil && offline.NoLeader != nil {
			return offline, nil
		}
	}
	return answer, err
}
