package stream

import (
	"slices"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/trace"
)

// This file passes what happens to a message on to the history, to those who follow the message, and to its lifecycle
// tracing. It is on the hot path of deliveries and acknowledgements. [I-21]
//
// A removal is an event only if its message is followed or traced. removal_history.go and losses.go take all in bulk.

// Observe implements consumer.Stream. c is nil for an event of the stream itself.
func (s *Stream) Observe(c *consumer.Consumer, e event.Event) {
	isLate := e.Kind == event.Acknowledged && (e.After.Kind == event.GivenUp || e.After.Kind == event.Removed)
	switch {
	case e.Kind == event.GivenUp:
		s.recordForConsumer(drops.MaxDeliveries, 1, c, e.Seq, "after "+wording.CountIrregular(int(e.Delivery), "delivery", "deliveries"))
	case e.Kind == event.Terminated:
		s.recordForConsumer(drops.Terminated, 1, c, e.Seq, "") // the client's reason may quote the message
	case e.Kind == event.Fired:
		s.recordFiring(e.Seq)
	case e.Drop != nil:
		s.recordDrop(e.Drop)
	case isLate:
		s.recordLateAck(c, &e)
	case c != nil && e.Seq <= s.tracedUpTo:
		s.noteIfImplied(c, &e)
	}
	if m := s.followed.find(e.Seq); m != nil {
		s.followed.report(m, c, e)
	}
	if s.Env.TraceLifecycle && !isLate {
		s.traceEvent(c, e)
	}
}

// reportRemoval reports that the message at seq has been removed. traced is the result of loadIfTraced before that, if
// the message has expired or was deleted.
func (s *Stream) reportRemoval(seq uint64, cause store.RemovalCause, traced *store.Record) {
	s.Observe(nil, event.Event{Kind: event.Removed, Seq: seq, Detail: string(apiRemovalCauses[cause]), Message: traced})
}

// lifeTypes has the names of the events in trace messages.
var lifeTypes = [...]trace.LifeType{
	event.Stored: trace.LifeStored, event.Delivered: trace.LifeDeliver, event.Acknowledged: trace.LifeAck, event.Nak: trace.LifeNak,
	event.TimedOut: trace.LifeTimeout, event.Terminated: trace.LifeTerm, event.GivenUp: trace.LifeMaxDeliveries, event.Copied: trace.LifeCopy,
	event.Discarded: trace.LifeDiscard, event.Removed: trace.LifeRemove, event.Fired: trace.LifeFire, event.Republished: trace.LifeRepublish,
}

// describeEvent returns an event of c, which may be nil, as a trace message has it.
func describeEvent(c *consumer.Consumer, e event.Event) trace.Life {
	l := trace.Life{Type: lifeTypes[e.Kind], Deliveries: e.Delivery, Implied: e.IsImplied, IsLast: e.IsLast, Delay: e.Delay, Client: describeClient(e.Client)}
	switch {
	case e.Kind == event.Delivered && e.Delivery > 1:
		l.Type = trace.LifeRedeliver
	case e.Kind == event.Republished:
		l.To = e.Detail
	case e.Kind != event.Terminated:
		l.Reason = e.Detail
	}
	if c != nil {
		l.Consumer, l.Acknowledged = c.Name(), c.ExpectsAcks() && e.Delivery > 0
	}
	return l
}

func describeClient(id *core.ClientIdentity) trace.LifeClientInfo {
	if shown := event.ShowClient(id, disclosure.Operator()); shown != nil {
		return trace.LifeClientInfo(*shown)
	}
	return trace.LifeClientInfo{}
}

// recordForConsumer adds a record about a message and a consumer to the history, and counts n dropped messages.
// n is 0 for a late acknowledgement.
func (s *Stream) recordForConsumer(r drops.Reason, n int64, c *consumer.Consumer, seq uint64, detail string) {
	// The message's subject is not known before it is loaded, so each consumer has its own rate. [I-31]
	isKept := s.recordEnd([]byte(s.Name+"."+c.Name()), r, n, func() drops.Record {
		x := s.describeStored(seq)
		x.Consumer, x.Detail = c.Name(), detail
		x.IsLateAck = n == 0
		x.To = &drops.Party{Kind: "Consumer", Name: s.Name + " > " + c.Name()}
		return x
	})
	if !isKept && n > 0 {
		s.recordUnlisted()
	}
}

// describeStored returns a record of the message at seq, with its subject and ids unless it is gone.
func (s *Stream) describeStored(seq uint64) drops.Record {
	var m store.Record
	if s.Messages.Load(seq, &m) != nil {
		m = store.Record{}
	}
	return s.describeDrop(&event.Drop{Subject: m.Subject, Header: m.Header, Seq: seq})
}

// recordFiring keeps the ids of a schedule that is about to be removed. Who finds nothing under them would send it
// again.
func (s *Stream) recordFiring(seq uint64) {
	if x := s.describeStored(seq); x.ID != "" || x.TraceID != "" {
		x.FiredSeq = s.remover.history.firedSeq
		s.recordEnd([]byte(s.Name), drops.ScheduleFired, 0, func() drops.Record { return x })
	}
}

// recordLateAck takes back the record of a message that was given up or removed. The history would otherwise tell a
// later leader that the message was lost. [I-33]
func (s *Stream) recordLateAck(c *consumer.Consumer, e *event.Event) {
	reason := drops.MaxDeliveries
	if e.After.Kind == event.Removed {
		r := s.RemovalOf(e.Seq)
		if !r.UnhandledIncomplete && !slices.Contains(r.Unhandled, api.UnhandledConsumer{Name: c.Name(), State: api.UnhandledUnacknowledged}) {
			return
		}
		c.TakeBackLoss(r.RemovedBy, e.Seq)
		cause := store.RemovalCause(slices.Index(apiRemovalCauses[:], r.RemovedBy))
		if !s.remover.recordsLosses(cause) && cause != store.CausePurge && cause != store.CauseDelete { // other removals have no record
			return
		}
		reason = dropReasonOf(cause)
	}
	s.recordForConsumer(reason, 0, c, e.Seq, drops.LateAckDetail)
}

// chargeRecords tells the memory budget how much the records of the stream and its consumers take.
func (s *Stream) chargeRecords() {
	const stepBytes = 4 << 10
	if memlimit.IsLimited() {
		s.records.Set(s.countRecordBytes() / stepBytes * stepBytes)
	}
}

func (s *Stream) countRecordBytes() int64 {
	return s.consumerEnv.Bytes + s.remover.history.countBytes() + s.dedupe.KeptBytes()
}

// shedRecords forgets the oldest records, until about keepBytes are left. What they have told is then unknown.
func (s *Stream) shedRecords(keepBytes int64) {
	if size := s.countRecordBytes(); size > keepBytes {
		share := float64(keepBytes) / float64(size)
		s.remover.history.shed(share)
		s.dedupe.Shed(share)
		for _, c := range s.consumers {
			c.Observer().Shed(share)
		}
	}
}
