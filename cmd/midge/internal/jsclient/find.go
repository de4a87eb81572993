package jsclient

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/show/finder"
	"github.com/midge-nats/midge/jetstream/api"
)

// searchCheckDelay is how long the first step of a search may stay unanswered before the command asks whether the
// stream's server can search at all. Asking each stream beforehand would double the time for an account with many.
const searchCheckDelay = 300 * time.Millisecond

// FindAPI implements finder.API with a user's connection.
type FindAPI struct {
	*Client
	hasSeenUnsupported atomic.Bool // further streams are then checked at once
}

// StreamNames implements finder.API.
func (a *FindAPI) StreamNames(ctx context.Context) ([]string, error) {
	names, isStale, err := a.ListStreamNames(ctx)
	isMissing := errors.Is(err, nats.ErrNoResponders) || errors.Is(err, api.ErrNotEnabledForAccount) || errors.Is(err, api.ErrNotEnabled)
	switch {
	case isMissing && a.Subject("") == api.Prefix: // a domain or prefix without an API is a mistake
		return nil, finder.ErrNoJetStream
	case isStale:
		return names, errors.New("the cluster has no meta leader, so some may be missing")
	}
	return names, err
}

// Find implements finder.API.
func (a *FindAPI) Find(ctx context.Context, stream string, q api.FindRequest) (*api.FindResponse, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if q.Before == 0 {
		delay := searchCheckDelay
		if a.hasSeenUnsupported.Load() {
			delay = 0
		}
		defer time.AfterFunc(delay, func() {
			if err := a.CheckSupport(ctx, stream); errors.Is(err, ErrUnsupported) {
				a.hasSeenUnsupported.Store(true)
				cancel(err)
			}
		}).Stop()
	}
	q.MaxBytes = int(a.Conn().MaxPayload())
	resp, err := RequestWithPermit[api.FindResponse](ctx, a.Client, stream, api.FindPrefix+stream, q)
	permitErr := a.PermitError(stream)
	isPermitUnreachable := permitErr != nil && !errors.Is(permitErr, nats.ErrPermissionViolation)
	switch {
	case errors.Is(err, ErrUnsupported):
		return nil, ErrUnsupported
	case errors.Is(err, api.ErrClusterNotAvail):
		return nil, fmt.Errorf("it has no leader: %w", err)
	case err == nil && resp.Refused && isPermitUnreachable:
		return nil, fmt.Errorf("a search by subject or header needs STREAM.MSG.GET, which does not reach the stream: %w", permitErr)
	}
	return resp, err
}

// FindDrops implements finder.API. It leaves out the search's own refused requests, which a wide --subject matches.
func (a *FindAPI) FindDrops(ctx context.Context, q drops.Query) (*drops.Answer, error) {
	answer, err := a.Client.FindDrops(ctx, q)
	if err != nil {
		return nil, err
	}
	nc := a.Conn()
	if id, err := nc.GetClientID(); err == nil {
		answer.Drops = slices.DeleteFunc(answer.Drops, func(d drops.Entry) bool { return d.From != nil && d.From.ID == id && d.From.Name == nc.Opts.Name })
	}
	return answer, nil
}

// ListStreams implements finder.API.
func (a *FindAPI) ListStreams(ctx context.Context) (streams []*api.StreamInfo, isComplete bool) {
	for {
		var page api.StreamListResponse
		if a.Request(ctx, "STREAM.LIST", api.ListRequest{Offset: len(streams)}, &page) != nil {
			return streams, false
		}
		streams = append(streams, page.Streams...)
		if lacksSome := len(page.Missing)+len(page.Offline) > 0; lacksSome || len(page.Streams) == 0 || len(streams) >= page.Total {
			return streams, !lacksSome
		}
	}
}
