package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/cmd/midge/internal/jsclient"
	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/finder"
	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

// supportCheckDelay is how long the first step of a search may stay unanswered before the command asks whether the stream's
// server can search at all. Asking each stream beforehand would double the time for an account with many.
const supportCheckDelay = 300 * time.Millisecond

// findAPI implements finder.API with a user's connection.
type findAPI struct {
	*jsclient.Client
	hasSeenUnsupported atomic.Bool // further streams are then checked at once
}

// StreamNames implements finder.API.
func (a *findAPI) StreamNames(ctx context.Context) ([]string, error) {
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
func (a *findAPI) Find(ctx context.Context, stream string, q api.FindRequest) (*api.FindResponse, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if q.Before == 0 {
		delay := supportCheckDelay
		if a.hasSeenUnsupported.Load() {
			delay = 0
		}
		defer time.AfterFunc(delay, func() {
			if err := a.CheckSupport(ctx, stream); errors.Is(err, jsclient.ErrUnsupported) {
				a.hasSeenUnsupported.Store(true)
				cancel(err)
			}
		}).Stop()
	}
	q.MaxBytes = int(a.Conn().MaxPayload())
	resp, err := jsclient.RequestWithPermit[api.FindResponse](ctx, a.Client, stream, api.FindPrefix+stream, q)
	switch permitErr := a.PermitError(stream); {
	case errors.Is(err, jsclient.ErrUnsupported):
		return nil, jsclient.ErrUnsupported
	case errors.Is(err, api.ErrClusterNotAvail):
		return nil, fmt.Errorf("it has no leader: %w", err)
	case err == nil && resp.Refused && permitErr != nil && !errors.Is(permitErr, nats.ErrPermissionViolation):
		return nil, fmt.Errorf("a search by subject or header needs STREAM.MSG.GET, which does not reach the stream: %w", permitErr)
	}
	return resp, err
}

// FindDrops implements finder.API. It leaves out the search's own refused requests, which a wide --subject matches.
func (a *findAPI) FindDrops(ctx context.Context, q drops.Query) (*drops.Answer, error) {
	answer, err := findDrops(ctx, a.Client, q)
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
func (a *findAPI) ListStreams(ctx context.Context) (streams []*api.StreamInfo, isComplete bool) {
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

// explainFindFailure returns the error for a search that has failed; see finder.Result.HasFailed.
func explainFindFailure(r *finder.Result, js *jetStreamFlags) error {
	u, err := r.Unknown[0], errors.New(strings.Join(describeUnknown(r), "\n  "))
	switch {
	case errors.Is(u.Err, finder.ErrNoPermit):
		return remedy.With(err, "allow the user to publish to %s, or search with --stream and --seq", wording.Text(api.Prefix+"STREAM.MSG.GET."+u.Stream))
	case errors.Is(u.Err, nats.ErrPermissionViolation):
		return remedy.With(err, "connect as a user of the message's account who may publish to $JS.API.STREAM.NAMES and $JS.API.STREAM.FIND.*, and subscribe to its inbox")
	case errors.Is(u.Err, jsclient.ErrUnsupported), errors.Is(u.Err, errNoDropHistory):
		return remedy.With(err, "only a current midge can search")
	case errors.Is(u.Err, nats.ErrMaxPayload):
		return remedy.With(err, "the request does not fit; raise max_payload of the server, the account or the user")
	case errors.Is(u.Err, api.ErrStreamNotFound):
		return remedy.With(err, "leave out --stream to search all streams of the account")
	case errors.Is(u.Err, nats.ErrNoResponders) && js.apiPrefix != "" && u.What == finder.UnknownStreams:
		return js.adviseImport(err, "STREAM.NAMES", api.FindPrefix+"*", "STREAM.MSG.GET.*")
	case errors.Is(u.Err, nats.ErrNoResponders) && js.apiPrefix != "" && u.What == finder.UnknownStream:
		return js.adviseImport(err, api.FindPrefix+u.Stream, "STREAM.MSG.GET."+u.Stream)
	case errors.Is(u.Err, nats.ErrNoResponders), errors.Is(u.Err, nats.ErrTimeout), errors.Is(u.Err, api.ErrNotEnabledForAccount):
		return remedy.With(err, "check that the account has JetStream, and --js-domain or --js-api-prefix if its streams are elsewhere")
	}
	return err
}
