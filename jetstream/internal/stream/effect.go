package stream

import (
	"errors"
	"slices"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

// ErrStreamGone is returned if a stream stops before it can run a function that was queued for it.
var ErrStreamGone = errors.New("stream is gone")

// postCommitEffect is an action that must wait until the stream's current changes are durable, such as sending an
// acknowledgement or running a callback. [J-60]
type postCommitEffect struct {
	reply []byte // reply subject, or empty if no reply is sent
	kind  postCommitEffectKind

	// The fields below describe the result of a publish.
	origin       origin // for effectRepublish
	isUntracked  bool   // see reportLostPublish
	numPublishes int32  // number of published messages that count as dropped if the commit fails
	seq          uint64 // the message's sequence; for effectRepublish, the previous sequence on its subject
	counterValue string // the new value, on a counter stream
	err          *api.Error
	batchID      string         // id of an atomic batch
	batchSize    int            // number of messages in the batch
	traced       *tracedPublish // nil unless the message is traced
	sender       *core.Conn     // on which the message has arrived, if known

	message *outgoingMessage // the message to send, for effectMessage
	record  *store.Record    // the stored message, for effectRepublish and for the effectStored of a publish or batch
	fn      func(err error)  // if not nil, called with the result of the commit
}

// postCommitEffectKind selects which kind of response or other message is sent after a commit.
type postCommitEffectKind uint8

const (
	effectNothing   postCommitEffectKind = iota // no message; only calls fn and finishes the trace
	effectStored                                // publish acknowledgement
	effectDuplicate                             // publish acknowledgement for a duplicate
	effectIgnored                               // publish acknowledgement with the sequence 0, for a message that no consumer wants
	effectRefused                               // error response with postCommitEffect.err
	effectEmpty                                 // empty reply, such as the confirmation of a consumer's ack
	effectRepublish                             // republishes postCommitEffect.record
	effectMessage                               // sends postCommitEffect.message
)

// outgoingMessage is an outgoing message, held until the changes it depends on are committed.
type outgoingMessage struct {
	to, reply, deliverSubject, header, payload []byte
	intent                                     core.PublishIntent
	delivery                                   heldDelivery
}

// turnAwaitingCommit is a processed batch of input (a turn) whose responses must wait until its Raft entry is
// committed.
type turnAwaitingCommit struct {
	index     uint64
	readIndex uint64 // the output also waits until Raft confirms this read index request; 0 if none
	lastSeq   uint64 // the stream's last sequence after the turn
	metadata  []metadataChange
	turnBuffers
	chunks [][]byte // the inbox buffers that the unsent responses point into
}

// turnBuffers holds the pending output of one turn and the records that this output refers to. Later turns reuse the
// slices.
type turnBuffers struct {
	effects []postCommitEffect
	recs    []store.Record
}

const (
	maxSpareTurns   = 4    // maximum number of turnBuffers values kept for reuse
	maxSpareEffects = 4096 // buffers with a larger capacity are freed instead of reused
)

// finishPostCommitEffects sends the responses and other output for the input just processed. If its changes are not
// committed yet, it queues the output instead.
func (s *Stream) finishPostCommitEffects() {
	s.nextTiming = nil
	if s.needsLeaderCheck && s.IsLeader() {
		s.readIndex = s.log.ReadIndex()
	}
	s.needsLeaderCheck = false
	if s.committed < s.index || s.confirmedReadIndex < s.readIndex || len(s.waitingTurns) > 0 {
		s.waitingTurns = append(s.waitingTurns, turnAwaitingCommit{
			index: s.index, readIndex: s.readIndex, lastSeq: s.lastSeq, metadata: s.metadataChanges, turnBuffers: turnBuffers{s.effects, s.ingester.recs},
		})
		next := turnBuffers{}
		if n := len(s.spareBuffers); n > 0 {
			next, s.spareBuffers = s.spareBuffers[n-1], s.spareBuffers[:n-1]
		}
		s.metadataChanges = nil
		s.effects = next.effects
		s.ingester.recs = next.recs
		return
	}
	s.lastCommittedSeq = s.lastSeq
	s.sendTime = 0
	for i := range s.effects {
		s.runPostCommitEffect(&s.effects[i], nil)
	}
	clear(s.effects)
	s.effects = s.effects[:0]
}

// completeTurns is called on the leader when its Raft entries are committed up to a log index. It writes their
// configuration and consumer metadata changes to disk, and sends their responses. Then it tells the store to write
// their other changes.
func (s *Stream) completeTurns(index uint64) error {
	for i := range s.waitingTurns {
		if o := &s.waitingTurns[i]; o.index <= index {
			if err := s.writeEntryMetadata(o.index, o.metadata); err != nil {
				return err
			}
		}
	}
	committed, last := s.committed, s.lastCommittedSeq
	s.advanceCommitted(index)
	// Flush the replies now. They need not wait for the store's write, because the entries are already in the journal.
	s.publisher.EndBatch()
	if err := s.FileStore().WriteCommitted(index); err != nil {
		s.committed, s.lastCommittedSeq = committed, last
		return err
	}
	return nil
}

// advanceCommitted records that all log entries up to index are committed. It sends the responses and other output that
// waited for those entries, and wakes the consumers that waited for them.
func (s *Stream) advanceCommitted(index uint64) {
	s.committed = index
	s.committedIndex.Store(index)
	s.finishWaitingTurns()
	for c := range s.awaitingCommit {
		s.WakeConsumer(c)
	}
	clear(s.awaitingCommit)
}

// finishWaitingTurns sends the responses that were held back for Raft, oldest first. It stops at the first batch that
// still waits for its commit or its read index.
func (s *Stream) finishWaitingTurns() {
	s.sendTime = 0
	for len(s.waitingTurns) > 0 {
		o := &s.waitingTurns[0]
		if o.index > s.committed || (o.index == s.committed && o.readIndex > s.confirmedReadIndex) {
			return
		}
		for i := range o.effects {
			s.runPostCommitEffect(&o.effects[i], nil)
		}
		s.lastCommittedSeq = o.lastSeq
		s.inbox.recycle(o.chunks)
		if len(s.spareBuffers) < maxSpareTurns && cap(o.effects) <= maxSpareEffects && cap(o.recs) <= maxSpareEffects {
			clear(o.effects)
			clear(o.recs)
			s.spareBuffers = append(s.spareBuffers, turnBuffers{o.effects[:0], o.recs[:0]})
		}
		s.waitingTurns = slices.Delete(s.waitingTurns, 0, 1)
	}
}

// runPostCommitEffect sends the response or runs the callback that e holds. err is the result of the commit that e
// waited for.
func (s *Stream) runPostCommitEffect(e *postCommitEffect, err error) {
	if e.fn != nil {
		e.fn(err)
	}
	if e.traced != nil {
		s.finishPublishTrace(e.traced, err)
	}
	switch {
	case e.kind == effectRepublish && s.republish != nil:
		if subj, header, payload := s.republish.apply(s.Name, e.record, e.origin, e.seq); s.Env.Broker.SubjectGrewTooLong(e.record.Subject, subj) {
			s.reportDrop(&event.Drop{Reason: drops.SubjectTooLong, Subject: e.record.Subject, Header: e.record.Header, Seq: e.record.Seq, Detail: "republish"})
		} else if subj != nil {
			s.publisher.Republish(s.outputIntent().ForConfiguredSubject(), s.Env.Account, s.Name, subj, header, payload)
			s.ensureMeter().CountRepublished(s.publisher, subj)
			if s.IsFollowing(e.record.Seq) || s.hasLifecycleTracing(e.record) { // the event allocates [J-91]
				isLast := s.Env.MayStoreRepublished != nil && !s.Env.MayStoreRepublished(s.Config().RePublish)
				s.Observe(nil, event.Event{Kind: event.Republished, IsLast: isLast, Seq: e.record.Seq, Detail: string(subj), Message: e.record})
			}
		}
	case e.kind == effectMessage:
		s.sendNowWithIntent(e.message.intent, e.message.to, e.message.reply, e.message.deliverSubject, e.message.header, e.message.payload)
		s.reportReceiverOf(e.message.delivery)
	case len(e.reply) == 0 || e.kind == effectNothing:
	case e.kind == effectEmpty:
		if s.Config().Retention == api.LimitsRetention {
			s.SendNow(e.reply, nil, nil, nil, nil)
		} else {
			// With interest or work queue retention, a consumer's acknowledgement may have removed the message. So
			// treat it as a write, which the client's later direct gets must see.
			s.respondToCommittedWrite(e.reply, nil)
		}
	default:
		ack := api.PubAck{
			Stream: s.quotedName, Domain: s.Env.Domain, Seq: e.seq, Duplicate: e.kind == effectDuplicate,
			Value: e.counterValue, Batch: e.batchID, Count: e.batchSize,
		}
		if e.kind == effectRefused {
			ack.Error = e.err
		}
		s.ackBuf = ack.AppendJSON(s.ackBuf[:0])
		s.respondToCommittedWrite(e.reply, s.ackBuf)
	}
}

// handleCommitFailure responds to the requests whose changes could not be committed. If the disk is full, the store has
// rolled back all of those changes, so the publishers get an error response. After any other error the state on disk is
// unknown: the stream becomes read only and does not reply. [J-22: 23] [J-70]
func (s *Stream) handleCommitFailure(err error) {
	full := errors.Is(err, store.ErrFull)
	if !full {
		s.makeReadOnly(err)
	}
	// Find the last sequence that survived the failure. The store's value may be too high: if the store could not
	// reread its files, it still includes the failed commit.
	last := min(s.Messages.State().LastSeq, s.lastCommittedSeq)
	for i := range s.effects {
		e := &s.effects[i]
		undone := e.kind == effectStored || (e.kind == effectDuplicate && (!full || e.seq > last))
		switch {
		case undone && full:
			s.Env.Host.RecordRefusedWrite(err)
			e.kind, e.err = effectRefused, api.ErrInsufficientResources
			s.reportFailedCommit(e, e.err.Error(), drops.StreamLimits)
		case undone:
			e.kind = effectNothing
			s.reportFailedCommit(e, err.Error(), drops.StreamUnconfirmed)
		case e.kind == effectEmpty:
			e.kind = effectNothing
			e.traced.fail(err.Error(), drops.StreamRefused)
		case e.kind == effectRepublish || e.kind == effectMessage || e.kind == effectIgnored:
			e.kind = effectNothing
		}
		s.runPostCommitEffect(e, err)
	}
	clear(s.effects)
	s.effects = s.effects[:0]
	s.batcher.closeRolledBackFastBatches(last)
	s.remover.abandonRemovals(err)
	s.clock.Real.SetTimerIfEarlier(&s.remover.retryTimer, s.clock.Real.Now()+int64(removalRetryDelay))
	s.resetToStoredState(last)
	for _, src := range s.sources {
		src.ResetToStoredPosition()
	}
}

// makeReadOnly makes the stream read only and logs the error. Only the first call has an effect.
func (s *Stream) makeReadOnly(err error) {
	if s.readOnlyErr.CompareAndSwap(nil, &err) {
		s.Env.Log.Errorf("JetStream stream '%s > %s' is read only: %v", s.Env.Account.Name(), s.Name, err)
	}
}
