package stream

import (
	"errors"

	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/trace"
)

// This file is on the hot path of message handling.

// pendingAck holds what is needed to acknowledge a message, and to take its last steps, once it has been appended.
type pendingAck struct {
	reply         []byte
	counterValue  string
	msgID         []byte
	idPosition    uint64 // from msgid.Set.Add
	endedSchedule string
	replacedSeq   uint64
	item          *inboxItem
	origin        origin
	isUnwanted    bool
}

// hasUnappended reports whether accepted messages have yet to reach the store.
func (in *ingester) hasUnappended() bool { return in.numAppended < len(in.recs) }

// appendAccepted appends all accepted messages to the store in one call, and queues their responses.
func (in *ingester) appendAccepted() {
	if in.hasUnappended() {
		_ = in.appendToStore(false) // each message has its own response
	}
}

// appendBatch stores all messages of an atomic batch, which have passed their checks, or none. The caller responds.
func (in *ingester) appendBatch(msgs []incomingMessage) error {
	in.appendAccepted()
	for i := range msgs {
		in.accept(&msgs[i])
	}
	return in.appendToStore(true)
}

// appendToStore appends the accepted messages, and takes the steps that follow for those that the store has taken.
func (in *ingester) appendToStore(isAtomic bool) error {
	s := in.stream
	recs, owners := in.recs[in.numAppended:], in.pendingAcks[in.numAppended:]
	in.numAppended = len(in.recs)
	lastSeqs := in.findLastSeqsForRepublish(recs)
	_, err := s.storeForWrite().Append(recs, isAtomic)
	hasUnwanted := false
	for i := range recs {
		r, o := &recs[i], &owners[i]
		if r.Err == nil {
			r.Err = err
		}
		if !isAtomic {
			in.queueAppendResponse(r, o)
		}
		if r.Err == nil {
			in.finishStored(r, o, lastSeqs)
			hasUnwanted = hasUnwanted || o.isUnwanted
		} else if len(o.msgID) > 0 {
			s.dedupe.Settle(o.msgID, o.idPosition, 0)
		}
	}
	s.lastSeq = s.Messages.State().LastSeq
	s.onMessagesAppended(recs)
	for i := 0; hasUnwanted && i < len(recs); i++ {
		if owners[i].isUnwanted {
			s.remover.removeUnneededMessage(recs[i].Seq, store.CauseUnknown)
		}
	}
	return err
}

// queueAppendResponse queues the acknowledgement for a record that was passed to the store, or the error response if
// the store refused it.
func (in *ingester) queueAppendResponse(r *store.Record, o *pendingAck) {
	s := in.stream
	if r.Err != nil {
		refusal, reason := storeErrorToAPI(r.Err), events.StoreDropReason(r.Err)
		p := incomingMessage{subject: r.Subject, reply: o.reply, header: r.Header, payload: r.Payload, item: o.item}
		if o.item != nil { // a mirror or source tries again
			s.reportDropOf(&p, &event.Drop{Reason: reason, Refusal: refusal})
		}
		if errors.Is(r.Err, store.ErrFull) {
			s.Env.Host.RecordRefusedWrite(r.Err)
		}
		outcome := trace.Outcome{Subject: string(r.Subject), Error: r.Err.Error(), Drop: reason.String()}
		s.queueReply(&p, &postCommitEffect{kind: effectRefused, err: refusal}, outcome)
		return
	}
	e := postCommitEffect{kind: effectStored, seq: r.Seq, counterValue: o.counterValue}
	if o.item != nil {
		e.numPublishes, e.record = 1, r
		e.sender, e.isUntracked = o.item.sender, o.item.isUntracked
	}
	if o.item != nil && o.item.traced != nil {
		e.traced = o.item.traced
		e.traced.outcome.Subject, e.traced.outcome.Seq = string(r.Subject), r.Seq
	}
	s.queuePostCommitEffect(&e, o.reply)
}

// finishStored takes the steps that need the sequence of a stored message. Later messages of the same append may be in
// the store already, so nothing here may concern sequences above that of r. It updates lastSeqs, which is the result of
// findLastSeqsForRepublish.
func (in *ingester) finishStored(r *store.Record, o *pendingAck, lastSeqs map[string]uint64) {
	s := in.stream
	s.dedupe.SetLast(o.msgID)
	traceID := headers.TraceID(r.Header)
	if traceID != (trace.TraceID{}) {
		s.noteTraced(r.Seq)
	}
	if len(o.msgID) > 0 {
		s.dedupe.Settle(o.msgID, o.idPosition, r.Seq)
		s.dedupe.SetTraceID(o.msgID, o.idPosition, traceID) // both ids must still find a removed message [I-20]
		s.recordIfRetry(r, o.msgID)
	}
	if o.endedSchedule != "" {
		s.scheduler.end(o.endedSchedule, r.Seq, o.origin)
	}
	if o.origin.takes(stepTimers) {
		if r.TTL > 0 {
			s.expirer.setTTLTimer(r)
		}
		if s.Config().AllowMsgSchedules {
			s.scheduler.update(r, o.origin)
		}
	}
	if lastSeqs == nil || o.isUnwanted {
		return
	}
	if o.origin.takes(stepRepublish) {
		e := postCommitEffect{kind: effectRepublish, origin: o.origin, record: r, seq: max(lastSeqs[string(r.Subject)], o.replacedSeq)}
		s.effects = append(s.effects, e)
	}
	lastSeqs[string(r.Subject)] = r.Seq
}

// findLastSeqsForRepublish returns the last sequence of each subject of recs, which republished messages carry in a
// header. It returns nil if the stream does not republish. [J-91]
func (in *ingester) findLastSeqsForRepublish(recs []store.Record) map[string]uint64 {
	s := in.stream
	if s.republish == nil {
		return nil
	}
	lastSeqs := make(map[string]uint64)
	for i := range recs {
		if _, isKnown := lastSeqs[string(recs[i].Subject)]; isKnown {
			continue
		}
		subj := string(recs[i].Subject)
		if s.remover.isRollingUp() {
			s.remover.settleLastMessage(subj)
		}
		lastSeqs[subj] = s.Messages.SubjectState(subj).Last
	}
	return lastSeqs
}

// forgetAccepted empties the list of accepted messages, after they have been committed or rolled back.
func (in *ingester) forgetAccepted() {
	clear(in.recs)
	in.recs, in.pendingAcks = in.recs[:0], in.pendingAcks[:0]
	in.numAppended = 0
}

// storeErrorToAPI returns the API error for a message that the store has refused with err.
func storeErrorToAPI(err error) *api.Error {
	if errors.Is(err, store.ErrFull) {
		return api.ErrInsufficientResources
	}
	return api.ErrStreamStoreFailed.With(err)
}
