package stream

import (
	"bytes"
	"cmp"
	"strconv"

	"github.com/midge-nats/midge/internal/investigate/drops"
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
	fastBatchProgress
	isChanged bool // the batch is in Stream.changedFastBatches
	idleTimer clock.Timer
}

func (s *Stream) isFastBatch(reply []byte) bool { return bytes.HasSuffix(reply, headers.FastSuffix) }

// handleFastBatch handles one message of a fast batch. [J-102]
func (s *Stream) handleFastBatch(p *incomingMessage) {
	s.appendAcceptedMessages()
	if len(p.header) > 0 {
		p.headers.Parse(p.header)
	}
	r, ok := headers.ParseFastBatchReply(p.reply)
	b := s.fastBatches[r.ID]
	if why := s.checkFastMessage(&r, ok); why != nil {
		s.refusePublish(p, &publishRefusal{err: why})
		return
	}
	if api.CheckLevel(p.headers.RequiredLevel) != nil {
		if b != nil && !p.traceOnly {
			s.closeFastBatch(b)
		}
		s.refusePublish(p, &publishRefusal{err: api.ErrRequiredAPILevel})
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
	if b == nil {
		if b = s.startFastBatch(&r); r.Op == headers.FastStart {
			s.ackFastBatch(p, b)
		}
	}
	s.clock.Real.SetTimer(&b.idleTimer, s.clock.Real.Now()+int64(s.Env.Limits.MaxBatchTimeout))
	s.markFastBatchChanged(b)
	if r.Op == headers.FastPing {
		s.handleFastPing(p, b, &r)
	} else if s.advanceFastBatch(p, b, &r, r.Seq) {
		s.storeFastMessage(p, b, &r)
	}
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
	case s.fastBatches[r.ID] == nil && (r.Seq != 1 || r.Op == headers.FastPing):
		return api.ErrBatchPublishUnknownBatchID
	case s.fastBatches[r.ID] == nil && (len(s.fastBatches) >= maxFastBatchesPerStream || s.Env.Batches.Fast.Load() >= maxFastBatchesTotal):
		return api.ErrBatchPublishTooManyInflight
	}
	return nil
}

// startFastBatch opens the batch that the message with the reply subject r begins.
func (s *Stream) startFastBatch(r *headers.FastBatchReply) *fastBatch {
	b := s.openFastBatch(fastBatchProgress{id: r.ID, ackInterval: 1})
	if len(s.fastBatches) == 1 { // otherwise the batch starts slowly, because the others still use the whole budget
		b.ackInterval = s.maxAckInterval(r)
	}
	return b
}

func (s *Stream) openFastBatch(progress fastBatchProgress) *fastBatch {
	b := &fastBatch{fastBatchProgress: progress}
	b.idleTimer.Fire = func(int64) {
		s.closeFastBatch(b)
		s.mustCommit = s.mustCommit || s.isReplicated()
	}
	if s.fastBatches == nil {
		s.fastBatches = make(map[string]*fastBatch)
	}
	s.fastBatches[b.id] = b
	s.Env.Batches.Fast.Add(1)
	return b
}

// maxAckInterval returns the most messages that one acknowledgement of a fast batch may cover at the moment.
func (s *Stream) maxAckInterval(r *headers.FastBatchReply) uint64 {
	return max(min(r.Flow, uint64(fastAckBudget/len(s.fastBatches))), 1)
}

func (s *Stream) closeFastBatch(b *fastBatch) {
	if s.fastBatches[b.id] != b {
		return
	}
	s.Env.Batches.Fast.Add(-1)
	delete(s.fastBatches, b.id)
	s.clock.StopTimer(&b.idleTimer)
	b.ackInterval = 0
	s.markFastBatchChanged(b)
}

// closeRolledBackFastBatches closes the fast batches that have stored a message above the stream sequence last. Their final
// acknowledgements would otherwise cover messages that a failed commit has lost.
func (s *Stream) closeRolledBackFastBatches(last uint64) {
	for _, b := range s.fastBatches {
		if b.lastStreamSeq > last {
			s.closeFastBatch(b)
		}
	}
}

// advanceFastBatch moves a batch to just before the message with the number next, and reports whether the batch goes on. It
// notifies the publisher if that is not the expected number. A number that goes back always ends the batch, because the
// message may be stored already.
func (s *Stream) advanceFastBatch(p *incomingMessage, b *fastBatch, r *headers.FastBatchReply, next uint64) bool {
	expected := b.lastBatchSeq + 1
	if next == expected {
		return true
	}
	s.respondWhenDurable(p, `{"type":"gap","last_seq":`+strconv.FormatUint(expected, 10)+`,"seq":`+strconv.FormatUint(next, 10)+`}`)
	if r.FailOnGap || next < expected {
		if r.Op != headers.FastPing && r.Op != headers.FastEnd {
			const text = "message of a fast batch is out of order"
			s.countDroppedPublish(drops.StreamRefused, p, droppedMessage{detail: text})
			s.queueTraceOutcome(p, trace.Outcome{Error: text, Drop: drops.StreamRefused.String()})
		}
		s.endFastBatch(p, b)
		return false
	}
	b.lastBatchSeq = next - 1
	return true
}

// handleFastPing repeats the last acknowledgement. A ping also reveals the loss of the messages just before it.
func (s *Stream) handleFastPing(p *incomingMessage, b *fastBatch, r *headers.FastBatchReply) {
	if r.Seq > b.lastBatchSeq {
		if !s.advanceFastBatch(p, b, r, r.Seq+1) {
			return
		}
		s.advanceFastAck(b, r)
	}
	s.queueTraceOutcome(p, trace.Outcome{})
	s.ackFastBatch(p, b)
}

// storeFastMessage stores a message of a fast batch, unless the message is only an end marker. It then queues a
// flow-control acknowledgement or the final acknowledgement, if either is due.
func (s *Stream) storeFastMessage(p *incomingMessage, b *fastBatch, r *headers.FastBatchReply) {
	if r.Op == headers.FastEnd {
		s.endFastBatch(p, b)
		return
	}
	switch seq, why := s.storeFastMessageNow(p); {
	case why == nil:
		b.lastStreamSeq = seq
	case why.err == nil: // a duplicate is no failure: the stream has the message
		s.countRefused(p, why)
		s.queueTraceOutcome(p, why.outcome(why.traceText))
	default:
		s.refuseFastMessage(p, b, r, why)
		return
	}
	b.lastBatchSeq = r.Seq
	if r.Op == headers.FastCommit {
		s.endFastBatch(p, b)
	} else if s.advanceFastAck(b, r) {
		s.ackFastBatch(p, b)
	}
}

// advanceFastAck reports whether a flow-control acknowledgement is due. If so, it sets the number to acknowledge and
// adapts the interval.
func (s *Stream) advanceFastAck(b *fastBatch, r *headers.FastBatchReply) bool {
	unacked := b.lastBatchSeq - b.ackedBatchSeq
	if unacked < b.ackInterval {
		return false
	}
	b.ackedBatchSeq += unacked - unacked%b.ackInterval
	b.ackInterval = min(2*b.ackInterval, s.maxAckInterval(r))
	return true
}

// refuseFastMessage reports to the publisher that a message was not stored.
func (s *Stream) refuseFastMessage(p *incomingMessage, b *fastBatch, r *headers.FastBatchReply, why *publishRefusal) {
	if p.item != nil { // p.item is nil if the store refused the message; that drop is already counted
		s.countRefused(p, why)
	}
	if r.FailOnGap && r.Seq == 1 {
		s.closeFastBatch(b)
		s.queueReply(p, &postCommitEffect{kind: effectRefused, err: why.err}, why.outcome(cmp.Or(why.traceText, formatErrorForTrace(why.err))))
		return
	}
	s.queueTraceOutcome(p, why.outcome(formatErrorForTrace(why.err)))
	text := why.err.AppendJSON([]byte(`{"type":"err","seq":` + strconv.FormatUint(r.Seq, 10) + `,"error":`))
	s.respondWhenDurable(p, string(append(text, '}')))
	if r.FailOnGap || r.Op == headers.FastCommit {
		s.endFastBatch(p, b)
		return
	}
	b.lastBatchSeq = r.Seq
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

// ackFastBatch sends a flow-control acknowledgement.
func (s *Stream) ackFastBatch(p *incomingMessage, b *fastBatch) {
	s.respondWhenDurable(p, `{"type":"ack","seq":`+strconv.FormatUint(b.ackedBatchSeq, 10)+`,"msgs":`+strconv.FormatUint(b.ackInterval, 10)+`}`)
}

// respondWhenDurable sends body as the response to p after the stream's next commit, unless the stream sends no
// acknowledgements.
func (s *Stream) respondWhenDurable(p *incomingMessage, body string) {
	if s.Config().NoAck {
		return
	}
	s.mustCommit = true
	reply := bytes.Clone(p.reply)
	s.effects = append(s.effects, postCommitEffect{fn: func(err error) {
		if err == nil {
			s.respondToCommittedWrite(reply, []byte(body))
		}
	}})
}

// endFastBatch closes a fast batch and queues the acknowledgement for the whole batch. Its count is a message
// number, so that the publisher can compare it with its own counter; gaps and refusals were reported before.
func (s *Stream) endFastBatch(p *incomingMessage, b *fastBatch) {
	s.closeFastBatch(b)
	s.mustCommit = true
	s.queueReply(p, &postCommitEffect{kind: effectStored, seq: b.lastStreamSeq, batchID: b.id, batchSize: int(b.lastBatchSeq)}, trace.Outcome{})
}
