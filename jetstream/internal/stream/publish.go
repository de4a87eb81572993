package stream

import (
	"bytes"
	"cmp"
	"errors"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// Hot path.

// maxHeaderBytes is the size of the largest header block that is stored. [J-25]
const maxHeaderBytes = 65535

// publication is a message on its way into the stream.
type publication struct {
	subject, reply, header, payload []byte

	headers   headers.Publish
	ttl       time.Duration
	rollup    store.Rollup
	value     string // of a counter, for the acknowledgement
	item      *item  // nil if the stream itself publishes
	sourced   bool   // from another stream: its headers are this server's
	traceOnly bool   // trace-only: check, and change nothing [T-41]
}

// owner is the publisher of the record at the same index in recs.
type owner struct {
	reply []byte
	value string
	msgID string
	item  *item
}

// ingest is the handler of the stream's subjects. It runs on the publisher's goroutine and only copies
// the message into the inbox. [T-39]
func (s *Stream) ingest(p *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
	it := item{kind: itemPublish, subject: m.Subject, reply: m.Reply, header: m.Header(), payload: m.Payload()}
	if r := m.Trace; r != nil {
		it.trace, it.event = r, r.JetStream(s.Name)
		r.Hold()
	}
	if s.inbox.enqueue(it, p.DeferClientWork(s)) {
		if p.MayThrottle(m) {
			s.throttle(p, m.Size())
		}
		return true
	}
	gone := s.stopping.Load()
	if it.trace != nil {
		o := trace.Outcome{Error: api.ErrStreamTooManyRequests.Description}
		if gone {
			o.Error = ErrStreamGone.Error()
		}
		it.event.Complete(o)
		p.FinishTrace(it.trace)
	}
	if gone {
		return false
	}
	countOverflow(p, m)
	if len(m.Reply) > 0 && !s.Config().NoAck {
		body := (&api.PubAck{Error: api.ErrStreamTooManyRequests, Stream: s.quoted}).AppendJSON(nil)
		p.PublishAs(s.Env.Account, bytes.Clone(m.Reply), nil, nil, tooManyRequests, body)
	}
	return true
}

// tooManyRequests is the header of a response that asks the publisher to slow down. [J-30]
var tooManyRequests = []byte("NATS/1.0 429 Too Many Requests\r\n\r\n")

// publish processes one message from a client.
func (s *Stream) publish(it *item) {
	p := publication{subject: it.subject, reply: it.reply, header: it.header, payload: it.payload, item: it}
	if it.trace != nil {
		p.traceOnly = it.trace.Only()
	}
	if s.isFastBatch(it.reply) {
		s.handleFast(&p)
		return
	}
	if len(p.header) > 0 {
		p.headers.Parse(p.header)
		if len(p.headers.BatchID) > 0 {
			s.handleAtomic(&p)
			return
		}
	}
	s.storeOrRefuse(&p)
}

// storeOrRefuse checks one message, and accepts or refuses it.
func (s *Stream) storeOrRefuse(p *publication) {
	if why := s.check(p); why != nil {
		s.refuse(p, why)
		return
	}
	unwanted := s.nobodyWants(p.subject)
	if !unwanted {
		if why := s.admit(p); why != nil {
			s.refuse(p, why)
			return
		}
	}
	switch {
	case p.traceOnly:
		o := trace.Outcome{Subject: string(p.subject), NoInterest: unwanted}
		if !unwanted && p.item != nil && p.item.trace.AsksForRoom() {
			s.appendAccepted() // earlier messages of this turn may use up the space
			if err := s.Messages.CheckRoom(&store.Record{Subject: p.subject, Header: p.header, Payload: p.payload, Rollup: p.rollup}); err != nil {
				o = trace.Outcome{Error: err.Error()}
			}
		}
		s.finishTraced(p, o)
	case unwanted:
		s.skip(p)
	default:
		s.accept(p)
	}
}

// refuse answers a message that is not stored.
func (s *Stream) refuse(p *publication, why *refusal) {
	s.countRefused(p, why.err)
	e := effect{kind: effectRefused, err: why.err, seq: why.seq}
	text := why.trace
	if why.err == nil {
		e.kind = effectDuplicate
	} else if text == "" {
		text = traceError(why.err)
	}
	s.finish(p, &e, trace.Outcome{Error: text})
}

// finish queues the reply to a message, and completes its trace if that is still open.
func (s *Stream) finish(p *publication, e *effect, o trace.Outcome) {
	if !s.Config().NoAck {
		e.reply = p.reply
	}
	s.hasRead = s.hasRead || e.kind == effectRefused
	if p.item != nil && p.item.trace != nil {
		e.trace, e.event, e.outcome = p.item.trace, p.item.event, o
		p.item = nil
	}
	s.effects = append(s.effects, *e)
}

// finishTraced completes a message's trace without queuing a reply.
func (s *Stream) finishTraced(p *publication, o trace.Outcome) {
	if p.item != nil && p.item.trace != nil {
		s.effects = append(s.effects, effect{trace: p.item.trace, event: p.item.event, outcome: o})
		p.item = nil
	}
}

// skip uses up a sequence for a message that no consumer is interested in. [J-27]
func (s *Stream) skip(p *publication) {
	s.appendAccepted()
	s.countUnwanted(p)
	s.mustCommit = true
	switch p.rollup { // a rollup applies even though the message is not stored
	case store.RollupSubject:
		_, _ = s.purge(store.Purge{Filter: string(p.subject)}) // the commit reports any error
	case store.RollupAll:
		_, _ = s.purge(store.Purge{}) // likewise
	}
	s.last++
	s.skipTo(s.last + 1)
	s.dedupe.lastID = string(p.headers.MsgID)
	if p.headers.MsgID != nil {
		s.dedupe.add(s.dedupe.lastID, s.last, s.clock.Now())
	}
	if s.isReplicated() {
		s.notes = append(s.notes, note{Kind: noteID, ID: idRow{ID: s.dedupe.lastID, Seq: s.last, At: s.clock.Now()}})
	}
	s.finish(p, &effect{kind: effectStored, seq: s.last}, trace.Outcome{Subject: string(p.subject), NoInterest: true})
}

// accept queues a checked message for appendAccepted.
func (s *Stream) accept(p *publication) {
	s.raiseTTL(p)
	s.mustCommit = true
	s.last++
	s.recs = append(s.recs, store.Record{
		Time: s.nextTime(), TTL: p.ttl, Subject: p.subject, Header: s.storedHeader(p), Payload: p.payload, Rollup: p.rollup,
	})
	o := owner{reply: p.reply, value: p.value, item: p.item}
	if p.headers.MsgID != nil {
		o.msgID = string(p.headers.MsgID)
		s.dedupe.add(o.msgID, s.last, s.clock.Now())
	}
	s.owners = append(s.owners, o)
}

// nextTime returns the timestamp of the next message. Timestamps never go backwards.
func (s *Stream) nextTime() int64 {
	s.lastTime = max(s.lastTime, s.clock.Now())
	return s.lastTime
}

// storedHeader returns the header block to store: without an inline status or headers added by this
// server, and with tracing disabled so that deliveries are not traced again. [T-40]
func (s *Stream) storedHeader(p *publication) []byte {
	hdr := p.header
	if len(hdr) == 0 {
		return nil
	}
	h := &p.headers
	if h.RequestInfo {
		hdr = protocol.AppendWithoutHeader(nil, hdr, api.RequestInfoHeader)
		if len(hdr) == len(api.HeaderVersion+"\r\n\r\n") {
			return nil // the publisher had sent none
		}
	}
	if p.item != nil && p.item.trace != nil {
		hdr = headers.DisableTrace(hdr)
	}
	if h.Status {
		hdr = headers.StripStatus(hdr)
	}
	if !p.sourced {
		hdr = s.rememberTrace(p, events.StripLifecycleHeaders(hdr))
	}
	return hdr
}

// appendAccepted appends all accepted messages to the store in one call.
func (s *Stream) appendAccepted() {
	if s.appended == len(s.recs) {
		return
	}
	recs, owners := s.recs[s.appended:], s.owners[s.appended:]
	s.appended = len(s.recs)
	before := s.Messages.State()
	previous, displaced := s.findPrevious(recs), s.findDisplaced(recs)
	_, err := s.change().Append(recs, false)
	for i := range recs {
		s.finishAppended(&recs[i], &owners[i], err)
		if previous != nil && recs[i].Err == nil {
			s.effects = append(s.effects, effect{kind: effectRepublish, record: &recs[i], seq: previous[i]})
		}
	}
	s.last = s.Messages.State().LastSeq
	s.messagesAppended(before, recs)
	s.notifyReplaced(before, recs, displaced)
}

// finishAppended queues the acknowledgement or the refusal of one appended message.
func (s *Stream) finishAppended(r *store.Record, o *owner, err error) {
	p := publication{reply: o.reply, item: o.item}
	if r.Err == nil && err != nil {
		r.Err = err
	}
	if r.Err != nil {
		s.countUnstored(r, o)
		if o.msgID != "" {
			s.dedupe.remove(o.msgID)
		}
		if errors.Is(r.Err, store.ErrFull) {
			s.Env.Host.NoteRefused(r.Err)
		}
		s.finish(&p, &effect{kind: effectRefused, err: refusedBy(r.Err)}, trace.Outcome{Subject: string(r.Subject), Error: r.Err.Error()})
		return
	}
	s.dedupe.lastID = o.msgID
	if o.msgID != "" {
		s.dedupe.setSeq(o.msgID, r.Seq)
	}
	outcome := trace.Outcome{}
	if o.item != nil && o.item.trace != nil {
		outcome.Subject = string(r.Subject)
	}
	s.finish(&p, &effect{kind: effectStored, seq: r.Seq, value: o.value}, outcome)
	s.noteStored(r)
}

// refusedBy returns the response to a message that the store has refused.
func refusedBy(err error) *api.Error {
	if errors.Is(err, store.ErrFull) {
		return api.ErrInsufficientResources
	}
	return api.ErrStreamStoreFailed.With(err)
}

// findPrevious returns the previous sequence on the subject of each record, for republishing; nil
// if the stream does not republish. [J-91]
func (s *Stream) findPrevious(recs []store.Record) []uint64 {
	if s.republish == nil {
		return nil
	}
	list := make([]uint64, len(recs))
	seen := make(map[string]uint64)
	for i := range recs {
		subj := string(recs[i].Subject)
		last, ok := seen[subj]
		if !ok {
			last = s.Messages.SubjectState(subj).Last
		}
		list[i] = last
		seen[subj] = cmp.Or(recs[i].Seq, s.Messages.State().LastSeq+uint64(i)+1)
	}
	return list
}
