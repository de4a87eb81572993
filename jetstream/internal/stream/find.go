package stream

import (
	"cmp"
	"errors"
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/store/subjects"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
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

// PrepareConsumer finds the subjects of a consumer that is about to be created. Depending on its deliver policy, it
// also finds their last messages or counts the pending ones. The stream goes on storing messages meanwhile. cfg need
// not be valid. Do not call PrepareConsumer on the stream's goroutine.
func (s *Stream) PrepareConsumer(cfg *api.ConsumerConfig) (p consumer.Preparation) {
	filters := cfg.Filters()
	isInvalid := func(f string) bool { return !subject.Valid(f) }
	st := s.Messages.State()
	isSmall := st.Subjects <= subjects.StepSubjects && st.Messages <= maxUnpreparedMessages
	if isSmall || len(filters) > maxPreparedFilters || slices.ContainsFunc(filters, isInvalid) {
		return p
	}
	p.Filter = store.NewFilter(filters...)
	s.preparePendingCount(cfg, p.Filter)
	needsList := cfg.DeliverPolicy == api.DeliverLastPerSubject && st.Messages > uint64(st.Subjects)
	if s.Messages.Prepare(p.Filter, 0) <= subjects.StepSubjects || !needsList {
		return p
	}
	// The sequence is read in a turn, so that it includes the messages that were published before the request.
	var lastSeq uint64
	if s.Inspect(func() { lastSeq = s.Messages.State().LastSeq }) == nil {
		p.LastSeq = lastSeq
		s.Messages.Prepare(p.Filter, lastSeq)
	}
	return p
}

// preparePendingCount counts the messages of a new consumer that starts in the middle of the stream.
func (s *Stream) preparePendingCount(cfg *api.ConsumerConfig, filter *store.Filter) {
	switch f := s.FileStore(); {
	case f == nil || len(filter.Subjects()) == 0 || f.HasConsumer(cmp.Or(cfg.Durable, cfg.Name)):
	case cfg.DeliverPolicy == api.DeliverByStartSequence:
		f.PrepareCount(filter, cfg.OptStartSeq)
	case cfg.DeliverPolicy == api.DeliverByStartTime && cfg.OptStartTime != nil:
		f.PrepareCount(filter, f.SeqByTime(store.Nanos(*cfg.OptStartTime)))
	}
}

// maxUnpreparedMessages is the size up to which a stream with few subjects counts them in a few milliseconds.
const maxUnpreparedMessages = 1 << 20

// maxPreparedFilters keeps PrepareConsumer from working for a list that validation then refuses as too long.
const maxPreparedFilters = 10_000
