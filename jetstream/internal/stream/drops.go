package stream

import (
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/internal/source"
	"github.com/midge-nats/midge/jetstream/store"
)

// droppedMessage is what the stream knows about a message that it drops. Any field may be zero. [I-30]
type droppedMessage struct {
	subject, header []byte
	payload         []byte // only compared or measured
	sender          *core.Conn
	seq             uint64 // for a duplicate, the sequence of the original
	consumer        string
	detail          string
	refusal         *api.Error           // what the publisher gets; it replaces detail
	copyOf          source.MessageOrigin // zero unless the message is mirrored or sourced
}

// countDropped records in the account's drop statistics that the stream has discarded n messages, of which m is one.
func (s *Stream) countDropped(r drops.Reason, n int64, m *droppedMessage) {
	// Count nothing for these MQTT streams. They routinely refuse conflicting and repeated writes, and such a refusal
	// loses no message.
	if s.Name == "$MQTT_sess" || s.Name == "$MQTT_qos2in" || s.Name == "$MQTT_out" {
		return
	}
	tally := s.tallyRefusal(r, m.refusal, n)
	describe := func() drops.Record {
		x := s.describeDrop(n, m)
		if r == drops.Duplicate {
			x.Detail = s.compareWithOriginal(m)
		} else if m.refusal != nil {
			x.Detail = s.describeRefusal(m)
		}
		keepExample(tally, &x)
		return x
	}
	if m.copyOf.Source != nil || r == drops.BatchAbandoned {
		s.recordEnd(m.subject, r, n, describe)
	} else {
		s.Env.Account.RecordDropsOn(m.subject, r, n, describe)
	}
}

// describeDrop returns the record of n dropped messages, of which m is one.
func (s *Stream) describeDrop(n int64, m *droppedMessage) drops.Record {
	x := drops.Record{
		Subject: string(m.subject), From: s.describeSender(m.sender), To: &drops.Party{Kind: "Stream", Name: s.Name},
		Stream: s.Name, Seq: m.seq, Consumer: m.consumer, Detail: m.detail,
	}
	if src := m.copyOf.Source; src != nil {
		x.From, x.OriginSeq = &drops.Party{Kind: "Stream", Name: src.Config().Name}, m.copyOf.Seq
	}
	x.SetIDs(m.header)
	if n > 1 {
		x.Messages = n
	}
	return x
}

// describeSender returns nil for a client or leafnode of another account, whose message has come through an import.
// [I-3]
func (s *Stream) describeSender(c *core.Conn) *drops.Party {
	if c == nil {
		return nil
	}
	if (c.Kind().IsClient() || c.Kind().IsLeafnode()) && c.Account() != s.Env.Account {
		return nil
	}
	return c.DescribeForDrop()
}

// countDroppedPublish counts p as dropped. m has what is known besides the message itself.
func (s *Stream) countDroppedPublish(r drops.Reason, p *incomingMessage, m droppedMessage) {
	m.subject, m.header = p.subject, p.header
	m.payload, m.copyOf = p.payload, p.copyOf
	if p.item != nil {
		m.sender = p.item.sender
	}
	s.countDropped(r, 1, &m)
	isIntended := r == drops.Duplicate || r == drops.StreamNoInterest
	if !isIntended && (p.origin == fromPublish || p.origin == fromBatch) {
		subj := p.subject
		if p.item != nil {
			subj = p.item.subject // before the stream's transform
		}
		s.countLostInFlows(m.sender, subj, p.reply, 1)
	}
}

// countRefused records a refused publish, or a duplicate, in the drop statistics.
func (s *Stream) countRefused(p *incomingMessage, why *publishRefusal) {
	if p.traceOnly || s.isRefusalOfRepeatedWrite(why.err) {
		return
	}
	if why.err == nil {
		s.countDroppedPublish(drops.Duplicate, p, droppedMessage{seq: why.seq})
	} else {
		s.countDroppedPublish(events.DropReason(why.err), p, droppedMessage{refusal: why.err})
	}
}

// countStoreRefusal records in the drop statistics that the store has refused a message. Mirrored and sourced messages
// are not counted, because they are retried.
func (s *Stream) countStoreRefusal(r *store.Record, o *pendingAck, refusal *api.Error) {
	if o.item != nil {
		s.countDropped(events.StoreDropReason(r.Err), 1, &droppedMessage{
			subject: r.Subject, header: r.Header, payload: r.Payload, sender: o.item.sender, refusal: refusal,
		})
		s.countLostInFlows(o.item.sender, o.item.subject, o.item.reply, 1)
	}
}

// recordFailedCommit records that the publishes which e would have acknowledged were not committed. They are counted in
// the drop statistics, and a trace shows traceText as the stream's error. The record has no sequence, because another
// message may get it.
func (s *Stream) recordFailedCommit(e *postCommitEffect, traceText string, why drops.Reason) {
	e.traced.fail(traceText, why)
	if e.numPublishes == 0 {
		return
	}
	m := droppedMessage{sender: e.sender, detail: traceText}
	if why == drops.StreamLimits {
		m.detail += ": the server's disk is full"
	}
	if e.record != nil {
		m.subject, m.header = e.record.Subject, e.record.Header
	}
	s.countDropped(why, int64(e.numPublishes), &m)
	s.countLostInFlows(e.sender, m.subject, e.reply, int(e.numPublishes))
}

// countLostInFlows counts n publishes that were not stored, unless they are requests, whose failure counts as an error.
// Any goroutine may call it.
func (s *Stream) countLostInFlows(sender *core.Conn, subj, reply []byte, n int) {
	if len(reply) == 0 && !s.isForMQTT() {
		s.Env.Account.CountLost(sender, subj, n)
	}
}

// countInboxOverflow counts a message that arrives while the stream's inbox is full.
func countInboxOverflow(p *core.Publisher, m *core.Msg) {
	p.RecordDrop(m, drops.TooManyRequests, nil)
	p.CountLost(m)
}
