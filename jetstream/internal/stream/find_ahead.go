package stream

import (
	"errors"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

// FindNextAndLookAhead is like FindMessage for a request with NextFor. It also reports whether the message is known to
// be the last that matches, which saves the client another request, and the stream another search for the filter's
// subjects.
func FindNextAndLookAhead(messages store.Stream, q *api.MsgGetRequest, rec *store.Record) (isLast bool, err error) {
	f := requestFilter(q)
	seq, err := messages.Next(f, requestStartSeq(messages, q), rec)
	switch {
	case errors.Is(err, store.ErrLost):
		return false, FindMessage(messages, q, rec)
	case err != nil:
		return false, err
	}
	_, err = messages.Next(f, seq+1, new(store.Record))
	return errors.Is(err, store.ErrNotFound), nil
}
