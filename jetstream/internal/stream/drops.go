package stream

import (
	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/store"
)

// countDropped records in the account's drop statistics that the stream has discarded n messages. The subject argument
// is the subject of one of them, or nil if it is not known.
func (s *Stream) countDropped(r drops.Reason, n int64, subject []byte) {
	// Count nothing for these MQTT streams. They routinely refuse conflicting and repeated writes, and such a refusal
	// loses no message.
	if s.Name == "$MQTT_sess" || s.Name == "$MQTT_qos2in" || s.Name == "$MQTT_out" {
		return
	}
	s.Env.Account.RecordDrops(r, n, func() drops.Record {
		x := drops.Record{Subject: string(subject), To: &drops.Party{Kind: "Stream", Name: s.Name}}
		if n > 1 {
			x.Messages = n
		}
		return x
	})
}

// countRefused records a refused publish in the drop statistics. A nil error means that the message was a duplicate.
func (s *Stream) countRefused(p *incomingMessage, why *api.Error) {
	if !p.traceOnly && !s.isRefusalOfRepeatedWrite(why) {
		s.countDropped(events.DropReason(why), 1, p.subject)
	}
}

// countNoInterest counts a message as dropped because no consumer of an interest stream is interested in it.
func (s *Stream) countNoInterest(p *incomingMessage) {
	s.countDropped(drops.StreamNoInterest, 1, p.subject)
}

// countStoreRefusal records in the drop statistics that the store has refused a message. Mirrored and sourced messages
// are not counted, because they are retried.
func (s *Stream) countStoreRefusal(r *store.Record, o *pendingAck) {
	if o.item == nil {
		return
	}
	s.countDropped(events.StoreDropReason(r.Err), 1, r.Subject)
}

// recordFailedCommit records that the publishes which e would have acknowledged were not committed. They are counted in
// the drop statistics, and a trace shows traceText as the stream's error.
func (s *Stream) recordFailedCommit(e *postCommitEffect, traceText string, why drops.Reason) {
	e.traced.fail(traceText, why)
	if e.numPublishes == 0 {
		return
	}
	var subject []byte
	if e.record != nil {
		subject = e.record.Subject
	}
	s.countDropped(why, int64(e.numPublishes), subject)
}

// countEvicted records in the drop statistics the messages that the stream's limits removed to make space for recs. A
// message that was replaced by a newer message on the same subject is not counted.
func (s *Stream) countEvicted(recs []store.Record) {
	n, subject := 0, []byte(nil)
	for i := range recs {
		if r := &recs[i]; r.Evicted > 0 {
			n, subject = n+r.Evicted, r.EvictedSubject
		}
	}
	if n > 0 {
		s.countDropped(drops.StreamLimits, int64(n), subject)
	}
}

// countUndeliverable counts a message as dropped if the lifecycle event says that it has expired or reached a consumer's
// max_deliver. Other events, such as acknowledgements, are not losses and are ignored.
func (s *Stream) countUndeliverable(event string, seq uint64, consumer string) {
	switch event {
	case events.Expire:
		s.Env.Account.RecordDrops(drops.Expired, 1, func() drops.Record { return s.buildDropExample(seq, "Stream", s.Name) })
	case events.MaxDeliveries:
		s.Env.Account.RecordDrops(drops.MaxDeliveries, 1, func() drops.Record { return s.buildDropExample(seq, "Consumer", s.Name+" > "+consumer) })
	}
}

// buildDropExample describes the stored message at seq as an example for the drop statistics. The kind and name
// arguments identify the stream or consumer that dropped it.
func (s *Stream) buildDropExample(seq uint64, kind, name string) drops.Record {
	x := drops.Record{To: &drops.Party{Kind: kind, Name: name}}
	var m store.Record
	if s.Messages.Load(seq, &m) == nil {
		x.Subject = string(m.Subject)
	}
	return x
}

// countInboxOverflow counts a message that arrives while the stream's inbox is full.
func countInboxOverflow(p *core.Publisher, m *core.Msg) { p.RecordDrop(m, drops.TooManyRequests, nil) }
