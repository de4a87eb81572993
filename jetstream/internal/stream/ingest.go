package stream

import (
	"fmt"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/internal/msgid"
	"github.com/midge-nats/midge/jetstream/internal/source"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// This file is on the hot path of message handling.

// ingester is the one way into a stream. Whatever its origin, a message is checked, accepted and then appended to the
// store, and stepTable says which steps it takes on the way. Only a restore, which copies a whole stream before that
// starts, writes messages to the store itself. [J-180]
type ingester struct {
	stream *Stream

	recs        []store.Record // the messages accepted in this turn
	pendingAcks []pendingAck   // element i has what is left to do once recs[i] is appended
	numAppended int            // number of leading elements of recs that are already in the store
	lastTime    int64          // timestamp of the last message, in Unix nanoseconds
	staging     *batchStaging  // pending changes of the atomic batch being checked, or nil
	writeOrder  writeOrder     // only for the streams of MQTT
}

// incomingMessage is a message on its way through the ingester.
type incomingMessage struct {
	subject, reply, header, payload []byte

	headers     headers.Publish      // parsed from header
	item        *inboxItem           // the inbox item of a publish, or nil
	storedTrace *storedTraceHeaders  // nil unless the message's headers ask for a trace
	copyOf      source.MessageOrigin // zero unless the message is mirrored or sourced
	scope       *access.Scope        // the subjects that a publish may affect, if not all
	replacedSeq uint64               // for a delete marker, the sequence of the expired message
	origin      origin
	traceOnly   bool // the message is only checked and traced, not stored [T-41]

	// Set by the checks.
	isUnwanted    bool // the stream has interest retention, and no consumer wants the message
	rollup        store.Rollup
	ttl           time.Duration
	counterValue  string // the new value on a counter stream, for the acknowledgement
	endedSchedule string // the subject of the schedule that the message ends, or ""
}

func (p *incomingMessage) takes(st step) bool { return p.origin.takes(st) }

// isSkipped reports whether the message only gets a sequence, without being stored.
func (p *incomingMessage) isSkipped() bool { return p.isUnwanted && p.takes(stepInterest) }

// admit checks a message and accepts it, or returns why it is not stored.
func (in *ingester) admit(p *incomingMessage) *publishRefusal {
	why := in.check(p)
	if why == nil {
		in.accept(p)
	}
	return why
}

// admitNow is like admit, but also appends the message, so that the result includes a refusal by the store.
func (in *ingester) admitNow(p *incomingMessage) *publishRefusal {
	if why := in.admit(p); why != nil || p.isSkipped() {
		return why
	}
	in.appendAccepted()
	if err := in.lastRecord().Err; err != nil {
		return &publishRefusal{err: storeErrorToAPI(err), isByStore: true}
	}
	return nil
}

// lastRecord returns the message that was accepted last. There must be one in this turn.
func (in *ingester) lastRecord() *store.Record { return &in.recs[len(in.recs)-1] }

// check takes the steps that may refuse a message, in the same order as nats-server. It stores and removes
// nothing on behalf of the message, but notes in p what storing it involves. [J-22]
func (in *ingester) check(p *incomingMessage) *publishRefusal {
	s := in.stream
	c := s.Config()
	if s.remover.isBusy() && in.staging == nil && p.origin != fromMarker { // checkBatch makes room for a whole batch
		s.remover.makeRoomFor(*p)
	}
	if len(p.header) > 0 && p.takes(stepConditions) {
		if why := in.checkWriteOrder(p); why != nil {
			return why
		}
	}
	if s.transform != nil && p.takes(stepTransform) {
		in.applyTransform(p)
	}
	if err := in.checkRecordSize(p, s.isReplicated()); err != nil {
		return &publishRefusal{err: err}
	}
	if c.Sealed && p.takes(stepSealed) {
		return &publishRefusal{err: api.ErrStreamSealed}
	}
	if len(p.header) > 0 {
		if why := in.checkHeaders(p, c); why != nil {
			return why
		}
	}
	if c.AllowMsgCounter && p.takes(stepCounter) {
		if why := in.applyCounter(p); why != nil {
			return why
		}
	}
	if why := in.checkSize(p, c); why != nil && !in.ignoresUnwanted(p) {
		return why
	}
	if s.readOnlyErr.Load() != nil {
		return &publishRefusal{err: api.ErrInsufficientResources}
	}
	p.isUnwanted = s.lacksInterest(p.subject)
	if p.isSkipped() {
		return nil
	}
	if p.takes(stepLimits) {
		if err := in.checkSpace(p); err != nil {
			return &publishRefusal{err: err}
		}
	}
	if p.headers.TTL != nil && p.takes(stepTTL) {
		return in.checkTTL(p, c)
	}
	return nil
}

// checkHeaders is the part of check that concerns only messages with headers.
func (in *ingester) checkHeaders(p *incomingMessage, c *api.StreamConfig) *publishRefusal {
	h := &p.headers
	if p.takes(stepValidate) {
		if err := h.CheckIncrement(c, p.payload); err != nil {
			return &publishRefusal{err: err}
		}
	}
	if h.ExpectedStream != nil && p.takes(stepConditions) && string(h.ExpectedStream) != in.stream.Name {
		return &publishRefusal{err: api.ErrStreamNotMatch, traceText: "expected stream does not match"}
	}
	if h.TTL != nil && !c.AllowMsgTTL && p.takes(stepValidate) {
		if ttl, ok := headers.ParseTTL(h.TTL); ok && ttl != 0 {
			return &publishRefusal{err: api.ErrMessageTTLDisabled}
		}
	}
	if p.takes(stepConditions) {
		if why := in.checkExpectedHeaders(p); why != nil {
			return why
		}
	}
	if h.HasScheduleHeaders() && p.takes(stepValidate) {
		if err := in.checkSchedule(p, c); err != nil {
			return &publishRefusal{err: err}
		}
	}
	if h.EndsSchedule() && p.takes(stepEndSchedule) {
		if err := in.checkScheduleEnd(p, c); err != nil && p.takes(stepValidate) {
			return &publishRefusal{err: err}
		}
	}
	if h.Source != nil && p.takes(stepValidate) {
		return &publishRefusal{err: api.ErrMessageSourceHdrNotAllowed}
	}
	if h.MsgID != nil && p.takes(stepDuplicates) {
		// A message that is too large gets the size error, even if its id is a duplicate.
		if seq, ok := in.findDuplicate(h.MsgID); ok && !exceedsMaxMsgSize(p, c) {
			return &publishRefusal{seq: seq, traceText: "msgid is duplicate"}
		}
	}
	if h.ExpectedLastID != nil && p.takes(stepConditions) {
		if why := in.checkExpectedLastID(h.ExpectedLastID); why != nil {
			return why
		}
	}
	if h.Rollup != nil && p.takes(stepRollup) {
		// Without validation, a rollup that the stream does not allow is stored as an ordinary message.
		if why := checkRollup(p, c); why != nil && p.takes(stepValidate) {
			return why
		}
	}
	if p.scope != nil {
		return in.checkScope(p, c)
	}
	return nil
}

// accept gives a sequence to a message that has passed its checks, and queues it for appendAccepted.
func (in *ingester) accept(p *incomingMessage) {
	s := in.stream
	s.mustCommit = true
	if p.isSkipped() {
		in.skipWithoutInterest(p)
		return
	}
	if p.ttl > 0 {
		in.raiseTTLToDeleteMarkerTTL(p)
	}
	if len(p.header) > 0 && p.takes(stepCleanHeader) {
		p.header = cleanHeader(p)
	}
	in.recs = append(in.recs, store.Record{
		TTL: p.ttl, Subject: p.subject, Header: p.header, Payload: p.payload, Rollup: p.rollup, IsMarker: p.origin == fromMarker,
	})
	r := in.lastRecord()
	if p.takes(stepSequence) {
		r.Time = in.nextTimestamp()
	} else {
		r.Seq, r.Time = p.copyOf.Seq, p.copyOf.Time
	}
	in.advanceLastSeq(p)
	o := pendingAck{
		reply: p.reply, counterValue: p.counterValue, endedSchedule: p.endedSchedule, item: p.item,
		origin: p.origin, isUnwanted: p.isUnwanted, replacedSeq: p.replacedSeq,
	}
	if p.headers.MsgID != nil { // a mirror remembers the ids too, for the time when it is no longer one
		o.msgID = p.headers.MsgID
		o.idPosition = s.dedupe.Add(o.msgID, s.lastSeq, s.clock.Now())
	}
	in.pendingAcks = append(in.pendingAcks, o)
}

// advanceLastSeq makes the sequence of p the stream's last.
func (in *ingester) advanceLastSeq(p *incomingMessage) {
	if p.takes(stepSequence) {
		in.stream.lastSeq++
	} else {
		in.stream.lastSeq = p.copyOf.Seq
	}
}

// skipWithoutInterest assigns a sequence to a message that no consumer wants, and acknowledges the message without
// storing it. It still removes what the message replaces or ends. [J-27]
func (in *ingester) skipWithoutInterest(p *incomingMessage) {
	s := in.stream
	in.appendAccepted()
	switch p.rollup {
	case store.RollupSubject, store.RollupMatching:
		if p.rollup == store.RollupMatching || !subject.HasWildcard(p.subject) { // a purge would expand the wildcards
			_, _ = s.remover.purge(store.Purge{Filter: string(p.subject)}, store.CauseRollup) // the commit reports any error
		}
	case store.RollupAll:
		_, _ = s.remover.purge(store.Purge{}, store.CauseRollup) // the commit reports any error
	}
	in.advanceLastSeq(p)
	s.reportDropOf(p, &event.Drop{Reason: drops.StreamNoInterest, Seq: s.lastSeq})
	if p.endedSchedule != "" {
		s.scheduler.end(p.endedSchedule, s.lastSeq, p.origin)
		s.remover.notifyRemoved()
	}
	s.skipTo(s.lastSeq + 1)
	s.dedupe.SetLast(p.headers.MsgID)
	s.dedupe.Add(p.headers.MsgID, s.lastSeq, s.clock.Now())
	if s.isReplicated() {
		id := msgid.Record{ID: string(p.headers.MsgID), Seq: s.lastSeq, At: s.clock.Now()}
		s.metadataChanges = append(s.metadataChanges, metadataChange{Kind: metadataMsgID, ID: id})
	} else if len(p.headers.MsgID) > 0 {
		s.maintenance.areIDsDue.Store(true) // no message has this id
	}
	s.queueReply(p, &postCommitEffect{kind: effectStored, seq: s.lastSeq}, trace.Outcome{
		Subject: string(p.subject), NoInterest: true, Drop: drops.StreamNoInterest.String(),
		StreamDetail: trace.StreamDetail{Seq: s.lastSeq},
	})
}

// nextTimestamp returns the timestamp of the next message. Timestamps stay in order across a small difference between
// clocks, but do not follow one from the future. [J-171]
func (in *ingester) nextTimestamp() int64 {
	s := in.stream
	if in.lastTime < s.clock.Now() || s.clock.IsFuture(in.lastTime) {
		in.lastTime = s.clock.Now()
	}
	return in.lastTime
}

// raiseTTLToDeleteMarkerTTL makes sure that a message's TTL is at least the stream's delete marker TTL.
// [jetstream-api.md 8.8]
func (in *ingester) raiseTTLToDeleteMarkerTTL(p *incomingMessage) {
	c := in.stream.Config()
	m := c.SubjectDeleteMarkerTTL
	if p.ttl >= m || c.MaxMsgsPerSubject == 1 {
		return
	}
	p.ttl = m
	p.header = protocol.AppendWithHeader(nil, p.header, "Nats-TTL", fmt.Sprint(int64(m/time.Second)))
}

// cleanHeader returns the header block to store with a message. It removes any status code from the first line, and
// the headers that this server added. It also disables tracing, so that deliveries of the message are not traced again.
// [T-40]
func cleanHeader(p *incomingMessage) []byte {
	hdr := p.header
	if p.headers.HasRequestInfo {
		hdr = protocol.AppendWithoutRequestInfo(nil, hdr)
		if len(hdr) == len(api.HeaderVersion+"\r\n\r\n") {
			// The publisher sent no headers: the block held only the request info header, which the server had added.
			return nil
		}
	}
	if p.storedTrace != nil && !p.storedTrace.isOnlyForSpans {
		hdr = headers.DisableTrace(hdr)
	}
	if p.headers.HasStatus {
		hdr = headers.StripStatus(hdr)
	}
	return p.storedTrace.addLifecycleHeaders(events.StripLifecycleHeaders(hdr))
}
