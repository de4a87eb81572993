package stream

import (
	"bytes"
	"cmp"
	"errors"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/investigate/drops"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// This file is on the hot path of message handling.

// maxHeaderBytes is the size of the largest header block that is stored. [J-25]
const maxHeaderBytes = 65535

// incomingMessage is a message that is being checked and stored.
type incomingMessage struct {
	subject, reply, header, payload []byte

	headers      headers.Publish
	ttl          time.Duration
	rollup       store.Rollup
	counterValue string              // the new value on a counter stream, for the acknowledgement
	item         *inboxItem          // the inbox item, or nil if the stream itself produced the message
	storedTrace  *storedTraceHeaders // nil unless the message's headers ask for a trace
	sourced      bool                // the message comes from another stream; its lifecycle tracing headers are kept
	traceOnly    bool                // the message is only checked and traced, not stored [T-41]
}

// pendingAck holds what is needed to acknowledge a publish once its message has been appended to the store.
type pendingAck struct {
	reply        []byte
	counterValue string
	msgID        string
	item         *inboxItem
}

// receivePublish is the subscription handler for the stream's subjects. It runs on the publisher's goroutine and only
// copies the message into the inbox. [T-39]
func (s *Stream) receivePublish(p *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
	it := inboxItem{kind: itemPublish, subject: m.Subject, reply: m.Reply, header: m.Header(), payload: m.Payload(), sender: p.Conn()}
	it.isUntracked = p.IsUntrackedEntry(m)
	if m.HdrLen > 0 && protocol.IsMQTTHousekeeping(m.Subject) && !s.acceptsMQTTDomain(&it) {
		return false
	}
	if r := m.Trace; r != nil {
		it.traced = &tracedPublish{recorder: r, event: r.JetStream(s.Name), queued: time.Now()}
		r.Hold()
	}
	if s.inbox.enqueue(it, p.DeferWorkForClient(s)) {
		if p.MayThrottle(m) {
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
	countInboxOverflow(p, m)
	if len(m.Reply) > 0 && !s.Config().NoAck {
		body := (&api.PubAck{Error: api.ErrStreamTooManyRequests, Stream: s.quotedName}).AppendJSON(nil)
		p.RespondForStream(s.outputIntent(), s.Env.Account, bytes.Clone(m.Reply), tooManyRequestsHeader, body)
	}
	return true
}

// tooManyRequestsHeader is the header of a response that asks the publisher to slow down. [J-30]
var tooManyRequestsHeader = []byte("NATS/1.0 429 Too Many Requests\r\n\r\n")

// processPublish processes one message from a client.
func (s *Stream) processPublish(it *inboxItem) {
	p := incomingMessage{subject: it.subject, reply: it.reply, header: it.header, payload: it.payload, item: it}
	if it.traced != nil {
		p.traceOnly, p.storedTrace = it.traced.recorder.Only(), s.newStoredTraceHeaders(it)
	}
	if s.isFastBatch(it.reply) {
		s.handleFastBatch(&p)
		return
	}
	if len(p.header) > 0 {
		p.headers.Parse(p.header)
		if len(p.headers.BatchID) > 0 {
			s.handleAtomicBatch(&p)
			return
		}
	}
	s.acceptOrRefuse(&p)
}

// acceptOrRefuse checks one message, and either queues it to be stored or responds with the reason why it is refused.
func (s *Stream) acceptOrRefuse(p *incomingMessage) {
	if why := s.checkMessage(p); why != nil {
		s.refusePublish(p, why)
		return
	}
	unwanted := s.lacksInterest(p.subject)
	if !unwanted {
		if why := s.checkStorable(p); why != nil {
			s.refusePublish(p, why)
			return
		}
	}
	switch {
	case p.traceOnly:
		o := trace.Outcome{Subject: string(p.subject), NoInterest: unwanted}
		if !unwanted && p.item != nil && p.item.traced.recorder.AsksForRoom() {
			// The trace reports whether the message would fit. Append the messages accepted before it first, because
			// they may use up the remaining space.
			s.appendAcceptedMessages()
			if err := s.Messages.CheckRoom(&store.Record{Subject: p.subject, Header: p.header, Payload: p.payload, Rollup: p.rollup}); err != nil {
				o = trace.Outcome{Error: err.Error()}
			}
		}
		s.queueTraceOutcome(p, o)
	case unwanted && string(protocol.HeaderValue(p.header, protocol.IfWantedHeader)) == "true":
		s.needsLeaderCheck = true // if this leader is stale, the new leader may have a consumer for the message
		s.queueReply(p, &postCommitEffect{kind: effectIgnored}, trace.Outcome{Subject: string(p.subject), NoInterest: true})
	case unwanted:
		s.skipWithoutInterest(p)
	default:
		s.acceptPublish(p)
	}
}

// refusePublish queues the response to a message that is not stored: an error, or the acknowledgement of a duplicate.
func (s *Stream) refusePublish(p *incomingMessage, why *publishRefusal) {
	s.countRefused(p, why)
	e := postCommitEffect{kind: effectRefused, err: why.err, seq: why.seq}
	text := why.traceText
	if why.err == nil {
		e.kind = effectDuplicate
	} else if text == "" {
		text = formatErrorForTrace(why.err)
	}
	s.queueReply(p, &e, why.outcome(text))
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

// skipWithoutInterest assigns a sequence to a message that no consumer is interested in, and acknowledges the message without
// storing it. [J-27]
func (s *Stream) skipWithoutInterest(p *incomingMessage) {
	s.appendAcceptedMessages()
	s.countDroppedPublish(drops.StreamNoInterest, p, droppedMessage{seq: s.lastSeq + 1})
	s.mustCommit = true
	switch p.rollup { // a rollup applies even though the message is not stored
	case store.RollupSubject, store.RollupMatching:
		_, _ = s.purge(store.Purge{Filter: string(p.subject)}, store.CauseRollup) // the commit reports any error
	case store.RollupAll:
		_, _ = s.purge(store.Purge{}, store.CauseRollup) // the commit reports any error
	}
	s.lastSeq++
	s.skipTo(s.lastSeq + 1)
	s.dedupe.lastID = string(p.headers.MsgID)
	if p.headers.MsgID != nil {
		s.dedupe.add(s.dedupe.lastID, s.lastSeq, s.clock.Now())
	}
	if s.isReplicated() {
		s.metadataChanges = append(s.metadataChanges, metadataChange{Kind: metadataMsgID, ID: msgIDRecord{ID: s.dedupe.lastID, Seq: s.lastSeq, At: s.clock.Now()}})
	}
	s.queueReply(p, &postCommitEffect{kind: effectStored, seq: s.lastSeq}, trace.Outcome{
		Subject: string(p.subject), NoInterest: true, Drop: drops.StreamNoInterest.String(), StreamDetail: trace.StreamDetail{Seq: s.lastSeq},
	})
}

// acceptPublish queues a message that has passed all checks. appendAcceptedMessages later appends it to the store.
func (s *Stream) acceptPublish(p *incomingMessage) {
	s.raiseTTLToDeleteMarkerTTL(p)
	s.mustCommit = true
	s.lastSeq++
	s.recs = append(s.recs, store.Record{
		Time: s.nextTimestamp(), TTL: p.ttl, Subject: p.subject, Header: s.storedHeader(p), Payload: p.payload, Rollup: p.rollup,
	})
	o := pendingAck{reply: p.reply, counterValue: p.counterValue, item: p.item}
	if p.headers.MsgID != nil {
		o.msgID = string(p.headers.MsgID)
		s.dedupe.add(o.msgID, s.lastSeq, s.clock.Now())
	}
	s.pendingAcks = append(s.pendingAcks, o)
}

// nextTimestamp returns the timestamp of the next message. Timestamps stay in order across a small difference between clocks, but
// do not follow one from the future. [J-171]
func (s *Stream) nextTimestamp() int64 {
	if s.lastTime < s.clock.Now() || s.clock.IsFuture(s.lastTime) {
		s.lastTime = s.clock.Now()
	}
	return s.lastTime
}

// storedHeader returns the header block to store with a message. It removes any status code from the first line, and
// the headers that this server added. It also disables tracing, so that deliveries of the message are not traced again.
// [T-40]
func (s *Stream) storedHeader(p *incomingMessage) []byte {
	hdr := p.header
	if len(hdr) == 0 {
		return nil
	}
	h := &p.headers
	if h.HasRequestInfo {
		hdr = protocol.AppendWithoutRequestInfo(nil, hdr)
		if len(hdr) == len(api.HeaderVersion+"\r\n\r\n") {
			// The publisher sent no headers: the block held only the request info header, which the server had added.
			return nil
		}
	}
	if p.storedTrace != nil {
		hdr = headers.DisableTrace(hdr)
	}
	if h.HasStatus {
		hdr = headers.StripStatus(hdr)
	}
	if !p.sourced {
		hdr = p.storedTrace.addLifecycleHeaders(events.StripLifecycleHeaders(hdr))
	}
	return hdr
}

// appendAcceptedMessages appends all accepted messages to the store in one call.
func (s *Stream) appendAcceptedMessages() {
	if s.numAppended == len(s.recs) {
		return
	}
	recs, owners := s.recs[s.numAppended:], s.pendingAcks[s.numAppended:]
	s.numAppended = len(s.recs)
	s.makeRoomFor(recs)
	previous := s.findPrevSeqsForRepublish(recs)
	_, err := s.storeForWrite().Append(recs, false)
	for i := range recs {
		s.queueAppendResponse(&recs[i], &owners[i], err)
		if previous != nil && recs[i].Err == nil {
			s.effects = append(s.effects, postCommitEffect{kind: effectRepublish, record: &recs[i], seq: previous[i]})
		}
	}
	s.lastSeq = s.Messages.State().LastSeq
	s.onMessagesAppended(recs)
}

// queueAppendResponse queues the acknowledgement for a record that was passed to the store, or the error response if
// the store refused it.
func (s *Stream) queueAppendResponse(r *store.Record, o *pendingAck, err error) {
	if r.Err == nil && err != nil {
		r.Err = err
	}
	if r.Err != nil {
		refusal := storeErrorToAPI(r.Err)
		s.countStoreRefusal(r, o, refusal)
		if o.msgID != "" {
			s.dedupe.remove(o.msgID)
		}
		if errors.Is(r.Err, store.ErrFull) {
			s.Env.Host.RecordRefusedWrite(r.Err)
		}
		p := incomingMessage{reply: o.reply, item: o.item}
		s.queueReply(&p, &postCommitEffect{kind: effectRefused, err: refusal}, trace.Outcome{
			Subject: string(r.Subject), Error: r.Err.Error(), Drop: events.StoreDropReason(r.Err).String(),
		})
		return
	}
	s.dedupe.lastID = o.msgID
	if o.msgID != "" {
		s.dedupe.setSeq(o.msgID, r.Seq)
	}
	e := postCommitEffect{kind: effectStored, seq: r.Seq, counterValue: o.counterValue}
	if o.item != nil {
		e.numPublishes, e.record, e.sender, e.isUntracked = 1, r, o.item.sender, o.item.isUntracked
	}
	if o.item != nil && o.item.traced != nil {
		e.traced = o.item.traced
		e.traced.outcome.Subject, e.traced.outcome.Seq = string(r.Subject), r.Seq
	}
	s.queuePostCommitEffect(&e, o.reply)
	s.setMessageTimers(r)
}

// storeErrorToAPI returns the API error for a message that the store has refused with err.
func storeErrorToAPI(err error) *api.Error {
	if errors.Is(err, store.ErrFull) {
		return api.ErrInsufficientResources
	}
	return api.ErrStreamStoreFailed.With(err)
}

// findPrevSeqsForRepublish returns, for each record, the sequence of the previous message on the same subject. Republished
// messages carry that sequence in a header. It returns nil if the stream does not republish. [J-91]
func (s *Stream) findPrevSeqsForRepublish(recs []store.Record) []uint64 {
	if s.republish == nil {
		return nil
	}
	list := make([]uint64, len(recs))
	seen := make(map[string]uint64)
	for i := range recs {
		subj := string(recs[i].Subject)
		last, ok := seen[subj]
		if !ok {
			if s.isRollingUp() {
				s.settleLastMessage(subj)
			}
			last = s.Messages.SubjectState(subj).Last
		}
		list[i] = last
		seen[subj] = cmp.Or(recs[i].Seq, s.Messages.State().LastSeq+uint64(i)+1)
	}
	return list
}
