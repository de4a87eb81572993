package stream

import (
	"cmp"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

// PurgeResult is the outcome of a purge request.
type PurgeResult struct {
	stream *Stream
	purged uint64
	done   chan error // receives one value
}

// NumPurged returns how many messages the purge removes in all. A purge takes effect at one sequence, so the number is
// known from its first step on.
func (r *PurgeResult) NumPurged() uint64 { return r.purged }

// Wait waits for the purge's last step, and returns the number of messages removed. Call it once, after the turn of
// its start was committed, and not on the stream's goroutine.
func (r *PurgeResult) Wait() (purged uint64, err error) {
	select {
	case err = <-r.done:
	case <-r.stream.done:
		if len(r.done) == 0 {
			return 0, ErrStreamGone
		}
		err = <-r.done
	}
	return r.purged, err
}

// PreparePurge finds the subjects of a purge request while the stream goes on storing messages. The result, which must
// be called on the stream's goroutine, runs the purge, in steps if it is large.
func (s *Stream) PreparePurge(p store.Purge) (start func() *PurgeResult) {
	matcher := store.NewFilter(cmp.Or(p.Filter, ">"))
	if subject.Valid(p.Filter) && subject.HasWildcard(p.Filter) {
		s.Messages.Prepare(matcher, 0)
		if f := s.FileStore(); f != nil && p.Seq > 0 {
			f.PrepareCount(matcher, p.Seq)
		}
	}
	return func() *PurgeResult { return s.startPurge(p, matcher) }
}

func (s *Stream) startPurge(p store.Purge, matcher *store.Filter) *PurgeResult {
	result := &PurgeResult{stream: s, done: make(chan error, 1)}
	s.recordPurge(p, matcher, api.RemovedByPurge)
	st := s.Messages.State()
	filter := cmp.Or(p.Filter, ">")
	numMatching := st.Messages
	if !fitsInOneStep(numMatching, &st) {
		numMatching = s.Messages.NumPending(matcher, 0)
	}
	if !fitsInOneStep(numMatching, &st) || s.isSearchLong(matcher) {
		endSeq := s.Messages.PurgeBound(p)
		empties := filter == ">" && endSeq > st.LastSeq // which the store does without reading anything
		if !empties && !fitsInOneStep(endSeq-min(endSeq, st.FirstSeq), &st) {
			result.purged = numMatching - s.Messages.NumPending(matcher, endSeq)
			s.remover.startRemoval(&longRemoval{
				kind: removePurged, filter: filter, matcher: matcher, endSeq: endSeq, result: result, requester: s.remover.requester,
			})
			return result
		}
	}
	var err error
	result.purged, err = s.Purge(p)
	result.done <- err
	return result
}

// isSearchLong reports whether finding the few messages that match f would hold up the stream.
func (s *Stream) isSearchLong(f *store.Filter) bool {
	disk := s.FileStore()
	return disk != nil && disk.IsSearchLong(f)
}

// Purge runs a purge in one step and returns the number of messages removed. Call it on the stream's goroutine.
func (s *Stream) Purge(p store.Purge) (purged uint64, err error) {
	return s.remover.purge(p, store.CausePurge)
}

func (rm *remover) purge(p store.Purge, cause store.RemovalCause) (purged uint64, err error) {
	s := rm.stream
	purged, err = rm.storeForRemoval(cause).Purge(p)
	// If the purge's sequence is beyond the end of the stream, the next message gets that sequence, as on nats-server.
	if p.Filter == "" && p.Seq > s.lastSeq+1 && s.Config().Mirror == nil {
		s.skipTo(p.Seq)
		s.lastSeq = p.Seq - 1
	}
	rm.notifyPurged(p.Filter)
	return purged, err
}

// purgeBefore removes the messages before endSeq that match filter, as a part of the long removal r. It ignores disk
// errors, because the next commit reports them.
func (rm *remover) purgeBefore(r *longRemoval, endSeq uint64, filter string) {
	if endSeq > 0 { // 0 would mean no bound
		_, _ = rm.storeForRemoval(r.cause()).Purge(store.Purge{Filter: filter, Seq: endSeq})
		rm.stream.AttributeRemovals(r.requester, rm.notifyRemoved)
	}
}

// purgeOldest runs a step of a purge without a filter, and reports whether that was the last step. The step is larger
// than others, because the store drops whole segments without reading their messages.
func (rm *remover) purgeOldest(r *longRemoval) (done bool) {
	const stepSeqs = 8 * stepMessages
	r.nextSeq = min(max(r.nextSeq, rm.stream.Messages.State().FirstSeq)+stepSeqs, r.endSeq)
	rm.purgeBefore(r, r.nextSeq, "")
	return r.nextSeq == r.endSeq
}

// finishPurge ends a purge after its last step.
func (rm *remover) finishPurge(r *longRemoval) {
	if r.skippedSome || rm.stream.Messages.State().Lost.Count > 0 {
		rm.purgeBefore(r, r.endSeq, r.filter) // only the store knows the subjects of damaged messages
	}
	rm.notifyPurged(r.filter)
	if result := r.result; result != nil {
		rm.stream.AfterTurn(func(err error) { result.done <- err })
	}
}
