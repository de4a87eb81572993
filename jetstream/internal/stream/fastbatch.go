package stream

import (
	"bytes"
	"strconv"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/trace"
)

// Limits of fast batches.
const (
	maxFastPerStream = 1000
	maxFastTotal     = 50_000
	fastAckBudget    = 500
)

// fastBatch is a batch whose messages are stored as they arrive.
type fastBatch struct {
	id    string
	next  uint64 // the next expected sequence within the batch
	every uint64 // messages per acknowledgement
	count int    // number of messages stored
	last  uint64 // stream sequence of the last stored message
	idle  clock.Timer
}

func (s *Stream) isFastBatch(reply []byte) bool { return bytes.HasSuffix(reply, headers.FastSuffix) }

// handleFast handles one message of a fast batch. [J-102]
func (s *Stream) handleFast(p *publication) {
	s.appendAccepted()
	if len(p.header) > 0 {
		p.headers.Parse(p.header)
	}
	r, ok := headers.ParseFast(p.reply)
	if why := s.admitFast(&r, ok); why != nil {
		s.refuse(p, &refusal{err: why})
		return
	}
	if p.traceOnly {
		if r.Op == headers.FastPing || r.Op == headers.FastEnd {
			s.finishTraced(p, trace.Outcome{})
			return
		}
		s.storeOrRefuse(p)
		return
	}
	b := s.fast[r.ID]
	if b == nil {
		b = s.openFast(&r)
	}
	s.clock.Set(&b.idle, s.clock.Now()+int64(s.Env.Limits.MaxBatchTimeout))
	if r.Op == headers.FastPing {
		s.finishTraced(p, trace.Outcome{})
		s.ackFast(p, b.next-1, b)
		return
	}
	if r.Seq > b.next {
		s.reportGap(p, b, &r)
		if r.Fail {
			return
		}
	}
	s.storeFastMessage(p, b, &r)
}

// admitFast returns an error if a message of a fast batch must be refused.
func (s *Stream) admitFast(r *headers.FastReply, parsed bool) *api.Error {
	switch {
	case !s.Config().AllowBatchPublish:
		return api.ErrBatchPublishDisabled
	case !parsed:
		return api.ErrBatchPublishInvalidPattern
	case len(r.ID) > maxBatchID:
		return api.ErrBatchPublishInvalidBatchID
	case s.fast[r.ID] == nil && r.Seq != 1:
		return api.ErrBatchPublishUnknownBatchID
	case s.fast[r.ID] == nil && (len(s.fast) >= maxFastPerStream || s.Env.Batches.Fast.Load() >= maxFastTotal):
		return api.ErrBatchPublishTooManyInflight
	}
	return nil
}

func (s *Stream) openFast(r *headers.FastReply) *fastBatch {
	b := &fastBatch{id: r.ID, next: 1}
	b.idle.Fire = func(int64) { s.closeFast(b) }
	if s.fast == nil {
		s.fast = make(map[string]*fastBatch)
	}
	s.fast[r.ID] = b
	s.Env.Batches.Fast.Add(1)
	b.every = max(min(r.Flow, uint64(fastAckBudget/len(s.fast))), 1)
	return b
}

func (s *Stream) closeFast(b *fastBatch) {
	if s.fast[b.id] != b {
		return
	}
	s.Env.Batches.Fast.Add(-1)
	delete(s.fast, b.id)
	s.clock.Stop(&b.idle)
}

// reportGap notifies the publisher that messages of a fast batch are missing. If the publisher chose the gap mode
// "fail", it also ends the batch.
func (s *Stream) reportGap(p *publication, b *fastBatch, r *headers.FastReply) {
	text := `{"type":"gap","last_seq":` + strconv.FormatUint(b.next, 10) + `,"seq":` + strconv.FormatUint(r.Seq, 10) + `}`
	s.respondWhenDurable(p, text)
	b.next = r.Seq
	if r.Fail {
		s.endFast(p, b)
	}
}

// storeFastMessage stores a message of a fast batch, unless the message is only an end marker. It then queues a
// flow-control acknowledgement or the final acknowledgement, if either is due.
func (s *Stream) storeFastMessage(p *publication, b *fastBatch, r *headers.FastReply) {
	b.next = r.Seq + 1
	if r.Op == headers.FastEnd {
		s.endFast(p, b)
		return
	}
	seq, why := s.storeNow(p)
	if why != nil {
		s.fastRefused(p, b, r, why)
		return
	}
	b.count++
	b.last = seq
	switch {
	case r.Op == headers.FastCommit:
		s.endFast(p, b)
	case r.Op == headers.FastStart:
		s.ackFast(p, 0, b)
	case r.Seq%b.every == 0:
		s.ackFast(p, r.Seq, b)
	}
}

// fastRefused reports to the publisher that a message was not stored.
func (s *Stream) fastRefused(p *publication, b *fastBatch, r *headers.FastReply, why *refusal) {
	if why.err == nil {
		why.err = api.ErrStreamDuplicateMessageConflict
	}
	if r.Fail && b.count == 0 && r.Seq == 1 {
		s.closeFast(b)
		s.refuse(p, why)
		return
	}
	s.finishTraced(p, trace.Outcome{Error: traceError(why.err)})
	text := why.err.AppendJSON([]byte(`{"type":"err","seq":` + strconv.FormatUint(r.Seq, 10) + `,"error":`))
	s.respondWhenDurable(p, string(append(text, '}')))
	if r.Fail || r.Op == headers.FastCommit {
		s.endFast(p, b)
	}
}

// storeNow checks and stores one message and returns its sequence.
func (s *Stream) storeNow(p *publication) (uint64, *refusal) {
	if why := s.check(p); why != nil {
		return 0, why
	}
	unwanted := s.nobodyWants(p.subject)
	if !unwanted {
		if why := s.admit(p); why != nil {
			return 0, why
		}
	}
	reply := p.reply
	p.reply = nil
	defer func() { p.reply, p.item = reply, nil }()
	if unwanted {
		s.skip(p)
		return s.last, nil
	}
	s.accept(p)
	s.appendAccepted()
	if err := s.recs[len(s.recs)-1].Err; err != nil {
		return 0, &refusal{err: refusedBy(err)}
	}
	return s.last, nil
}

// ackFast sends a flow-control acknowledgement for the batch up to seq.
func (s *Stream) ackFast(p *publication, seq uint64, b *fastBatch) {
	s.respondWhenDurable(p, `{"type":"ack","seq":`+strconv.FormatUint(seq, 10)+`,"msgs":`+strconv.FormatUint(b.every, 10)+`}`)
}

// respondWhenDurable replies with body once the turn is durable.
func (s *Stream) respondWhenDurable(p *publication, body string) {
	s.mustCommit = true
	reply := bytes.Clone(p.reply)
	s.effects = append(s.effects, effect{fn: func(err error) {
		if err == nil {
			s.acknowledge(reply, []byte(body))
		}
	}})
}

// endFast closes a fast batch and queues the acknowledgement for the whole batch.
func (s *Stream) endFast(p *publication, b *fastBatch) {
	s.closeFast(b)
	s.mustCommit = true
	s.finish(p, &effect{kind: effectStored, seq: b.last, batch: b.id, count: b.count}, trace.Outcome{})
}
