package livepage

// This file gives each record of the servers' histories an address, and finds the record again. [I-34]

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"iter"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/base/recent"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

const (
	// maxRecentDrops is the number of drops after which recentDrops begins to forget.
	maxRecentDrops = 1000
	// polledSubjectBytes is the length to which DROPZ truncates the subjects of its examples.
	polledSubjectBytes = 128
	// keyedSubjectBytes is how much of a subject the key of a record covers. It ends before the truncated character.
	keyedSubjectBytes = polledSubjectBytes - 8
)

// record is a drop or the result of a standing watch, with the server that keeps it.
type record struct {
	drops.Item
	server         serverIdentity
	mayBeTruncated bool // the subject or the stored subject
}

// key returns the record's time and a hash of its content. It is the same in a poll and in a search, and after a
// restart.
func (x *record) key() string {
	h := fnv.New64a()
	fmt.Fprintf(h, "%q %q %q %q %d %q %q", x.Reason, x.Subject[:min(len(x.Subject), keyedSubjectBytes)], x.ID, x.Stream, x.Seq, x.Consumer, x.Detail)
	for _, p := range [...]*drops.Party{x.From, x.To} {
		if p != nil {
			fmt.Fprintf(h, " %d %q", p.ID, p.Name)
		}
	}
	return fmt.Sprintf("%d-%x", x.Time.UnixNano(), h.Sum64())
}

var errBadKey = badLookupError{errors.New("this is not the address of a record")}

// timeOfKey returns the time of the record with the given key.
func timeOfKey(key string) (time.Time, error) {
	digits, _, found := strings.Cut(key, "-")
	nanos, err := strconv.ParseInt(digits, 10, 64)
	if !found || err != nil {
		return time.Time{}, errBadKey
	}
	return time.Unix(0, nanos).UTC(), nil
}

// recentDrops keeps the drops that the page has shown lately. So they can be explained even if a flood has evicted them
// from the history, or if their server has gone.
type recentDrops struct {
	mu    sync.Mutex // guards byKey
	byKey recent.Map[string, *record]
}

func (r *recentDrops) add(key string, x *record) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.byKey.Set(key, x, maxRecentDrops)
}

// find returns nil if the drop is not kept.
func (r *recentDrops) find(key string) *record {
	r.mu.Lock()
	defer r.mu.Unlock()
	x, _ := r.byKey.Get(key)
	return x
}

// historyRequest is the body of a DROPZ request that searches the history.
type historyRequest struct {
	drops.Query
	Watched bool `json:"watched,omitempty"`
}

// decodeFound returns the result of a search of one server's history, or the reason why there is none.
func (e *envelope) decodeFound() (*drops.Found, error) {
	var page struct{ Found *drops.Found }
	switch {
	case e.Error != nil:
		return nil, errors.New(e.Error.Description)
	case json.Unmarshal(e.Data, &page) != nil || page.Found == nil:
		return nil, errors.New("its response is malformed")
	}
	return page.Found, nil
}

// findRecord returns the record with the given key, or nil if no server has it.
func (h *viewBroadcaster) findRecord(ctx context.Context, now *snapshot, key string, isWatched bool) (found *record, err error) {
	at, err := timeOfKey(key)
	if err != nil {
		return nil, err
	}
	if kept := h.collected.Load(); kept != nil && !isWatched {
		found = kept.state.recentDrops.find(key)
		if found != nil && !found.mayBeTruncated {
			return found, nil
		}
	}
	err = h.searchHistories(ctx, now, historyRequest{drops.Query{Since: at, Until: at, Limit: drops.MaxLimit}, isWatched}, func(x *record) {
		if x.key() == key {
			found = x
		}
	})
	return found, err
}

// searchHistories calls accept with each record that the servers find in time.
func (h *viewBroadcaster) searchHistories(ctx context.Context, now *snapshot, request historyRequest, accept func(*record)) error {
	_, err := h.ask(ctx, inquiry{"DROPZ", []any{request}, askTimeout, now.respondingServers("DROPZ")}, func(e *envelope) {
		if f, err := e.decodeFound(); err == nil {
			for x := range recordsOf(f, &e.Server) {
				accept(x)
			}
		}
	})
	return err
}

// recordsOf returns the records that the server s has found.
func recordsOf(f *drops.Found, s *serverIdentity) iter.Seq[*record] {
	return func(yield func(*record) bool) {
		for _, x := range f.Items {
			if x != nil && !yield(&record{Item: *x, server: *s}) {
				return
			}
		}
	}
}
