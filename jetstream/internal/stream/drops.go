package stream

import (
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/events"
)

// reportDrop reports that the stream has discarded a message.
func (s *Stream) reportDrop(d *event.Drop) {
	s.drop = *d // or d would escape to the heap
	s.Observe(nil, event.Event{Kind: event.Discarded, Drop: &s.drop})
	s.drop = event.Drop{}
}

// reportDropOf is reportDrop for p. It adds the message itself to d.
func (s *Stream) reportDropOf(p *incomingMessage, d *event.Drop) {
	d.Subject, d.Header = p.subject, p.header
	d.Payload = p.payload
	switch {
	case p.item != nil:
		d.Sender = p.item.sender
		d.Published, d.Reply = p.item.subject, p.item.reply // before the stream's transform
	case p.copyOf.Source != nil:
		d.Origin, d.OriginSeq = p.copyOf.Source.Config().Name, p.copyOf.Seq
	case p.origin == fromPublish, p.origin == fromBatch:
		d.Published, d.Reply = p.subject, p.reply
	}
	s.reportDrop(d)
}

// reportRefusal reports a refused message, or a duplicate.
func (s *Stream) reportRefusal(p *incomingMessage, why *publishRefusal) {
	if !p.traceOnly && !s.isRefusalOfRepeatedWrite(why.err) {
		s.reportDropOf(p, &event.Drop{Reason: events.DropReason(why.err), Refusal: why.err, Seq: why.seq})
	}
}

// reportFailedCommit reports that the publishes which e would have acknowledged were not committed. A trace shows
// traceText as the stream's error. The record has no sequence, because another message may get it.
func (s *Stream) reportFailedCommit(e *postCommitEffect, traceText string, why drops.Reason) {
	e.traced.fail(traceText, why)
	if e.numPublishes == 0 {
		return
	}
	d := event.Drop{Reason: why, NumOthers: int64(e.numPublishes) - 1, Sender: e.sender, Reply: e.reply, Detail: traceText, IsUncommitted: true}
	if e.record != nil {
		d.Subject, d.Header = e.record.Subject, e.record.Header
		d.Published = d.Subject
	}
	s.reportDrop(&d)
}

// recordDrop adds d to the flows, the stream's refusals, the account's drop statistics and the history.
func (s *Stream) recordDrop(d *event.Drop) {
	// Count nothing for these MQTT streams. They routinely refuse conflicting and repeated writes, and such a refusal
	// loses no message.
	if s.Name == "$MQTT_sess" || s.Name == "$MQTT_qos2in" || s.Name == "$MQTT_out" {
		return
	}
	s.countLostInFlows(d)
	n := 1 + d.NumOthers
	tally := s.tallyRefusal(d.Reason, d.Refusal, n)
	isKept := false
	var example drops.Record
	describe := func() drops.Record {
		isKept = true
		x := s.describeDrop(d)
		if d.Reason == drops.Duplicate {
			x.Comparison = s.compareWithOriginal(d)
			x.Detail = x.Comparison.Describe()
		} else if d.Refusal != nil {
			s.describeRefusal(&x, d)
		} else if d.IsUncommitted && d.Reason == drops.StreamLimits {
			x.Detail += ": the server's disk is full"
			x.ErrorKind = drops.DiskFull
		} else {
			x.SetError(d.Detail)
		}
		keepExample(tally, &x)
		example = x
		return x
	}
	if d.Origin != "" || d.Reason == drops.BatchAbandoned {
		s.recordEnd(d.Subject, d.Reason, n, describe)
	} else {
		s.Env.Account.RecordDropsOn(d.Subject, d.Reason, n, describe)
	}
	s.noteFact(d, &example)
	if isKept && (d.Reason == drops.StreamLimits || d.Reason == drops.StreamRefused) {
		s.awaitRetry(d.Header)
	}
	if !isKept && d.Reason != drops.Duplicate && hasTraceID(d.Header) {
		s.recordUnlisted()
	}
}

// noteFact counts d for the findings if a limit has refused it, or it is lost as a duplicate. x is its record, or
// empty.
func (s *Stream) noteFact(d *event.Drop, x *drops.Record) {
	fact := flows.Fact{FactKey: flows.FactKey{Kind: flows.FactRefusedMessage, Stream: s.Name}, Count: uint64(1 + d.NumOthers)}
	switch {
	case x.IsOtherMessage():
		fact.Kind = flows.FactReusedID
	case d.Reason != drops.StreamLimits:
		return
	case d.Refusal != nil && drops.IsSubjectFull(d.Refusal.Description): // that is how a job queue takes each job once
		return
	case x.Detail != "":
		fact.Text, fact.Remedy = x.Detail, drops.Remedy(d.Reason.String(), &drops.Record{ErrorKind: x.ErrorKind})
	}
	s.Env.Account.NoteFact(fact)
}

// describeDrop returns the record of d.
func (s *Stream) describeDrop(d *event.Drop) drops.Record {
	x := drops.Record{
		Subject: string(d.Subject), From: s.describeSender(d.Sender), To: &drops.Party{Kind: "Stream", Name: s.Name},
		Stream: s.Name, Seq: d.Seq, Detail: d.Detail, IsInMemory: s.Config().Storage == api.MemoryStorage,
	}
	if d.Origin != "" {
		x.From, x.OriginSeq = &drops.Party{Kind: "Stream", Name: d.Origin}, d.OriginSeq
	}
	x.SetIDs(d.Header)
	if d.NumOthers > 0 {
		x.Messages = 1 + d.NumOthers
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

// ensureMeter returns the meter for what the stream republishes and copies.
func (s *Stream) ensureMeter() *core.SharedMeter {
	if s.meter == nil {
		s.meter = s.Env.Account.NewStreamMeter(s.Name)
	}
	return s.meter
}

// countLostInFlows counts the publishes of d as lost, unless they are requests, whose failure counts as an error. Any
// goroutine may call it.
func (s *Stream) countLostInFlows(d *event.Drop) {
	isIntended := d.Reason == drops.Duplicate || d.Reason == drops.StreamNoInterest
	if !isIntended && d.Published != nil && len(d.Reply) == 0 && !s.isForMQTT() {
		s.Env.Account.CountLost(d.Sender, d.Published, 1+int(d.NumOthers))
	}
}
