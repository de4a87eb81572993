package stream

import (
	"bytes"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// This file is on the hot path of message handling.

// receivePublish is the subscription handler for the stream's subjects. It runs on the publisher's goroutine and only
// copies the message into the inbox. [T-39]
func (s *Stream) receivePublish(p *core.Publisher, sub *core.Subscription, m *core.Msg) bool {
	if m.IsServerResponse() && s.wouldStoreAsKey(m.Subject) {
		p.RecordDrop(m, drops.PublishDenied, nil)
		return true // or a consumer would send it again at once
	}
	it := inboxItem{kind: itemPublish, subject: m.Subject, reply: m.Reply, header: m.Header(), payload: m.Payload(), sender: p.Conn()}
	it.isUntracked = p.IsUntrackedEntry(m)
	it.serial = m.Serial()
	if m.HdrLen > 0 && protocol.IsMQTTHousekeeping(m.Subject) && !s.acceptsMQTTDomain(&it) {
		return false
	}
	if m.HdrLen > 0 {
		var isCopy bool
		it.scope, isCopy = p.ScopeFor(sub, m)
		if isCopy {
			it.header = confineCopy(it.subject, it.header)
		}
	}
	if r := m.Trace; r != nil {
		it.traced = &tracedPublish{recorder: r, event: r.JetStream(s.Name), queued: time.Now(), follow: s.listFollowRequests(m)}
		it.traced.event.HasLifecycleSpans = s.Env.TraceLifecycle
		r.Hold()
	}
	if s.inbox.enqueue(it, p.DeferWorkForClient(s)) {
		if p.MayThrottle(m) || (areInboxesCrowded() && p.MayWait()) {
			s.throttle(p, m.Size())
		}
		return true
	}
	gone := s.stopping.Load() && !s.isRelocated.Load()
	if it.traced != nil {
		o := trace.Outcome{Error: api.ErrStreamTooManyRequests.Description, Drop: drops.TooManyRequests.String()}
		if gone {
			o = trace.Outcome{Error: ErrStreamGone.Error()}
		}
		it.traced.event.Complete(o)
		p.FinishTrace(m.Trace)
	}
	if gone {
		return false
	}
	p.RecordDrop(m, drops.TooManyRequests, nil)
	p.CountLost(m)
	if len(m.Reply) > 0 && !s.Config().NoAck {
		body := (&api.PubAck{Error: api.ErrStreamTooManyRequests, Stream: s.quotedName}).AppendJSON(nil)
		p.RespondForStream(s.outputIntent(), s.Env.Account, bytes.Clone(m.Reply), tooManyRequestsHeader, body)
	}
	return true
}

// tooManyRequestsHeader is the header of a response that asks the publisher to slow down. [J-30]
var tooManyRequestsHeader = []byte("NATS/1.0 429 Too Many Requests\r\n\r\n")

// processPublish processes one message from a client.
func (in *ingester) processPublish(it *inboxItem) {
	s := in.stream
	p := incomingMessage{
		origin: fromPublish, subject: it.subject, reply: it.reply, header: it.header, payload: it.payload, item: it, scope: it.scope,
	}
	if it.traced != nil {
		p.traceOnly, p.storedTrace = it.traced.recorder.Only(), s.newStoredTraceHeaders(it)
	}
	if len(p.header) > 0 {
		p.headers.Parse(p.header)
	}
	if isFastBatch(it.reply) || len(p.headers.BatchID) > 0 {
		in.processBatchMessage(&p)
		return
	}
	in.acceptOrRefuse(&p)
}

// processBatchMessage processes a message of a fast or atomic batch.
func (in *ingester) processBatchMessage(p *incomingMessage) {
	switch s := in.stream; {
	case p.traceOnly: // [T-41]
		s.queueTraceOutcome(p, trace.Outcome{Error: "batch publish does not support trace-only messages"})
	case isFastBatch(p.reply):
		s.batcher.handleFastBatch(p)
	default:
		s.batcher.handleAtomicBatch(p)
	}
}

// acceptOrRefuse checks a published message, and either accepts it or responds with the reason why it is not stored.
func (in *ingester) acceptOrRefuse(p *incomingMessage) {
	s := in.stream
	why := in.check(p)
	switch {
	case why != nil:
		in.refusePublish(p, why)
	case p.traceOnly:
		s.queueTraceOutcome(p, in.predictOutcome(p))
	case p.isUnwanted && string(protocol.HeaderValue(p.header, protocol.IfWantedHeader)) == "true":
		s.needsLeaderCheck = true // if this leader is stale, the new leader may have a consumer for the message
		s.queueReply(p, &postCommitEffect{kind: effectIgnored}, trace.Outcome{Subject: string(p.subject), NoInterest: true})
	default:
		in.accept(p)
	}
}

// predictOutcome returns what would become of a trace-only message that has passed its checks. [T-41]
func (in *ingester) predictOutcome(p *incomingMessage) trace.Outcome {
	if !p.isUnwanted && p.item != nil && p.item.traced.recorder.AsksForRoom() {
		in.appendAccepted() // they may use up the remaining space
		rec := store.Record{Subject: p.subject, Header: p.header, Payload: p.payload, Rollup: p.rollup}
		if err := in.stream.Messages.CheckRoom(&rec); err != nil {
			return trace.Outcome{Error: err.Error()}
		}
	}
	return trace.Outcome{Subject: string(p.subject), NoInterest: p.isUnwanted}
}

// refusePublish queues the response to a message that is not stored: an error, or the acknowledgement of a duplicate.
func (in *ingester) refusePublish(p *incomingMessage, why *publishRefusal) {
	in.stream.reportRefusal(p, why)
	e := postCommitEffect{kind: effectRefused, err: why.err, seq: why.seq}
	text := why.traceText
	if why.err == nil {
		e.kind = effectDuplicate
	} else if text == "" {
		text = why.err.Error()
	}
	in.stream.queueReply(p, &e, why.outcome(text))
}

// queueReply queues e, the response to message p, until the next commit. If the message has an unfinished trace,
// sending e also completes that trace with outcome o.
func (s *Stream) queueReply(p *incomingMessage, e *postCommitEffect, o trace.Outcome) {
	s.needsLeaderCheck = s.needsLeaderCheck || e.kind == effectRefused
	e.isUntracked = p.item != nil && p.item.isUntracked
	if p.item != nil && p.item.traced != nil {
		e.traced, p.item.traced.outcome = p.item.traced, o
		p.item = nil
	}
	s.queuePostCommitEffect(e, p.reply)
}

// queuePostCommitEffect queues e until the next commit. It is then sent to reply, unless the stream sends no
// acknowledgements.
func (s *Stream) queuePostCommitEffect(e *postCommitEffect, reply []byte) {
	if !s.Config().NoAck {
		e.reply = reply
	}
	s.effects = append(s.effects, *e)
}

// queueTraceOutcome completes a message's trace without queuing a reply.
func (s *Stream) queueTraceOutcome(p *incomingMessage, o trace.Outcome) {
	if p.item != nil && p.item.traced != nil {
		p.item.traced.outcome = o
		s.effects = append(s.effects, postCommitEffect{traced: p.item.traced})
		p.item = nil
	}
}
