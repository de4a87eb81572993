package stream

import (
	"bytes"
	"cmp"
	"strconv"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/trace"
)

// Limits of fast batches.
const (
	maxFastBatchesPerStream = 1000   // open batches of one stream
	maxFastBatchesTotal     = 50_000 // open batches of all streams together
	// fastAckBudget is the number of unacknowledged messages that all open fast batches of a stream share. With n open
	// batches, each batch gets an acknowledgement at least every fastAckBudget/n messages.
	fastAckBudget = 500
)

// fastBatch is a batch whose messages are stored as they arrive.
type fastBatch struct {
	id            string
	nextBatchSeq  uint64 // the next expected sequence within the batch
	ackInterval   uint64 // messages per acknowledgement
	count         int    // number of messages stored
	lastStreamSeq uint64 // stream sequence of the last stored message
	idleTimer     clock.Timer
}

func (s *Stream) isFastBatch(reply []byte) bool { return bytes.HasSuffix(reply, headers.FastSuffix) }

// handleFastBatch handles one message of a fast batch. [J-102]
func (s *Stream) handleFastBatch(p *incomingMessage) {
	s.appendAcceptedMessages()
	if len(p.header) > 0 {
		p.headers.Parse(p.header)
	}
	r, ok := headers.ParseFastBatchReply(p.reply)
	if why := s.checkFastMessage(&r, ok); why != nil {
		s.refusePublish(p, &publishRefusal{err: why})
		return
	}
	if p.traceOnly {
		if r.Op == headers.FastPing || r.Op == headers.FastEnd {
			s.queueTraceOutcome(p, trace.Outcome{})
			return
		}
		s.acceptOrRefuse(p)
		return
	}
	b := s.fastBatches[r.ID]
	if b == nil {
		b = s.openFastBatch(&r)
	}
	s.clock.Real.SetTimer(&b.idleTimer, s.clock.Real.Now()+int64(s.Env.Limits.MaxBatchTimeout))
	if r.Op == headers.FastPing {
		s.queueTraceOutcome(p, trace.Outcome{})
		s.ackFastBatch(p, b.nextBatchSeq-1, b)
		return
	}
	if r.Seq > b.nextBatchSeq {
		s.reportFastBatchGap(p, b, &r)
		if r.FailOnGap {
			return
		}
	}
	s.storeFastMessage(p, b, &r)
}

// checkFastMessage returns an error if a message of a fast batch must be refused.
func (s *Stream) checkFastMessage(r *headers.FastBatchReply, parsed bool) *api.Error {
	switch {
	case !s.Config().AllowBatchPublish:
		return api.ErrBatchPublishDisabled
	case !parsed:
		return api.ErrBatchPublishInvalidPattern
	case len(r.ID) > maxBatchIDLen:
		return api.ErrBatchPublishInvalidBatchID
	case s.fastBatches[r.ID] == nil && r.Seq != 1:
		return api.ErrBatchPublishUnknownBatchID
	case s.fastBatches[r.ID] == nil && (len(s.fastBatches) >= maxFastBatchesPerStream || s.Env.Batches.Fast.Load() >= maxFastBatchesTotal):
		return api.ErrBatchPublishTooManyInflight
	}
	return nil
}

func (s *Stream) openFastBatch(r *headers.FastBatchReply) *fastBatch {
	b := &fastBatch{id: r.ID, nextBatchSeq: 1}
	b.idleTimer.Fire = func(int64) { s.closeFastBatch(b) }
	if s.fastBatches == nil {
		s.fastBatches = make(map[string]*fastBatch)
	}
	s.fastBatches[r.ID] = b
	s.Env.Batches.Fast.Add(1)
	b.ackInterval = max(min(r.Flow, uint64(fastAckBudget/len(s.fastBatches))), 1)
	return b
}

func (s *Stream) closeFastBatch(b *fastBatch) {
	if s.fastBatches[b.id] != b {
		return
	}
	s.Env.Batches.Fast.Add(-1)
	delete(s.fastBatches, b.id)
	s.clock.StopTimer(&b.idleTimer)
}

// reportFastBatchGap notifies the publisher that messages of a fast batch are missing. If the publisher chose the gap
// mode "fail", it also ends the batch.
func (s *Stream) reportFastBatchGap(p *incomingMessage, b *fastBatch, r *headers.FastBatchReply) {
	text := `{"type":"gap","last_seq":` + strconv.FormatUint(b.nextBatchSeq, 10) + `,"seq":` + strconv.FormatUint(r.Seq, 10) + `}`
	s.respondWhenDurable(p, text)
	b.nextBatchSeq = r.Seq
	if r.FailOnGap {
		s.endFastBatch(p, b)
	}
}

// storeFastMessage stores a message of a fast batch, unless the message is only an end marker. It then queues a
// flow-control acknowledgement or the final acknowledgement, if either is due.
func (s *Stream) storeFastMessage(p *incomingMessage, b *fastBatch, r *headers.FastBatchReply) {
	b.nextBatchSeq = r.Seq + 1
	if r.Op == headers.FastEnd {
		s.endFastBatch(p, b)
		return
	}
	seq, why := s.storeFastMessageNow(p)
	if why != nil {
		s.refuseFastMessage(p, b, r, why)
		return
	}
	b.count++
	b.lastStreamSeq = seq
	switch {
	case r.Op == headers.FastCommit:
		s.endFastBatch(p, b)
	case r.Op == headers.FastStart:
		s.ackFastBatch(p, 0, b)
	case r.Seq%b.ackInterval == 0:
		s.ackFastBatch(p, r.Seq, b)
	}
}

// refuseFastMessage reports to the publisher that a message was not stored.
func (s *Stream) refuseFastMessage(p *incomingMessage, b *fastBatch, r *headers.FastBatchReply, why *publishRefusal) {
	err := cmp.Or(why.err, api.ErrStreamDuplicateMessageConflict)
	if p.item != nil { // p.item is nil if the store refused the message; that drop is already counted
		s.countRefused(p, why.err)
	}
	if r.FailOnGap && b.count == 0 && r.Seq == 1 {
		s.closeFastBatch(b)
		s.queueReply(p, &postCommitEffect{kind: effectRefused, err: err, seq: why.seq}, why.outcome(cmp.Or(why.traceText, formatErrorForTrace(err))))
		return
	}
	s.queueTraceOutcome(p, why.outcome(formatErrorForTrace(err)))
	text := err.AppendJSON([]byte(`{"type":"err","seq":` + strconv.FormatUint(r.Seq, 10) + `,"error":`))
	s.respondWhenDurable(p, string(append(text, '}')))
	if r.FailOnGap || r.Op == headers.FastCommit {
		s.endFastBatch(p, b)
	}
}

// storeFastMessageNow checks one message of a fast batch, stores it at once, and returns its sequence.
func (s *Stream) storeFastMessageNow(p *incomingMessage) (uint64, *publishRefusal) {
	if why := s.checkMessage(p); why != nil {
		return 0, why
	}
	unwanted := s.lacksInterest(p.subject)
	if !unwanted {
		if why := s.checkStorable(p); why != nil {
			return 0, why
		}
	}
	reply := p.reply
	p.reply = nil
	defer func() { p.reply, p.item = reply, nil }()
	if unwanted {
		s.skipWithoutInterest(p)
		return s.lastSeq, nil
	}
	s.acceptPublish(p)
	s.appendAcceptedMessages()
	if err := s.recs[len(s.recs)-1].Err; err != nil {
		return 0, &publishRefusal{err: storeErrorToAPI(err)}
	}
	return s.lastSeq, nil
}

// ackFastBatch sends a flow-control acknowledgement for the batch up to seq.
func (s *Stream) ackFastBatch(p *incomingMessage, seq uint64, b *fastBatch) {
	s.respondWhenDurable(p, `{"type":"ack","seq":`+strconv.FormatUint(seq, 10)+`,"msgs":`+strconv.FormatUint(b.ackInterval, 10)+`}`)
}

// respondWhenDurable sends body as the response to p after the stream's next commit.
func (s *Stream) respondWhenDurable(p *incomingMessage, body string) {
	s.mustCommit = true
	reply := bytes.Clone(p.reply)
	s.effects = append(s.effects, postCommitEffect{fn: func(err error) {
		if err == nil {
			s.respondToCommittedWrite(reply, []byte(body))
		}
	}})
}

// endFastBatch closes a fast batch and queues the acknowledgement for the whole batch.
func (s *Stream) endFastBatch(p *incomingMessage, b *fastBatch) {
	s.closeFastBatch(b)
	s.mustCommit = true
	s.queueReply(p, &postCommitEffect{kind: effectStored, seq: b.lastStreamSeq, batchID: b.id, batchSize: b.count}, trace.Outcome{})
}
