package stream

import (
	"bytes"
	"math/big"
	"slices"
	"strconv"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// maxBatchIDLen is the maximum length of a batch id.
const maxBatchIDLen = 64

// atomicBatch is an atomic batch whose messages are still arriving. They are kept in memory only, because the
// publisher is guaranteed nothing until the batch is committed. [J-101] [jetstream-api.md 8.11]
type atomicBatch struct {
	id        string
	msgs      []incomingMessage
	bytes     int // total size of msgs
	idleTimer clock.Timer
}

// batchStaging is used while an atomic batch is checked before its commit. It records the changes that the earlier
// messages of the batch would make, so that the later messages can be checked against them.
type batchStaging struct {
	subjects    map[string]bool     // subjects of the earlier messages
	ids         map[string]bool     // message ids of the earlier messages
	counters    map[string]*big.Int // counter values after the earlier messages, by subject
	numMessages uint64
}

// handleAtomicBatch handles one message of an atomic batch.
func (s *Stream) handleAtomicBatch(p *incomingMessage) {
	s.appendAcceptedMessages()
	if why := s.checkBatchMessage(p); why != nil {
		s.refusePublish(p, &publishRefusal{err: why})
		return
	}
	h, id := &p.headers, string(p.headers.BatchID)
	seq, err := strconv.ParseUint(string(h.BatchSeq), 10, 64)
	if err != nil {
		s.refusePublish(p, &publishRefusal{err: api.ErrAtomicPublishMissingSeq})
		return
	}
	b := s.batches[id]
	if b == nil {
		if why := s.checkBatchStart(p, seq); why != nil {
			s.refusePublish(p, &publishRefusal{err: why})
			if seq != 1 && !p.traceOnly {
				s.publishBatchAbandonedAdvisory(id, "incomplete")
			}
			return
		}
		b = &atomicBatch{id: id}
		if !p.traceOnly {
			s.openBatch(b)
		}
	}
	why, reason := s.checkBatchAppend(b, p, seq)
	if p.traceOnly {
		s.traceBatchMessage(b, p, why)
		return
	}
	if why != nil {
		s.dropBatch(b, reason)
		s.refusePublish(p, &publishRefusal{err: why})
		return
	}
	s.stageMessage(b, p)
	s.clock.Real.SetTimer(&b.idleTimer, s.clock.Real.Now()+int64(s.Env.Limits.MaxBatchTimeout))
	if h.BatchCommit == nil {
		s.queueReply(p, &postCommitEffect{kind: effectEmpty}, trace.Outcome{Subject: string(p.subject)})
		return
	}
	s.commitBatch(b, p)
}

// traceBatchMessage handles a trace-only message of an atomic batch: it records in the trace what would happen to the
// message, without changing the batch. checkErr is the error from the earlier checks, or nil if the message passed
// them. [T-41]
func (s *Stream) traceBatchMessage(b *atomicBatch, p *incomingMessage, checkErr *api.Error) {
	if checkErr != nil {
		s.refusePublish(p, &publishRefusal{err: checkErr})
		return
	}
	all := atomicBatch{id: b.id, msgs: slices.Clone(b.msgs)}
	if !bytes.Equal(p.headers.BatchCommit, batchEOB) {
		m := *p
		m.item = nil
		all.msgs = append(all.msgs, m)
	}
	if p.headers.BatchCommit != nil {
		if why := s.checkBatch(&all); why != nil {
			s.refusePublish(p, why)
			return
		}
	}
	s.queueTraceOutcome(p, trace.Outcome{Subject: string(p.subject)})
}

// checkBatchMessage applies the checks that every message of a batch must pass.
func (s *Stream) checkBatchMessage(p *incomingMessage) *api.Error {
	c := s.Config()
	switch {
	case c.Sealed:
		return api.ErrStreamSealed
	case !c.AllowAtomicPublish:
		return api.ErrAtomicPublishDisabled
	case len(p.headers.BatchID) > maxBatchIDLen:
		return api.ErrAtomicPublishInvalidBatchID
	case exceedsMaxMsgSize(p, c) && !bytes.Equal(p.headers.BatchCommit, batchEOB):
		return api.ErrStreamMessageExceedsMaximum
	}
	return nil
}

// checkBatchStart returns an error if a message may not begin a new atomic batch.
func (s *Stream) checkBatchStart(p *incomingMessage, seq uint64) *api.Error {
	l := &s.Env.Limits
	switch {
	case seq != 1 || bytes.Equal(p.headers.BatchCommit, batchEOB):
		return api.ErrAtomicPublishIncompleteBatch
	case len(s.batches) >= l.MaxBatchInflightPerStream, s.Env.Batches.Atomic.Load() >= int64(l.MaxBatchInflightTotal):
		return api.ErrAtomicPublishTooManyInflight
	}
	return nil
}

// openBatch registers a new atomic batch.
func (s *Stream) openBatch(b *atomicBatch) {
	b.idleTimer.Fire = func(int64) { s.dropBatch(b, "timeout") }
	if s.batches == nil {
		s.batches = make(map[string]*atomicBatch)
	}
	s.batches[b.id] = b
	s.Env.Batches.Atomic.Add(1)
}

// batchEOB ("end of batch") is the value of the Nats-Batch-Commit header that commits a batch without storing the
// message that carries the header.
var batchEOB = []byte("eob")

// checkBatchAppend checks whether a message may be added to batch b. If not, the batch must be abandoned: checkBatchAppend returns
// the error for the publisher and the reason for the advisory. An empty reason means that no advisory is published.
func (s *Stream) checkBatchAppend(b *atomicBatch, p *incomingMessage, seq uint64) (*api.Error, string) {
	h := &p.headers
	commit := h.BatchCommit
	eob := bytes.Equal(commit, batchEOB)
	limit := s.Env.Limits.MaxBatchSize
	switch {
	case commit != nil && !eob && string(commit) != "1":
		return api.ErrAtomicPublishInvalidBatchCommit, ""
	case api.CheckLevel(h.RequiredLevel) != nil:
		return api.ErrRequiredAPILevel, "unsupported"
	case seq != uint64(len(b.msgs))+1:
		return api.ErrAtomicPublishIncompleteBatch, "incomplete"
	case !eob && len(b.msgs) >= limit:
		return api.ErrAtomicPublishTooLargeBatch.With(limit), "large"
	}
	size := len(p.subject) + len(p.header) + len(p.payload)
	if !eob && s.isReplicated() && b.bytes+size > maxMessageBytes {
		return api.ErrAtomicPublishTooLargeBatch.With(len(b.msgs)), "large"
	}
	if !eob && s.batchBytes+size > s.Env.MaxBufferedBytes {
		return api.ErrAtomicPublishTooManyInflight, "large"
	}
	return nil, ""
}

// stageMessage adds a copy of a message to its batch. If the message is an end-of-batch marker, stageMessage instead
// adds the commit header to the previous message.
func (s *Stream) stageMessage(b *atomicBatch, p *incomingMessage) {
	if bytes.Equal(p.headers.BatchCommit, batchEOB) {
		last := &b.msgs[len(b.msgs)-1]
		last.header = protocol.AppendWithHeader(nil, last.header, "Nats-Batch-Commit", "1")
		return
	}
	m := incomingMessage{
		subject: bytes.Clone(p.subject), header: bytes.Clone(p.header), payload: bytes.Clone(p.payload), storedTrace: p.storedTrace,
	}
	m.headers.Parse(m.header)
	b.msgs = append(b.msgs, m)
	size := len(p.subject) + len(p.header) + len(p.payload)
	b.bytes += size
	s.batchBytes += size
}

// commitBatch stores all messages of a batch, or none.
func (s *Stream) commitBatch(b *atomicBatch, p *incomingMessage) {
	s.closeBatch(b)
	if why := s.checkBatch(b); why != nil {
		s.refusePublish(p, why)
		return
	}
	recs := make([]store.Record, 0, len(b.msgs))
	for i := range b.msgs {
		m := &b.msgs[i]
		recs = append(recs, store.Record{
			Time: s.nextTimestamp(), TTL: m.ttl, Subject: m.subject, Header: s.storedHeader(m), Payload: m.payload, Rollup: m.rollup,
		})
	}
	s.mustCommit = true
	s.makeRoomFor(recs)
	previous := s.findPrevSeqsForRepublish(recs)
	if _, err := s.storeForWrite().Append(recs, true); err != nil {
		s.refusePublish(p, &publishRefusal{err: api.ErrStreamStoreFailed.With(err), traceText: err.Error()})
		return
	}
	s.lastSeq = s.Messages.State().LastSeq
	for i := range recs {
		r := &recs[i]
		s.dedupe.lastID = string(b.msgs[i].headers.MsgID)
		s.dedupe.add(s.dedupe.lastID, r.Seq, s.clock.Now())
		if previous != nil && !s.lacksInterest(r.Subject) {
			s.effects = append(s.effects, postCommitEffect{kind: effectRepublish, record: r, seq: previous[i]})
		}
		s.setMessageTimers(r)
	}
	s.onMessagesAppended(recs)
	for i := range recs {
		if s.lacksInterest(recs[i].Subject) {
			s.removeUnneededMessage(recs[i].Seq, store.CauseUnknown)
		}
	}
	last := &b.msgs[len(b.msgs)-1]
	ack := postCommitEffect{kind: effectStored, numPublishes: int32(len(b.msgs)), seq: s.lastSeq, batchID: b.id, batchSize: len(b.msgs), counterValue: last.counterValue}
	ack.record = &recs[len(recs)-1]
	if p.item != nil {
		ack.sender = p.item.sender
	}
	s.queueReply(p, &ack, trace.Outcome{
		Subject: string(last.subject), StreamDetail: trace.StreamDetail{Seq: s.lastSeq},
	})
}

// checkBatch checks each message of a batch against the store and against the earlier messages of the batch.
func (s *Stream) checkBatch(b *atomicBatch) *publishRefusal {
	s.updateUsage()
	s.batchStaging = &batchStaging{subjects: map[string]bool{}, ids: map[string]bool{}, counters: map[string]*big.Int{}}
	defer func() { s.batchStaging = nil }()
	for i := range b.msgs {
		m := &b.msgs[i]
		if m.headers.ExpectedLastID != nil {
			return &publishRefusal{err: api.ErrAtomicPublishUnsupportedHeaderBatch.With("Nats-Expected-Last-Msg-Id")}
		}
		if id := m.headers.MsgID; id != nil {
			if _, dup := s.findDuplicate(id); dup || s.batchStaging.ids[string(id)] {
				return &publishRefusal{err: api.ErrAtomicPublishContainsDuplicateMessage}
			}
			s.batchStaging.ids[string(id)] = true
		}
		if why := s.checkMessage(m); why != nil {
			return why
		}
		if i > 0 && m.headers.ExpectedLastSeq != nil { // only the first message may have this condition
			return &publishRefusal{err: api.ErrStreamWrongLastSequenceConstant}
		}
		if why := s.batchStaging.checkRollup(m); why != nil {
			return why
		}
		if why := s.checkStorable(m); why != nil {
			return why
		}
		s.raiseTTLToDeleteMarkerTTL(m)
		s.batchStaging.subjects[string(m.subject)] = true
		s.batchStaging.numMessages++
	}
	return nil
}

// closeBatch removes an atomic batch from the open batches, and stops its timer.
func (s *Stream) closeBatch(b *atomicBatch) {
	if s.batches[b.id] != b {
		return
	}
	delete(s.batches, b.id)
	s.clock.StopTimer(&b.idleTimer)
	s.batchBytes -= b.bytes
	s.Env.Batches.Atomic.Add(-1)
}

// closeBatches discards all open batches, releasing their share of the server's limits.
func (s *Stream) closeBatches() {
	for _, b := range s.batches {
		s.closeBatch(b)
	}
	for _, b := range s.fastBatches {
		s.closeFastBatch(b)
	}
}

// dropBatch ends a batch without storing it, and publishes an advisory unless reason is empty.
func (s *Stream) dropBatch(b *atomicBatch, reason string) {
	s.closeBatch(b)
	if reason != "" {
		s.publishBatchAbandonedAdvisory(b.id, reason)
	}
}

// publishBatchAbandonedAdvisory publishes the advisory for an abandoned batch.
func (s *Stream) publishBatchAbandonedAdvisory(id, reason string) {
	s.PublishAdvisory(events.AdvisoryPrefix+"STREAM.BATCH_ABANDONED."+s.Name, "advisory.v1.stream_batch_abandoned", func(ev events.Advisory) any {
		return &events.BatchAbandonedAdvisory{Advisory: ev, Stream: s.Name, Batch: id, Reason: reason}
	})
}

// reconfigureBatches drops the open atomic batches or fast batches if the new configuration c no longer allows them.
func (s *Stream) reconfigureBatches(c *api.StreamConfig) {
	if !c.AllowAtomicPublish {
		for _, b := range s.batches {
			s.dropBatch(b, "incomplete")
		}
	}
	if !c.AllowBatchPublish {
		for _, b := range s.fastBatches {
			s.closeFastBatch(b)
		}
	}
}
