package failed

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/cmd/midge/internal/jsclient"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/jetstream/api"
)

// The pause between two rounds of questions doubles from the first to the second.
const (
	minPause = 20 * time.Millisecond
	maxPause = 500 * time.Millisecond
)

// finalErrors end the wait for a retry.
var finalErrors = []error{api.ErrConsumerNotFound, api.ErrStreamNotFound, nats.ErrPermissionViolation, nats.ErrConnectionClosed}

// Retry is a retry or a dismissal. Its JSON is the output of midge retry --json.
type Retry struct {
	Stream   string `json:"stream"`
	Consumer string `json:"consumer"`
	// Retried counts the messages that were stored when the retry began. The others are only in NotStored.
	Retried uint64 `json:"retried"`
	api.RetryProgress
	Dismissed uint64 `json:"dismissed,omitempty"`
	Unlisted  uint64 `json:"unlisted,omitempty"` // cannot be retried; see api.FailedCounts

	client  *jsclient.Client
	isAll   bool
	batches []batch
}

type batch struct {
	api.RetryBatch
	progress api.RetryProgress
}

// Begin sends a request for all its batches. With an error, it returns what has been done until then.
func Begin(ctx context.Context, c *jsclient.Client, stream, consumer string, q api.RetryRequest) (*Retry, error) {
	r := &Retry{Stream: stream, Consumer: consumer, client: c, isAll: q.All}
	defer r.addUp()
	for result, err := range c.Retry(ctx, stream, consumer, q) {
		if err != nil {
			return r, err
		}
		r.Retried += result.Retried
		r.Dismissed += result.Dismissed
		r.Unlisted = result.Unlisted
		r.batches = append(r.batches, batch{result.Batch, api.RetryProgress{Open: result.Retried, NotStored: result.NotStored}})
	}
	return r, nil
}

func (r *Retry) addUp() {
	r.RetryProgress = api.RetryProgress{}
	for _, b := range r.batches {
		r.Acknowledged += b.progress.Acknowledged
		r.Failed += b.progress.Failed
		r.Open += b.progress.Open
		r.NotStored += b.progress.NotStored
	}
}

// Wait returns when no message is open, or ctx has ended. It calls progress after each round of questions. A stream
// without a leader or a lost connection only delays it, but is an error in the last round.
func (r *Retry) Wait(ctx context.Context, progress func()) error {
	for pause := minPause; r.Open > 0; pause = min(2*pause, maxPause) {
		select {
		case <-ctx.Done():
		case <-time.After(pause):
		}
		isLast := ctx.Err() != nil
		if isLast {
			ctx = context.WithoutCancel(ctx)
		}
		if err := r.check(ctx, isLast); err != nil || isLast {
			return err
		}
		progress()
	}
	return nil
}

// check asks about the open batches. They are delivered in order, so only the last round needs to go beyond one that
// has not moved.
func (r *Retry) check(ctx context.Context, isLast bool) error {
	defer r.addUp()
	for i := range r.batches {
		b := &r.batches[i]
		if b.progress.Open == 0 {
			continue
		}
		p, err := r.client.CheckRetry(ctx, r.Stream, r.Consumer, &b.RetryBatch)
		isFinal := func(target error) bool { return errors.Is(err, target) }
		switch {
		case slices.ContainsFunc(finalErrors, isFinal), err != nil && isLast:
			return err
		case err != nil:
			return nil
		case p.Acknowledged+p.Failed == 0 && !isLast:
			b.progress = p
			return nil
		}
		b.progress = p
	}
	return nil
}

// Status returns the verdict on the retried messages.
func (r *Retry) Status() outcome.Status {
	switch {
	case r.Failed+r.NotStored+r.Unlisted > 0:
		return outcome.Failed
	case r.Open > 0:
		return outcome.UnderWay
	case r.Retried == 0 && !r.isAll: // nothing says that they were acknowledged
		return outcome.Unknown
	}
	return outcome.Done
}
