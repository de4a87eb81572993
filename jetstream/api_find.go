package jetstream

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/search"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
)

// A search occupies an API worker, so it runs in steps, one for each request. [I-20]
const (
	// shortSearchStep is the duration of a search's first step, which is all that most streams need.
	shortSearchStep = 2 * time.Millisecond
	// longSearchStep is that of the later steps. Only maxLongSearchSteps run at once, and the others are short.
	longSearchStep     = 50 * time.Millisecond
	maxLongSearchSteps = apiWorkers / 4

	// maxFindResponseBytes limits a response if max_payload is larger.
	maxFindResponseBytes = 256 << 10
	// findEnvelopeBytes is the space for the members of a response other than its two lists.
	findEnvelopeBytes = 536
)

// findMessages handles STREAM.FIND.
func findMessages(r *request, resp *api.FindResponse) *api.Error {
	r.skipAudit = true
	var q api.FindRequest
	if err := r.decodeRequired(&q); err != nil {
		return err
	}
	s, err := r.findStream(r.endpoint.streamToken)
	if err != nil {
		return err
	}
	asker := r.identifyAsker()
	resp.Imported = !asker.IsOwnUser
	limits := search.Limits{Asker: asker, Duration: shortSearchStep, MaxBytes: maxFindResponseBytes}
	if q.Before != 0 {
		defer r.engine.numContinuedSearches.Add(-1)
		if r.engine.numContinuedSearches.Add(1) <= maxLongSearchSteps {
			limits.Duration = longSearchStep
		}
	}
	for _, limit := range []int{int(r.engine.opts.MaxPayload), q.MaxBytes} {
		if limit > 0 {
			limits.MaxBytes = min(limits.MaxBytes, limit)
		}
	}
	listBytes := limits.MaxBytes - findEnvelopeBytes - len(r.engine.opts.Domain)
	limits.MaxBytes = listBytes - listBytes/8 // the rest is for the names of the copying streams
	if err := runSearchStep(s, &q, limits, resp); err != nil {
		return err
	}
	resp.StreamID = s.ID
	resp.Created = s.Created
	resp.Domain = r.engine.opts.Domain
	resp.WorkQueue = s.Config().Retention == api.WorkQueueRetention
	resp.Interest = s.Config().Retention == api.InterestRetention
	resp.InMemory, resp.ServerStarted = s.Config().Storage == api.MemoryStorage, s.SoleServerStart()
	if resp.InMemory {
		resp.LeaderStarted = s.Env.Started
	}
	if len(resp.Messages) > 0 && q.ConsumersAfter == "" {
		r.listCopyingStreams(resp, listBytes-search.JSONSize(resp.Messages))
		resp.Republishes = r.account.mayStoreRepublished(s.Config().RePublish)
	}
	return nil
}

func runSearchStep(s *stream.Stream, q *api.FindRequest, limits search.Limits, resp *api.FindResponse) *api.Error {
	step, err := search.NewStep(s.SearchTarget(), q, limits, resp)
	if err != nil {
		return &api.Error{Code: api.ErrBadRequest.Code, ErrCode: api.ErrBadRequest.ErrCode, Description: "bad request: " + err.Error()}
	}
	switch err := step.Run(); {
	case err == nil:
		return nil
	case errors.Is(err, stream.ErrStreamGone), errors.Is(err, store.ErrClosed):
		return api.ErrStreamNotFound
	default:
		return api.ErrStreamGeneralError.With(err)
	}
}

// investigatesMessages reports whether the request is a search, or asks for a permit. Whoever sends it would rather
// learn at once that most of the stream's servers are missing than wait for them.
func (r *request) investigatesMessages() bool {
	return r.endpoint.typ == "stream_find" || (r.endpoint.typ == "stream_msg_get" && protocol.HeaderValue(r.header, api.PermitDigestHeader) != nil)
}

// listCopyingStreams adds the account's streams that mirror or source the request's stream to resp, as far as they fit
// in maxBytes.
func (r *request) listCopyingStreams(resp *api.FindResponse, maxBytes int) {
	isOrigin := func(src *api.StreamSource) bool {
		return src != nil && src.Name == r.streamName() && src.IsInDomain(r.engine.opts.Domain)
	}
	var names []string
	r.account.catalog.EachConfig(func(cfg *api.StreamConfig) bool {
		if isOrigin(cfg.Mirror) || slices.ContainsFunc(cfg.Sources, isOrigin) {
			names = append(names, cfg.Name)
		}
		return true
	})
	slices.Sort(names)
	for _, name := range names {
		maxBytes -= search.JSONSize(name) + 1
		if maxBytes < 0 {
			resp.MoreCopies = true
			return
		}
		resp.CopiedTo = append(resp.CopiedTo, name)
	}
}

// transformFunction matches a token of a transform's destination that is not literal.
var transformFunction = regexp.MustCompile(`\{\{|^\$\d`)

// mayStoreRepublished reports whether one of the account's streams may take the messages that a stream republishes by
// the given rule, which may be nil.
func (acc *account) mayStoreRepublished(rule *api.RePublish) (mayStore bool) {
	if rule == nil {
		return false
	}
	tokens := strings.Split(rule.Destination, ".")
	if i := slices.IndexFunc(tokens, transformFunction.MatchString); i >= 0 {
		tokens = append(tokens[:i], ">") // a function may yield any number of tokens
	}
	destination := strings.Join(tokens, ".")
	acc.catalog.EachConfig(func(cfg *api.StreamConfig) bool {
		mayStore = slices.ContainsFunc(cfg.Subjects, func(s string) bool { return subject.Overlaps(destination, s) })
		return !mayStore
	})
	return mayStore
}
