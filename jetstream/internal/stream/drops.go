package stream

import (
	"fmt"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/investigate/drops"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/events"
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
	refusal         *api.Error // what the publisher gets; it replaces detail
}

// countDropped records in the account's drop statistics that the stream has discarded n messages, of which m is one.
func (s *Stream) countDropped(r drops.Reason, n int64, m *droppedMessage) {
	// Count nothing for these MQTT streams. They routinely refuse conflicting and repeated writes, and such a refusal
	// loses no message.
	if s.Name == "$MQTT_sess" || s.Name == "$MQTT_qos2in" || s.Name == "$MQTT_out" {
		return
	}
	tally := s.tallyRefusal(r, m.refusal, n)
	s.Env.Account.RecordDropsOn(m.subject, r, n, func() drops.Record {
		x := s.describeDrop(n, m)
		if r == drops.Duplicate {
			x.Detail = s.compareWithOriginal(m)
		} else if m.refusal != nil {
			x.Detail = s.describeRefusal(m)
		}
		keepExample(tally, &x)
		return x
	})
}

// describeDrop returns the record of n dropped messages, of which m is one.
func (s *Stream) describeDrop(n int64, m *droppedMessage) drops.Record {
	x := drops.Record{
		Subject: string(m.subject), From: s.describeSender(m.sender), To: &drops.Party{Kind: "Stream", Name: s.Name},
		Stream: s.Name, Seq: m.seq, Consumer: m.consumer, Detail: m.detail,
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
	m.subject = p.subject
	m.header = p.header
	m.payload = p.payload
	if p.item != nil {
		m.sender = p.item.sender
	}
	s.countDropped(r, 1, &m)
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
}

// countGivenUp counts the message at seq as dropped, because it has reached a consumer's max_deliver.
func (s *Stream) countGivenUp(seq uint64, consumer string, deliveries uint64) {
	detail := fmt.Sprintf("after %d deliveries", deliveries)
	if deliveries == 1 {
		detail = "after 1 delivery"
	}
	s.recordForConsumer(drops.MaxDeliveries, 1, &droppedMessage{seq: seq, consumer: consumer, detail: detail})
}

// RecordLateAck implements consumer.Stream. The history would otherwise tell a later leader that the message was lost.
// [I-21]
func (s *Stream) RecordLateAck(seq uint64, consumer string, removedBy api.RemovalCause) {
	m := &droppedMessage{seq: seq, consumer: consumer, detail: drops.LateAckDetail}
	switch removedBy {
	case "":
		s.recordForConsumer(drops.MaxDeliveries, 0, m)
	case api.RemovedByMaxAge, api.RemovedByTTL:
		s.recordForConsumer(drops.Expired, 0, m)
	case api.RemovedByMaxMsgs, api.RemovedByMaxBytes, api.RemovedByMaxMsgsPerSubject: // other removals are no drops
		s.recordForConsumer(drops.StreamLimits, 0, m)
	}
}

// recordForConsumer adds a record about a message of the stream and a consumer, and counts n dropped messages.
func (s *Stream) recordForConsumer(r drops.Reason, n int64, m *droppedMessage) {
	// The message's subject is not known before it is loaded, so each consumer has its own rate. [I-31]
	s.Env.Account.RecordDropsOn([]byte(s.Name+"."+m.consumer), r, n, func() drops.Record {
		var rec store.Record
		if s.Messages.Load(m.seq, &rec) == nil {
			m.subject, m.header = rec.Subject, rec.Header
		}
		x := s.describeDrop(1, m)
		x.To = &drops.Party{Kind: "Consumer", Name: s.Name + " > " + m.consumer}
		return x
	})
}

// countInboxOverflow counts a message that arrives while the stream's inbox is full.
func countInboxOverflow(p *core.Publisher, m *core.Msg) { p.RecordDrop(m, drops.TooManyRequests, nil) }
