package stream

import (
	"errors"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

// FindMessage finds the message that request q asks for and loads it into rec. A search for the next matching message
// skips damaged messages.
func FindMessage(messages store.Stream, q *api.MsgGetRequest, rec *store.Record) error {
	switch {
	case q.LastFor != "":
		return messages.LastFor(q.LastFor, 0, rec)
	case q.NextFor != "" || q.StartTime != nil:
		f := requestFilter(q)
		seq, err := messages.Next(f, requestStartSeq(messages, q), rec)
		for errors.Is(err, store.ErrLost) {
			seq, err = messages.Next(f, seq+1, rec)
		}
		return err
	}
	return messages.Load(q.Seq, rec)
}

// requestFilter returns the subject filter of a request, or nil if it has none.
func requestFilter(q *api.MsgGetRequest) *store.Filter {
	if q.NextFor == "" {
		return nil
	}
	return store.NewFilter(q.NextFor)
}

// requestStartSeq returns the sequence at which a request starts.
func requestStartSeq(messages store.Stream, q *api.MsgGetRequest) uint64 {
	if q.StartTime != nil {
		return messages.SeqByTime(store.Nanos(*q.StartTime))
	}
	return max(q.Seq, 1)
}
