package stream

import (
	"bytes"
	"cmp"
	"strconv"

	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/event"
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

func isFastBatch(reply []byte) bool { return bytes.HasSuffix(reply, headers.FastSuffix) }

// handleFastBatch handles one message of a fast batch. [J-102]
func (br *batcher) handleFastBatch(p *incomingMessage) {
	s := br.stream
	s.ingester.appendAccepted()
	r, ok := headers.ParseFastBatchReply(p.reply)
	b := br.fast[r.ID]
	if why := br.checkFastMessage(&r, ok); why != nil {
		s.ingester.refusePublish(p, &publishRefusal{err: why})
		return
	}
	if api.CheckLevel(p.headers.RequiredLevel) != nil {
		if b != nil {
			br.closeFastBatch(b)
		}
		s.ingester.refusePublish(p, &publishRefusal{err: api.ErrRequiredAPILevel})
		return
	}
	if b == nil {
		b = br.startFastBatch(&r)
		if r.Op == headers.FastStart {
			br.ackFastBatch(p, b)
		}
	}
	s.clock.Real.SetTimer(&b.idleTimer, s.clock.Real.Now()+int64(s.Env.Limits().MaxBatchTimeout))
	s.markFastBatchChanged(b)
	if r.Op == headers.FastPing {
		br.handleFastPing(p, b, &r)
	} else if br.advanceFastBatch(p, b, &r, r.Seq) {
		br.storeFastMessage(p, b, &r)
	}
}

// checkFastMessage returns an error if a message of a fast batch must be refused.
func (br *batcher) checkFastMessage(r *headers.FastBatchReply, parsed bool) *api.Error {
	s := br.stream
	switch {
	case s.Config().Sealed:
		return api.ErrStreamSealed
	case !s.Config().AllowBatchPublish:
		return api.ErrBatchPublishDisabled
	case !parsed:
		return api.ErrBatchPublishInvalidPattern
	case len(r.ID) > maxBatchIDLen:
		return api.ErrBatchPublishInvalidBatchID
	case br.fast[r.ID] == nil && (r.Seq != 1 || r.Op == headers.FastPing):
		return api.ErrBatchPublishUnknownBatchID
	case br.fast[r.ID] == nil && (len(br.fast) >= maxFastBatchesPerStream || s.Env.Batches.Fast.Load() >= maxFastBatchesTotal):
		return api.ErrBatchPublishTooManyInflight
	}
	return nil
}

// startFastBatch opens the batch that the message with the reply subject r begins.
func (br *batcher) startFastBatch(r *headers.FastBatchReply) *fastBatch {
	b := br.openFastBatch(fastBatchProgress{id: r.ID, ackInterval: 1})
	if len(br.fast) == 1 { // otherwise the batch starts slowly, because the others still use the whole budget
		b.ackInterval = br.maxAckInterval(r)
	}
	return b
}

func (br *batcher) openFastBatch(progress fastBatchProgress) *fastBatch {
	s := br.stream
	b := &fastBatch{fastBatchProgress: progress}
	b.idleTimer.Fire = func(int64) {
		br.closeFastBatch(b)
		s.mustCommit = s.mustCommit || s.isReplicated()
	}
	if br.fast == nil {
		br.fast = make(map[string]*fastBatch)
	}
	br.fast[b.id] = b
	s.Env.Batches.Fast.Add(1)
	return b
}

// maxAckInterval returns the most messages that one acknowledgement of a fast batch may cover at the moment.
func (br *batcher) maxAckInterval(r *headers.FastBatchReply) uint64 {
	return max(min(r.Flow, uint64(fastAckBudget/len(br.fast))), 1)
}

func (br *batcher) closeFastBatch(b *fastBatch) {
	s := br.stream
	if br.fast[b.id] != b {
		return
	}
	s.Env.Batches.Fast.Add(-1)
	delete(br.fast, b.id)
	s.clock.StopTimer(&b.idleTimer)
	b.ackInterval = 0
	s.markFastBatchChanged(b)
}

// closeRolledBackFastBatches closes the fast batches that have stored a message above the stream sequence last. Their
// final acknowledgements would otherwise cover messages that a failed commit has lost.
func (br *batcher) closeRolledBackFastBatches(last uint64) {
	for _, b := range br.fast {
		if b.lastStreamSeq > last {
			br.closeFastBatch(b)
		}
	}
}

// advanceFastBatch moves a batch to just before the message with the number next, and reports whether the batch goes
// on. It notifies the publisher if that is not the expected number. A number that goes back always ends the batch,
// because the message may be stored already.
func (br *batcher) advanceFastBatch(p *incomingMessage, b *fastBatch, r *headers.FastBatchReply, next uint64) bool {
	expected := b.lastBatchSeq + 1
	if next == expected {
		return true
	}
	br.respondWhenDurable(p, `{"type":"gap","last_seq":`+strconv.FormatUint(expected, 10)+`,"seq":`+strconv.FormatUint(next, 10)+`}`)
	if r.FailOnGap || next < expected {
		if r.Op != headers.FastPing && r.Op != headers.FastEnd {
			const text = "message of a fast batch is out of order"
			br.stream.reportDropOf(p, &event.Drop{Reason: drops.StreamRefused, Detail: text})
			br.stream.queueTraceOutcome(p, trace.Outcome{Error: text, Drop: drops.StreamRefused.String()})
		}
		br.endFastBatch(p, b)
		return false
	}
	b.lastBatchSeq = next - 1
	return true
}

// handleFastPing repeats the last acknowledgement. A ping also reveals the loss of the messages just before it.
func (br *batcher) handleFastPing(p *incomingMessage, b *fastBatch, r *headers.FastBatchReply) {
	if r.Seq > b.lastBatchSeq {
		if !br.advanceFastBatch(p, b, r, r.Seq+1) {
			return
		}
		br.advanceFastAck(b, r)
	}
	br.stream.queueTraceOutcome(p, trace.Outcome{})
	br.ackFastBatch(p, b)
}

// storeFastMessage stores a message of a fast batch, unless the message is only an end marker. It then queues a
// flow-control acknowledgement or the final acknowledgement, if either is due.
func (br *batcher) storeFastMessage(p *incomingMessage, b *fastBatch, r *headers.FastBatchReply) {
	s := br.stream
	if r.Op == headers.FastEnd {
		br.endFastBatch(p, b)
		return
	}
	why := br.storeFastMessageNow(p)
	switch {
	case why == nil:
		b.lastStreamSeq = s.lastSeq
	case why.err == nil: // a duplicate is no failure: the stream has the message
		s.reportRefusal(p, why)
		s.queueTraceOutcome(p, why.outcome(why.traceText))
	default:
		br.refuseFastMessage(p, b, r, why)
		return
	}
	b.lastBatchSeq = r.Seq
	if r.Op == headers.FastCommit {
		br.endFastBatch(p, b)
	} else if br.advanceFastAck(b, r) {
		br.ackFastBatch(p, b)
	}
}

// advanceFastAck reports whether a flow-control acknowledgement is due. If so, it sets the number to acknowledge and
// adapts the interval.
func (br *batcher) advanceFastAck(b *fastBatch, r *headers.FastBatchReply) bool {
	unacked := b.lastBatchSeq - b.ackedBatchSeq
	if unacked < b.ackInterval {
		return false
	}
	b.ackedBatchSeq += unacked - unacked%b.ackInterval
	b.ackInterval = min(2*b.ackInterval, br.maxAckInterval(r))
	return true
}

// refuseFastMessage reports to the publisher that a message was not stored.
func (br *batcher) refuseFastMessage(p *incomingMessage, b *fastBatch, r *headers.FastBatchReply, why *publishRefusal) {
	s := br.stream
	if !why.isByStore {
		s.reportRefusal(p, why)
	}
	if r.FailOnGap && r.Seq == 1 {
		br.closeFastBatch(b)
		s.queueReply(p, &postCommitEffect{kind: effectRefused, err: why.err}, why.outcome(cmp.Or(why.traceText, why.err.Error())))
		return
	}
	s.queueTraceOutcome(p, why.outcome(why.err.Error()))
	text := why.err.AppendJSON([]byte(`{"type":"err","seq":` + strconv.FormatUint(r.Seq, 10) + `,"error":`))
	br.respondWhenDurable(p, string(append(text, '}')))
	if r.FailOnGap || r.Op == headers.FastCommit {
		br.endFastBatch(p, b)
		return
	}
	b.lastBatchSeq = r.Seq
}

// storeFastMessageNow stores one message of a fast batch at once, without an acknowledgement of its own.
func (br *batcher) storeFastMessageNow(p *incomingMessage) *publishRefusal {
	reply := p.reply
	p.reply = nil
	why := br.stream.ingester.admitNow(p)
	p.reply = reply
	if why == nil || why.isByStore {
		p.item = nil // its trace is complete
	}
	return why
}

// ackFastBatch sends a flow-control acknowledgement.
func (br *batcher) ackFastBatch(p *incomingMessage, b *fastBatch) {
	br.respondWhenDurable(p, `{"type":"ack","seq":`+strconv.FormatUint(b.ackedBatchSeq, 10)+`,"msgs":`+strconv.FormatUint(b.ackInterval, 10)+`}`)
}

// respondWhenDurable sends body as the response to p after the stream's next commit, unless the stream sends no
// acknowledgements.
func (br *batcher) respondWhenDurable(p *incomingMessage, body string) {
	s := br.stream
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
func (br *batcher) endFastBatch(p *incomingMessage, b *fastBatch) {
	s := br.stream
	br.closeFastBatch(b)
	s.mustCommit = true
	s.queueReply(p, &postCommitEffect{kind: effectStored, seq: b.lastStreamSeq, batchID: b.id, batchSize: int(b.lastBatchSeq)}, trace.Outcome{})
}
