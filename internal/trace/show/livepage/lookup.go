package livepage

// A lookup asks the servers one question on behalf of a browser: a search, the reason for a drop, or the state of a
// consumer. Unlike the poll, it costs nothing unless somebody has that view open.

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/trace/show/tracepage"
)

// The limits of lookups.
const (
	maxConcurrentLookups = 8
	// maxConcurrentSearches is low because a search sends up to six requests, and a server runs sixteen at a time.
	maxConcurrentSearches = 2
	maxQueryBytes         = 16 << 10
	maxUnreadResponses    = 4096

	slotTimeout = 3 * time.Second // how long a lookup waits for its turn
	askTimeout  = 2 * time.Second // a server reads its disk for a second at most
	// lateResponseTime is how long an unfinished survey stays open. A response that finds no subscriber would count as
	// a drop.
	lateResponseTime = 10 * time.Second
)

// badLookupError is the error for a lookup with invalid parameters.
type badLookupError struct{ error }

var errTooManyLookups = errors.New("too many requests at the same time: try again in a moment")

// lookupSlots is a semaphore that limits concurrent lookups.
type lookupSlots chan struct{}

// run calls lookUp as soon as a slot is free.
func (slots lookupSlots) run(r *http.Request, lookUp func() error) error {
	if len(r.URL.RawQuery) > maxQueryBytes {
		return badLookupError{errors.New("the request is too long")}
	}
	ctx, cancel := context.WithTimeout(r.Context(), slotTimeout)
	defer cancel()
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
		return lookUp()
	case <-ctx.Done():
		return errTooManyLookups
	}
}

// serveLookup returns a handler that responds with the result of lookUp as JSON, or with {"error": TEXT}.
func serveLookup[T any](slots lookupSlots, lookUp func(context.Context, url.Values) (T, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var result any
		err := slots.run(r, func() (err error) {
			result, err = lookUp(r.Context(), r.URL.Query())
			return err
		})
		w.Header().Set("Content-Type", "application/json")
		if err != nil {
			status := http.StatusServiceUnavailable
			if _, isBad := errors.AsType[badLookupError](err); isBad {
				status = http.StatusBadRequest
			}
			w.WriteHeader(status)
			result = map[string]string{"error": tracepage.SanitizeText(err.Error())}
		}
		json.NewEncoder(w).Encode(result) //nolint:errcheck // the requester has gone
	}
}

// inquiry is one or more requests for a monitoring page.
type inquiry struct {
	page     string
	requests []any // the options of each
	timeout  time.Duration
	awaited  []knownServer // if there are none, the inquiry lasts until its timeout
}

// respondingServers returns the servers that can be expected to respond to a request for the page.
func (now *snapshot) respondingServers(page string) (list []knownServer) {
	for _, s := range now.servers {
		if !s.isSilent && (page != "DROPZ" || !s.lacksDropz) {
			list = append(list, s)
		}
	}
	return list
}

// ask sends the requests, and calls accept with each response until all awaited servers have responded or the time is
// up. It returns the number of responses by server ID.
func (h *viewBroadcaster) ask(ctx context.Context, q inquiry, accept func(*envelope)) (map[string]int, error) {
	bodies := make(chan []byte, maxUnreadResponses)
	var received atomic.Int64
	survey, err := h.system.StartSurvey(func(_ string, body []byte) {
		if len(body) > maxResponseBytes || received.Add(int64(len(body))) > maxQueuedBytes {
			return // the server is reported as one that has not responded
		}
		select {
		case bodies <- body:
		default:
		}
	})
	if err != nil {
		return nil, err
	}
	for _, options := range q.requests {
		if err := survey.Ask(map[string]any{q.page: options}); err != nil {
			survey.Close()
			return nil, err
		}
	}
	counts, unfinished := make(map[string]int), make(map[string]bool)
	for _, s := range q.awaited {
		unfinished[s.ID] = true
	}
	// The lookup keeps its slot even if the browser has gone, because the servers go on working.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), q.timeout)
	defer cancel()
	for len(q.awaited) == 0 || len(unfinished) > 0 || len(bodies) > 0 {
		select {
		case body := <-bodies:
			var e envelope
			if json.Unmarshal(body, &e) != nil || e.Server.ID == "" {
				continue
			}
			counts[e.Server.ID]++
			if counts[e.Server.ID] == len(q.requests) {
				delete(unfinished, e.Server.ID)
			}
			accept(&e)
		case <-ctx.Done():
			received.Store(maxQueuedBytes) // discards the late responses
			time.AfterFunc(lateResponseTime, survey.Close)
			return counts, nil
		}
	}
	survey.Close()
	return counts, nil
}
