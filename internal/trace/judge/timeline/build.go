package timeline

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// MaxEvents is the number of lifecycle events of one message that a timeline takes in.
const MaxEvents = 5000

// builder holds the indexes with which Build finds the place of an event.
type builder struct {
	message   *Message
	stored    map[storedKey]*Stored
	arrivals  map[*Stored]time.Time // when the message reached the stream's server
	consumers map[consumerKey]*Consumer
	feeders   map[consumerKey]*Stored // the copy that a consumer feeds
	copies    map[string]*Stored      // by the name of their stream
}

type storedKey struct {
	stream string
	seq    uint64
}

type consumerKey struct {
	stored *Stored
	name   string
}

// Build returns the timeline of the message with the trace root, which may be nil. The events of each stream must be in
// their order, but some may be missing. age is the time since the publish; see Message.Age.
func Build(root *link.Node, events []trace.Life, age time.Duration) *Message {
	m := &Message{Age: age, IsCut: len(events) > MaxEvents}
	b := &builder{
		message: m, stored: make(map[storedKey]*Stored), arrivals: make(map[*Stored]time.Time),
		consumers: make(map[consumerKey]*Consumer), feeders: make(map[consumerKey]*Stored), copies: make(map[string]*Stored),
	}
	if root != nil {
		b.addTrace(m, root)
	}
	for i := range events[:min(len(events), MaxEvents)] {
		b.addEvent(&events[i])
		m.Subject = cmp.Or(m.Subject, events[i].Subject)
	}
	walkStored(m.Stored, func(s *Stored) { s.closeConsumers(m.IsCut) })
	if root == nil && len(m.Stored) > 0 {
		m.Published = m.Stored[0].Time
	}
	return m
}

// addTrace adds the message's way into its streams.
func (b *builder) addTrace(m *Message, root *link.Node) {
	in := root.Message.Ingress()
	m.Subject = in.Subject
	m.Publisher = in.Name
	m.Published = in.Time
	m.Context, _ = root.Message.Request.Context()
	if ids := root.Message.Request.Header["Nats-Msg-Id"]; len(ids) > 0 {
		m.ID = ids[0]
	}
	clocks := NewClocks(root, nil)
	root.Walk(func(n *link.Node) {
		for _, first := range n.Responses {
			if r := first.Message.Response; r != nil && m.Responder == "" && first.Message.Ingress().Kind == trace.Client {
				m.Responder, m.ServiceTime = r.Responder, min(r.ServiceTime, maxDuration)
			}
		}
		if span, ok := trace.ParseTraceparent("00-" + n.Message.Span); ok {
			m.Spans = append(m.Spans, span.SpanID)
		}
		for i := range n.Message.Events {
			e := &n.Message.Events[i]
			at := clocks.EventTime(n, e)
			m.Took = max(m.Took, at)
			if isStoring(e) {
				s := &Stored{Stream: e.Stream, Seq: e.Seq, Server: n.Message.Server.Name, Time: e.Time, After: at}
				s.IsSchedule = len(root.Message.Request.Header["Nats-Schedule"]) > 0
				m.Stored = append(m.Stored, s)
				b.stored[storedKey{e.Stream, e.Seq}] = s
				b.arrivals[s] = n.Message.Ingress().Time
			}
		}
	})
	// The sessions' copy is a message of its own, whose consumers nobody follows.
	root.Walk(func(n *link.Node) {
		if e := n.Message.Ingress(); e.MQTT != nil && e.MQTT.Stored {
			m.Stored = append(m.Stored, &Stored{Stream: outcome.SessionStream, Server: n.Message.Server.Name, Time: e.Time, After: clocks.EventTime(n, e)})
		}
	})
}

// isStoring reports whether e says that a stream has stored the message.
func isStoring(e *trace.Event) bool {
	return e.Type == trace.JetStreamType && outcome.JudgeStorage(e, false) == outcome.IsStored && !e.Duplicate
}

// findStored returns the stored message that e is about, and creates it if the trace does not show it.
func (b *builder) findStored(e *trace.Life) *Stored {
	key, withoutSeq := storedKey{e.Stream, e.Seq}, storedKey{stream: e.Stream}
	s := cmp.Or(b.stored[key], b.stored[withoutSeq]) // a trace has the sequence only on request
	isCopy := e.Type == trace.LifeMirror || e.Type == trace.LifeSource
	switch {
	case s != nil:
	case len(b.message.Stored) > 0 && (isCopy || b.copies[e.Stream] != nil):
		s = b.findCopy(b.message.Stored[0], e.Stream)
	default:
		s = &Stored{Stream: e.Stream}
		b.message.Stored = append(b.message.Stored, s)
	}
	delete(b.stored, withoutSeq)
	b.stored[key] = s
	s.Account, s.Seq = e.Account, e.Seq
	return s
}

// findCopy returns the copy in the named stream, and creates it under origin if it is new or has no name.
func (b *builder) findCopy(origin *Stored, stream string) *Stored {
	s := b.copies[stream]
	if s == nil || stream == "" {
		s = &Stored{Stream: stream, CopiedBy: trace.LifeCopy, Missing: outcome.CopyWaits}
		b.copies[stream] = s
		origin.Copies = append(origin.Copies, s)
	}
	return s
}

func (b *builder) findConsumer(s *Stored, name string) *Consumer {
	c := b.consumers[consumerKey{s, name}]
	if c == nil {
		c = &Consumer{Name: name, State: outcome.NotPulled}
		b.consumers[consumerKey{s, name}] = c
		s.Consumers = append(s.Consumers, c)
	}
	return c
}

func (b *builder) addEvent(e *trace.Life) {
	if e.Type == trace.LifeHeartbeat {
		return
	}
	s := b.findStored(e)
	if copied := b.feeders[consumerKey{s, e.Consumer}]; copied != nil {
		copied.addFeederEvent(e)
		return
	}
	switch e.Type {
	case trace.LifeStored:
		b.applyStoredEvent(s, e)
	case trace.LifeCopy, trace.LifeDiscard:
		b.findCopy(s, e.To).addFeederEvent(e)
	case trace.LifeMirror, trace.LifeSource:
		s.CopiedBy = e.Type
		s.Missing = 0
		s.Time = e.Time
	case trace.LifeExpire, trace.LifeDelete, trace.LifeRemove, trace.LifeFire:
		if s.findRemoval() == nil { // a stream may report it in two ways
			s.Marks = append(s.Marks, Mark{Type: e.Type, Time: e.Time, Detail: e.Reason})
		}
	case trace.LifeRepublish:
		s.Marks = append(s.Marks, Mark{Type: e.Type, Time: e.Time, Detail: e.To, IsLast: e.IsLast})
	case trace.LifeEnd:
		if e.Reason != trace.FollowDone && e.Reason != trace.FollowRemoved {
			s.Unfollowed, s.UnfollowedBy = e.Time, e.Reason
		}
	case trace.LifeDeliver, trace.LifeRedeliver, trace.LifeAck, trace.LifeNak, trace.LifeTimeout, trace.LifeTerm,
		trace.LifeMaxDeliveries, trace.LifeSkip, trace.LifeClient:
		b.findConsumer(s, e.Consumer).addEvent(e)
	}
}

// applyStoredEvent takes the time of storing, the consumers and the copies from a LifeStored event.
func (b *builder) applyStoredEvent(s *Stored, e *trace.Life) {
	// A trace has the times at which the message arrived and was confirmed. If the event lies between them, the clocks
	// agree, and the time of the confirmation is kept.
	if arrival, isTraced := b.arrivals[s]; !isTraced || e.Time.Before(arrival) || e.Time.After(s.Time) {
		s.Time = e.Time
	}
	matches := cmp.Or(e.Matches, &trace.LifeMatches{})
	listed := matches.Consumers[:min(len(matches.Consumers), trace.MaxFollowedConsumers)]
	omitted := min(max(matches.Omitted, 0), math.MaxInt32/MaxEvents) // a sum over all events must not overflow
	s.ListsConsumers, s.IsWorkQueue = true, matches.IsWorkQueue
	s.MoreConsumers = omitted + len(matches.Consumers) - len(listed)
	for _, match := range listed {
		if match.IsCopy {
			b.feeders[consumerKey{s, match.Name}] = b.findCopy(s, match.To)
		} else if c := b.findConsumer(s, match.Name); c.State == outcome.NotPulled && (match.IsPush || match.IsHeldBack) {
			c.State = outcome.NotPushed
		}
	}
}

// addFeederEvent takes in an event of the consumer that feeds the copy s. Its deliveries are not shown.
func (s *Stored) addFeederEvent(e *trace.Life) {
	switch {
	case s.Missing == 0, s.Missing == outcome.CopyDiscarded:
	case e.Type == trace.LifeDiscard:
		s.Missing, s.DiscardedBy = outcome.CopyDiscarded, e.Reason
	case e.Type == trace.LifeCopy && !e.Implied:
		s.Missing, s.Time = 0, e.Time
		s.ListsConsumers = s.ListsConsumers || e.IsLast
	case e.Type == trace.LifeCopy, e.Type == trace.LifeSkip: // a mirror or source that reconnects makes a new consumer
		s.Missing = outcome.CopyUnknown
	}
}

func (c *Consumer) addEvent(e *trace.Life) {
	switch e.Type {
	case trace.LifeDeliver, trace.LifeRedeliver:
		c.beginAttempt(e)
	case trace.LifeAck:
		if e.Implied {
			c.implyAck(e.Time)
			return
		}
		c.endAttempt(e, outcome.Acknowledged)
	case trace.LifeNak:
		c.endAttempt(e, outcome.NAK)
	case trace.LifeTimeout:
		c.endAttempt(e, outcome.TimedOut)
	case trace.LifeTerm:
		c.endAttempt(e, outcome.Terminated)
	case trace.LifeMaxDeliveries:
		c.endAttempt(e, outcome.MaxDeliveries)
	case trace.LifeSkip:
		if c.isOpen() {
			c.State, c.Settled = outcome.Skipped, e.Time
		}
	}
	// The client of a delivery on another server becomes known later.
	for i, a := range slices.Backward(c.Attempts) {
		if a.Number == e.Deliveries {
			c.Attempts[i].Client = cmp.Or(a.Client, Client(e.Client))
			break
		}
	}
}

func (c *Consumer) beginAttempt(e *trace.Life) {
	if last := c.lastAttempt(); last != nil && last.End == outcome.Unacknowledged {
		last.End, last.Ended = outcome.Settled, e.Time
	}
	a := Attempt{Number: e.Deliveries, Start: e.Time, End: outcome.Unacknowledged}
	c.State, c.Settled = outcome.Unacknowledged, time.Time{}
	if e.Feed != "" && !e.Acknowledged { // an older server does not tell whether the consumer expects one
		a.End, a.Ended = outcome.Sent, e.Time
		c.State = outcome.Sent
		if e.Implied {
			c.State = outcome.Implied
		}
	}
	c.Attempts = append(c.Attempts, a)
}

// implyAck takes in the acknowledgement of a later message, which says nothing about the work for this one.
func (c *Consumer) implyAck(at time.Time) {
	if !c.isOpen() {
		return
	}
	if last := c.lastAttempt(); last != nil && last.End == outcome.Unacknowledged {
		last.End, last.Ended = outcome.Implied, at
	}
	c.State, c.Settled = outcome.Implied, at
}

// endAttempt ends the running attempt. One that has already ended keeps its end, as when the acknowledgement comes too
// late.
func (c *Consumer) endAttempt(e *trace.Life, end outcome.Code) {
	if last := c.lastAttempt(); last == nil || last.Number < e.Deliveries { // the event of the delivery is missing
		c.beginAttempt(&trace.Life{Deliveries: e.Deliveries})
	}
	last := c.lastAttempt()
	own := last
	if i := slices.IndexFunc(c.Attempts, func(a Attempt) bool { return a.Number == e.Deliveries }); i >= 0 && e.Deliveries < last.Number {
		own = &c.Attempts[i]
	}
	switch {
	case own.End == outcome.Unacknowledged && end == outcome.MaxDeliveries: // the event does not say how it has failed
		own.End, own.Ended = outcome.Settled, e.Time
	case own.End == outcome.Unacknowledged:
		own.End = end
		own.Ended = e.Time
		own.Delay = e.Delay
	case end == outcome.Acknowledged && !c.isDone(), end == outcome.Terminated && c.isOpen():
		own.LateEnd, own.LateEnded = end, e.Time
	case end.Status() == outcome.UnderWay:
		return // about an attempt that is over
	}
	isLateAck := end == outcome.Acknowledged && !c.isDone()
	if !c.isOpen() && !isLateAck {
		return
	}
	c.State = end
	if !c.isOpen() {
		c.Settled = e.Time
	}
}

// findRemoval returns the mark of the message's removal, or nil.
func (s *Stored) findRemoval() *Mark {
	i := slices.IndexFunc(s.Marks, func(m Mark) bool { return m.Type != trace.LifeRepublish })
	if i < 0 {
		return nil
	}
	return &s.Marks[i]
}

// closeConsumers corrects the state of the consumers from which no further event will come.
func (s *Stored) closeConsumers(isCut bool) {
	removal := s.findRemoval()
	for _, c := range s.Consumers {
		switch {
		case !c.isOpen():
		case isCut:
			c.State = outcome.Settled
		case removal != nil && removal.Type != trace.LifeFire && c.isWaiting():
			c.State, c.Settled = outcome.Lost, removal.Time
		case removal != nil && removal.Type == trace.LifeRemove: // a late acknowledgement would be among the events
			c.State, c.Settled = outcome.LostUnacknowledged, removal.Time
		case removal != nil: // its client may still finish the work, but the consumer no longer waits for that
			c.State, c.Settled = outcome.Settled, removal.Time
		}
		if last := c.lastAttempt(); !c.isOpen() && last != nil && last.End == outcome.Unacknowledged {
			last.End, last.Ended = outcome.Settled, c.Settled
		}
	}
	for _, copied := range s.Copies {
		if copied.Missing == outcome.CopyWaits && (isCut || removal != nil || !s.Unfollowed.IsZero()) {
			copied.Missing = outcome.CopyUnknown
		}
	}
}
